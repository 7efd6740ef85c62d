// The credentials that go into a request: tokens and signatures.
import { encode, Tagged } from "cborg";
import { type Data, sha256Hex, toBuffer, toBytes } from "./bytes.js";
import { Certificate, decodeAllPem } from "./certificate.js";
import { Label, SIGN1_TAG, toBeSigned } from "./cose.js";
import { checkOptions } from "./options.js";
import { pathOf, urlOf } from "./paths.js";

/** A bearer token, or a function that is asked for one before each call. */
export type Token = string | (() => string | Promise<string>);

/** A user who signs requests, for the policy `user_cose_sign1`. */
export interface Signer {
  /** The certificate, in PEM. */
  cert: Data;
  /** The private key, in PEM. Only `connect` in Node.js takes other forms than PKCS #8. */
  key: Data;
  /** The protected header `ccf.msg.type`, if the app wants one. */
  type?: string;
}

export interface RequestCredential {
  token?: Token;
  signer?: Signer;
}

export async function authorization(token: Token): Promise<string> {
  const text = (typeof token === "string" ? token : await token()).trim();
  // The error of the HTTP stack would quote the token.
  if (!/^[!-~]+$/.test(text)) throw new TypeError("a token must be printable ASCII without blanks");
  return `Bearer ${text}`;
}

/**
 * Returns a body as a COSE_Sign1 message. Without `method` and `target`, the path with its query,
 * it is good at any endpoint.
 */
export async function sign(
  signer: Signer,
  payload: Uint8Array,
  request: { method?: string; target?: string } = {},
): Promise<Uint8Array> {
  checkOptions("the signer", signer, ["cert", "key", "type"]);
  checkOptions("sign", request, ["method", "target"]);
  const { curve, der } = await findCertificate(signer);
  const labels = new Map<number | string, unknown>([
    [Label.algorithm, curve.coseAlgorithm],
    [Label.keyId, toBytes(await sha256Hex(der))],
    ["ccf.msg.created_at", Math.floor(Date.now() / 1000)],
  ]);
  if (signer.type) labels.set("ccf.msg.type", signer.type);
  if (request.method !== undefined) labels.set(Label.method, request.method.toUpperCase());
  if (request.target !== undefined) labels.set(Label.target, pathOf(urlOf(request.target)));
  const header = encode(labels);
  const signature = await signBytes(signer, curve, toBeSigned(header, payload));
  return encode(new Tagged(SIGN1_TAG, [header, new Map(), payload, signature]));
}

async function signBytes(
  signer: Signer,
  { namedCurve, hash }: Certificate["curve"],
  message: Uint8Array,
): Promise<Uint8Array> {
  const algorithm = { name: "ECDSA", namedCurve, hash };
  const pkcs8 = toBuffer(decodeAllPem(signer.key, "PRIVATE KEY")[0]!);
  const key = await crypto.subtle.importKey("pkcs8", pkcs8, algorithm, false, ["sign"]);
  return new Uint8Array(await crypto.subtle.sign(algorithm, key, toBuffer(message)));
}

/** Of several certificates, returns the one that belongs to the key. */
async function findCertificate(signer: Signer): Promise<Certificate> {
  const all = decodeAllPem(signer.cert, "CERTIFICATE");
  if (all.length === 1) return Certificate.fromDer(all[0]!);
  for (const der of all) {
    try {
      const certificate = Certificate.fromDer(der);
      const signature = await signBytes(signer, certificate.curve, der);
      if (await certificate.signed(der, signature)) return certificate;
    } catch {
      // This certificate has another kind of key.
    }
  }
  throw new TypeError("the key belongs to none of the signer's certificates");
}
