// HTTPS in Node.js. Its fetch takes no certificates, and does not tell whether a request was sent.
import type { IncomingMessage } from "node:http";
import https from "node:https";
import { createSecureContext, type SecureContextOptions } from "node:tls";
import {
  ConnectError,
  type HttpRequest,
  type HttpResponse,
  readBody,
  type Transport,
} from "./transport.js";

const CONNECT_TIMEOUT_MS = 5_000;
/** A node may close an idle connection, and a request that crosses with that is in doubt. */
const IDLE_TIMEOUT_MS = 5_000;
/** Receipts come in a header. */
const MAX_HEADER_BYTES = 2 << 20;

export class NodeTransport implements Transport {
  readonly resends = false;
  readonly #agent: https.Agent;

  constructor(tls: SecureContextOptions) {
    this.#agent = new https.Agent({
      secureContext: createSecureContext(tls),
      rejectUnauthorized: true, // whatever NODE_TLS_REJECT_UNAUTHORIZED says
      keepAlive: true,
      timeout: IDLE_TIMEOUT_MS,
    });
  }

  async send(url: string, request: HttpRequest, signal: AbortSignal): Promise<HttpResponse> {
    const response = await this.#start(url, request, signal);
    const headers = new Headers();
    for (const [name, values = []] of Object.entries(response.headersDistinct)) {
      for (const value of values) headers.append(name, value);
    }
    return {
      status: response.statusCode ?? 0,
      headers,
      body: await readBody(response, request.onReceived),
    };
  }

  close(): void {
    this.#agent.destroy();
  }

  #start(url: string, { method, headers, body }: HttpRequest, signal: AbortSignal) {
    return new Promise<IncomingMessage>((resolve, reject) => {
      const request = https.request(url, {
        method,
        headers: { ...Object.fromEntries(headers), "content-length": body?.length ?? 0 },
        agent: this.#agent,
        maxHeaderSize: MAX_HEADER_BYTES,
        signal,
      });
      const timer = setTimeout(() => request.destroy(new Error("timed out")), CONNECT_TIMEOUT_MS);
      // Nothing is written before the handshake ends, so an earlier failure leaves no doubt.
      const write = () => {
        clearTimeout(timer);
        request.end(body);
      };
      request.on("socket", (socket) => {
        if (request.reusedSocket) write();
        else socket.once("secureConnect", write);
      });
      request.on("response", resolve);
      request.on("error", (cause) => {
        clearTimeout(timer);
        const message = `no connection to ${new URL(url).host}: ${cause.message}`;
        reject(request.writableEnded ? cause : new ConnectError(message, { cause }));
      });
    });
  }
}
