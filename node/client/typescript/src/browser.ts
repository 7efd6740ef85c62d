// The entry point `concordat/browser`.
import { Client, type ClientOptions } from "./client.js";
import type { RequestCredential } from "./credential.js";
import { fetchTransport } from "./transport-fetch.js";

export * from "./common.js";

/** Returns a client for a service. The browser decides which TLS certificates it trusts. */
export function connect(
  urls: string | readonly string[],
  credential?: RequestCredential,
  options?: ClientOptions,
): Client {
  if (!globalThis.crypto?.subtle)
    throw new TypeError("WebCrypto needs a page from https or localhost");
  return new Client(urls, fetchTransport, credential, options);
}
