// The credentials that go into a request: tokens and signatures.
import { encode, Tagged } from "cborg";
import { type Data, sha256Hex, toBuffer, toBytes } from "./bytes.js";
import { Certificate, decodePem } from "./certificate.js";
import { Label, SIGN1_TAG, toBeSigned } from "./cose.js";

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

/** Returns a body as a COSE_Sign1 message. */
export async function sign(signer: Signer, payload: Uint8Array): Promise<Uint8Array> {
  const { curve, der } = Certificate.fromPem(signer.cert);
  const labels = new Map<number | string, unknown>([
    [Label.algorithm, curve.coseAlgorithm],
    [Label.keyId, toBytes(await sha256Hex(der))],
    ["ccf.msg.created_at", Math.floor(Date.now() / 1000)],
  ]);
  if (signer.type) labels.set("ccf.msg.type", signer.type);
  const header = encode(labels);
  const algorithm = { name: "ECDSA", namedCurve: curve.namedCurve, hash: curve.hash };
  const pkcs8 = toBuffer(decodePem(signer.key, "PRIVATE KEY"));
  const key = await crypto.subtle.importKey("pkcs8", pkcs8, algorithm, false, ["sign"]);
  const signature = await crypto.subtle.sign(algorithm, key, toBuffer(toBeSigned(header, payload)));
  return encode(new Tagged(SIGN1_TAG, [header, new Map(), payload, new Uint8Array(signature)]));
}
