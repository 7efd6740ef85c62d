// X.509 certificates with ECDSA keys. Dates are ignored, because ledgers outlive certificates.
import { AsnConvert } from "@peculiar/asn1-schema";
import * as x509 from "@peculiar/asn1-x509";
import { base64, hex } from "@scure/base";
import { fromBER, Integer, Sequence } from "asn1js";
import { type Data, equal, sha256Hex, toBuffer, toText } from "./bytes.js";
import { asArray, check } from "./check.js";

interface Curve {
  namedCurve: string;
  hash: string;
  coseAlgorithm: number;
  scalarBytes: number;
}

/** Curves by the DER of their object identifier. */
const CURVES: Record<string, Curve> = {
  "06082a8648ce3d030107": {
    namedCurve: "P-256",
    hash: "SHA-256",
    coseAlgorithm: -7,
    scalarBytes: 32,
  },
  "06052b81040022": { namedCurve: "P-384", hash: "SHA-384", coseAlgorithm: -35, scalarBytes: 48 },
  "06052b81040023": { namedCurve: "P-521", hash: "SHA-512", coseAlgorithm: -36, scalarBytes: 66 },
};

const SIGNATURE_HASHES: Record<string, string> = {
  "1.2.840.10045.4.3.2": "SHA-256",
  "1.2.840.10045.4.3.3": "SHA-384",
  "1.2.840.10045.4.3.4": "SHA-512",
};

const MAX_CERTIFICATE_BYTES = 64 << 10;
const MAX_CACHED = 64;
const CERT_SIGN: number = x509.KeyUsageFlags.keyCertSign;
const DIGITAL_SIGNATURE: number = x509.KeyUsageFlags.digitalSignature;

/** Parsing costs more than verifying, and a service's receipts share a few certificates. */
const cache = new Map<string, Certificate>();

const toDer = (value: unknown) => new Uint8Array(AsnConvert.serialize(value));

/** Decodes the first PEM block with a label. */
export function decodePem(pem: Data, label: string): Uint8Array {
  const block = new RegExp(`^-----BEGIN ${label}-----\r?\n([^-]*)^-----END ${label}-----$`, "m");
  const body = block.exec(toText(pem))?.[1];
  if (!body) throw new TypeError(`want the content of a PEM file with a ${label}`);
  return base64.decode(body.replace(/[ \t\r\n]/g, ""));
}

/** Counts also the certificates that have lost one boundary, or were saved as UTF-16. */
export function countCertificates(text: string): number {
  const narrow = text.replaceAll("\0", "");
  const count = (boundary: string) =>
    narrow.split(new RegExp(`${boundary} (?:X509 |TRUSTED )?CERTIFICATE-----`)).length - 1;
  return Math.max(count("BEGIN"), count("END"));
}

/** Decodes all blocks with a label, in a file that a person may have edited. */
export function decodeAllPem(pem: Data, label: string): Uint8Array[] {
  const lines = toText(pem).split("\n");
  const blocks = lines
    .map((line) => line.trim())
    .join("\n")
    .split(`-----BEGIN ${label}-----`);
  if (label === "CERTIFICATE" && countCertificates(toText(pem)) > blocks.length - 1) {
    throw new TypeError("a certificate is damaged, or not in plain PEM: copy the file again");
  }
  // An empty block stands for none, so that it throws too.
  return (blocks.length > 1 ? blocks.slice(1) : [""]).map((block) =>
    decodePem(`-----BEGIN ${label}-----${block}`, label),
  );
}

/** Returns a certificate's PEM text, as nodes write it. */
export function encodePem(der: Uint8Array): string {
  const lines = base64.encode(der).replace(/.{1,64}/g, "$&\n");
  return `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`;
}

function curveOf(key: x509.SubjectPublicKeyInfo): Curve {
  const curve = CURVES[hex.encode(new Uint8Array(key.algorithm.parameters ?? []))];
  check(curve, "a key is not on P-256, P-384 or P-521");
  return curve;
}

/** Checks a signature that has r and s side by side, by a key as SubjectPublicKeyInfo. */
export async function isSignedBy(
  spki: Uint8Array,
  message: Uint8Array,
  signature: Uint8Array,
  { namedCurve, hash } = curveOf(AsnConvert.parse(spki, x509.SubjectPublicKeyInfo)),
): Promise<boolean> {
  const algorithm = { name: "ECDSA", namedCurve, hash };
  const key = await crypto.subtle.importKey("spki", toBuffer(spki), algorithm, false, ["verify"]);
  return crypto.subtle.verify(algorithm, key, toBuffer(signature), toBuffer(message));
}

