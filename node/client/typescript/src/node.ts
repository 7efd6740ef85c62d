// The entry point `concordat`, for Node.js.
import { createPrivateKey } from "node:crypto";
import { readFileSync } from "node:fs";
import { type Data, toText } from "./bytes.js";
import { Client, type ClientOptions } from "./client.js";
import type { RequestCredential, Signer } from "./credential.js";
import { readProfile } from "./profile.js";
import { NodeTransport } from "./transport-node.js";
import { parseTrust } from "./trust.js";

export * from "./common.js";

/** Who calls. Give several kinds for a policy `all_of`. */
export interface Credential extends RequestCredential {
  /** The TLS client certificate, in PEM. */
  cert?: Data;
  /** Its private key, in PEM. */
  key?: Data;
}

/**
 * Returns a client for a service. The first call opens a connection.
 *
 * @param ca the content of `ca_cert.pem`; or, until a recovery, of `service_cert.pem` or a pin
 */
export function connect(
  urls: string | readonly string[],
  ca: Data,
  credential: Credential = {},
  options?: ClientOptions,
): Client {
  const { cert, key, token, signer } = credential;
  if (!cert !== !key) throw new TypeError("give both cert and key, or neither");
  const tls = { ca: parseTrust(ca).pem, cert: cert && toText(cert), key: key && toText(key) };
  return new Client(
    urls,
    new NodeTransport(tls),
    { token, signer: signer && withPkcs8(signer) },
    options,
  );
}

/**
 * Connects to the service of a profile of `concordat login`. It never uses the member's key.
 *
 * @param name a name, or a path with a slash; by default `CONCORDAT_PROFILE`, else this folder's
 *   profile, else the current one
 */
export function connectProfile(
  name?: string,
  credential?: Credential,
  options?: ClientOptions,
): Client {
  const { urls, serviceCert } = readProfile(name);
  return connect(urls, readFileSync(serviceCert), credential, options);
}

/** WebCrypto does not read the form `EC PRIVATE KEY`. */
function withPkcs8(signer: Signer): Signer {
  const key = createPrivateKey(toText(signer.key)).export({ type: "pkcs8", format: "pem" });
  return { ...signer, key };
}
