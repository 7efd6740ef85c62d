// The entry point `concordat`, for Node.js.
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { createSecureContext, type SecureContext } from "node:tls";
import { type Data, toText } from "./bytes.js";
import { countCertificates, encodePem } from "./certificate.js";
import { Client, type ClientOptions } from "./client.js";
import type { RequestCredential, Signer } from "./credential.js";
import { checkOptions } from "./options.js";
import { readProfile } from "./profile.js";
import { RenewingTransport } from "./renewal.js";
import type { Transport } from "./transport.js";
import { NodeTransport } from "./transport-node.js";
import { parseTrust } from "./trust.js";

export * from "./common.js";

/** Who calls. Give several kinds for a policy `all_of`. */
export interface Credential extends RequestCredential {
  /** The TLS client certificate, in PEM. */
  cert?: Data;
  /** Its private key, in PEM. */
  key?: Data;
  /** The path of the certificate, in place of `cert`. It is read again when it changes. */
  certFile?: string;
  /** The path of its key, in place of `key`. It is read again when it changes. */
  keyFile?: string;
}

export interface ConnectOptions extends ClientOptions {
  /** The `http` or `https` URL of a proxy that takes `CONNECT`. None comes from the environment. */
  proxy?: string;
  /** The program's own TLS context, with its client certificate. `ca` is added to it. */
  secureContext?: SecureContext;
}

/**
 * Returns a client for a service. The first call opens a connection.
 *
 * @param ca the content of `ca_cert.pem`, or until a recovery of `service_cert.pem`. It
 *   may be `null` beside a `secureContext`
 */
export function connect(
  urls: string | readonly string[],
  ca: Data | null,
  credential: Credential = {},
  options: ConnectOptions = {},
): Client {
  checkOptions("the credential", credential, [
    "cert",
    "key",
    "certFile",
    "keyFile",
    "token",
    "signer",
  ]);
  checkOptions("connect", options, ["timeout", "maxConnections", "proxy", "secureContext"]);
  const { token, signer } = credential;
  const { timeout, maxConnections } = options;
  return new Client(
    urls,
    openTransport(ca, credential, options),
    { token, signer: signer && withPkcs8(signer) },
    { timeout, maxConnections },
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
  options?: ConnectOptions,
): Client {
  const { urls, serviceCert } = readProfile(name);
  return connect(urls, readFileSync(serviceCert), credential, options);
}

function openTransport(
  ca: Data | null,
  credential: Credential,
  { proxy, secureContext }: ConnectOptions,
): Transport {
  const open = (pair: Credential) => new NodeTransport(prepareTls(ca, pair, secureContext), proxy);
  const { cert, key, certFile, keyFile } = credential;
  if (certFile === undefined && keyFile === undefined) return open(credential);
  if (typeof certFile !== "string" || typeof keyFile !== "string" || cert || key) {
    throw new TypeError("give both certFile and keyFile as paths, and neither cert nor key");
  }
  // The error of a missing file would quote a private key.
  if ((certFile + keyFile).includes("-----BEGIN")) throw new TypeError("give PEM as cert and key");
  return new RenewingTransport([certFile, keyFile], () => {
    const pair = { cert: readFileSync(certFile), key: readFileSync(keyFile) };
    // Node.js takes an empty file for none, and a key of another kind than the certificate's.
    if (!new X509Certificate(pair.cert).checkPrivateKey(createPrivateKey(pair.key))) {
      throw new TypeError("the key does not belong to the certificate");
    }
    return open(pair);
  });
}

/** Node.js would skip a certificate that is indented, or has lost its first line. */
function checkChain(cert: Data): string {
  const text = toText(cert);
  const begun = text.match(/^\uFEFF?-----BEGIN [A-Z0-9 ]*CERTIFICATE-----/gm) ?? [];
  if (begun.length < countCertificates(text)) {
    throw new TypeError("a certificate of the client is damaged or indented: copy the file again");
  }
  return text;
}

function prepareTls(
  ca: Data | null,
  { cert, key }: Credential,
  own?: SecureContext,
): SecureContext {
  if (!cert !== !key) throw new TypeError("give both cert and key, or neither");
  if (ca == null && !own) throw new TypeError("give the certificate to trust, as in ca_cert.pem");
  const trusted = ca == null ? [] : parseTrust(ca).map(encodePem);
  if (!own) {
    return createSecureContext({
      ca: trusted,
      cert: cert && checkChain(cert),
      key: key && toText(key),
    });
  }
  if (cert) throw new TypeError("put cert and key into the secureContext, not into the credential");
  const native = own.context as { addCACert?(pem: string): void } | undefined;
  if (!native?.addCACert)
    throw new TypeError("make the secureContext with tls.createSecureContext");
  for (const pem of trusted) native.addCACert(pem);
  return own;
}

/** WebCrypto does not read the form `EC PRIVATE KEY`. */
function withPkcs8(signer: Signer): Signer {
  checkOptions("the signer", signer, ["cert", "key", "type"]);
  const key = createPrivateKey(toText(signer.key)).export({ type: "pkcs8", format: "pem" });
  return { ...signer, key };
}