export class Certificate {
  readonly curve: Curve;
  readonly #fields: x509.TBSCertificate;
  readonly #signature: Uint8Array;
  readonly #publicKey: Uint8Array;
  readonly #constraints?: x509.BasicConstraints;
  readonly #keyUsage?: number;

  static fromPem(pem: Data): Certificate {
    return Certificate.fromDer(decodePem(pem, "CERTIFICATE"));
  }

  static fromDer(der: Uint8Array): Certificate {
    check(der.length <= MAX_CERTIFICATE_BYTES, "a certificate is too large");
    const name = hex.encode(der);
    const certificate = cache.get(name) ?? new Certificate(new Uint8Array(der));
    if (cache.size >= MAX_CACHED) cache.clear();
    cache.set(name, certificate);
    return certificate;
  }

  private constructor(readonly der: Uint8Array) {
    const parsed = AsnConvert.parse(der, x509.Certificate);
    this.#fields = parsed.tbsCertificate;
    // The parser takes BER, which would let bytes change outside of what is signed.
    check(equal(toDer(parsed), der), "a certificate is not in DER");
    check(
      parsed.signatureAlgorithm.isEqual(this.#fields.signature),
      "a certificate names two algorithms",
    );
    const key = this.#fields.subjectPublicKeyInfo;
    this.curve = curveOf(key);
    this.#publicKey = toDer(key);
    this.#signature = new Uint8Array(parsed.signatureValue);
    this.#constraints = this.#extension(x509.id_ce_basicConstraints, x509.BasicConstraints);
    this.#keyUsage = this.#extension(x509.id_ce_keyUsage, x509.KeyUsage)?.toNumber();
  }

  #extension<T>(id: string, type: new () => T): T | undefined {
    const extension = this.#fields.extensions?.find((candidate) => candidate.extnID === id);
    return extension && AsnConvert.parse(extension.extnValue, type);
  }

  #hasProfile(pathLength: number, keyUsage: number): boolean {
    return (
      this.isCA &&
      this.#constraints?.pathLenConstraint === pathLength &&
      this.#keyUsage === keyUsage
    );
  }

  get isCA(): boolean {
    return this.#constraints?.cA ?? false;
  }

  /** Tells `ca_cert.pem` from the certificate of a service, which is a CA too. */
  get isAuthority(): boolean {
    return this.#hasProfile(1, CERT_SIGN);
  }

  get pem(): string {
    return encodePem(this.der);
  }

  keyId(): Promise<string> {
    return sha256Hex(this.#publicKey);
  }

  /** Checks a signature that has r and s side by side. */
  signed(message: Uint8Array, signature: Uint8Array, hash = this.curve.hash): Promise<boolean> {
    return isSignedBy(this.#publicKey, message, signature, { ...this.curve, hash });
  }

  signedDer(message: Uint8Array, signature: Uint8Array, hash: string): Promise<boolean> {
    return this.signed(message, rawSignature(signature, this.curve), hash);
  }

  async issued(child: Certificate): Promise<boolean> {
    const hash = SIGNATURE_HASHES[child.#fields.signature.algorithm];
    const maySign = this.isCA && (this.#keyUsage ?? CERT_SIGN) & CERT_SIGN;
    const isNamed = equal(toDer(child.#fields.issuer), toDer(this.#fields.subject));
    if (!hash || !maySign || !isNamed) return false;
    return this.signedDer(toDer(child.#fields), child.#signature, hash);
  }

  /** Returns the service for which this trusted certificate stands: itself, or one it certified. */
  async resolveService(endorsement: Certificate | undefined): Promise<Certificate> {
    if (!this.isAuthority) return this;
    check(endorsement, "the receipt names no authority: fetch it again, or use service_cert.pem");
    check(
      endorsement.#hasProfile(0, CERT_SIGN | DIGITAL_SIGNATURE) && (await this.issued(endorsement)),
      "this authority has not certified the service of the receipt",
    );
    return endorsement;
  }
}

/** Converts an ECDSA signature from DER, and no other encoding, to the form of WebCrypto. */
function rawSignature(der: Uint8Array, curve: Curve): Uint8Array {
  const malformed = "a signature is not in DER";
  const { result } = fromBER(der);
  check(result instanceof Sequence, malformed);
  const scalars = asArray(result.valueBlock.value, 2).map((item) => {
    check(item instanceof Integer, malformed);
    return BigInt(`0x${hex.encode(item.valueBlock.valueHexView)}`);
  });
  const rebuilt = new Sequence({ value: scalars.map((scalar) => Integer.fromBigInt(scalar)) });
  check(equal(new Uint8Array(rebuilt.toBER()), der), malformed);
  const digits = scalars.map((scalar) => scalar.toString(16).padStart(2 * curve.scalarBytes, "0"));
  return hex.decode(digits.join(""));
}
