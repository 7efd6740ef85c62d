// Connections through a proxy, which sees only TLS between the client and a node.
import http from "node:http";
import https from "node:https";
import type { Duplex } from "node:stream";

export interface TunnelOptions extends https.RequestOptions {
  /** Node.js does not pass a request's own signal on to its agent. */
  tunnelSignal?: AbortSignal;
}

export class TunnelAgent extends https.Agent {
  readonly #proxy: URL;
  readonly #headers: Record<string, string> = {};

  constructor(proxy: string, options: https.AgentOptions) {
    super(options);
    const url = URL.canParse(proxy) ? new URL(proxy) : undefined;
    if (!url || !/^https?:$/.test(url.protocol) || url.pathname + url.search !== "/") {
      throw new TypeError("the proxy must be like http://HOST:PORT or https://USER:PASSWORD@HOST");
    }
    if (url.username || url.password) {
      const user = [url.username, url.password].map(decodeURIComponent).join(":");
      this.#headers["proxy-authorization"] = `Basic ${Buffer.from(user).toString("base64")}`;
    }
    this.#proxy = new URL(url.origin);
  }

  override createConnection(
    options: TunnelOptions,
    done?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    const host = options.host?.includes(":") ? `[${options.host}]` : options.host;
    const path = `${host}:${options.port}`;
    const fail = done as (error: Error) => void;
    const request = (this.#proxy.protocol === "https:" ? https : http).request(this.#proxy, {
      method: "CONNECT",
      path,
      headers: { ...this.#headers, host: path },
      agent: false,
      servername: /^[\d.]+$|:/.test(this.#proxy.hostname) ? "" : this.#proxy.hostname,
      rejectUnauthorized: true,
      signal: options.tunnelSignal,
    });
    request.on("connect", ({ statusCode }, socket) => {
      if (statusCode === 200) {
        const tunnelled = { ...options, socket };
        return done?.(null, super.createConnection(tunnelled) as Duplex);
      }
      socket.destroy();
      fail(new Error(`the proxy answered ${statusCode}`));
    });
    request.on("error", (cause) => fail(new Error(`the proxy: ${cause.message}`, { cause })));
    request.end();
  }
}
