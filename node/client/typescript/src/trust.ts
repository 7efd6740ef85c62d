// What a program trusts: certificates in PEM, or the pin that `concordat attest verify` wrote.
import { type Data, toText } from "./bytes.js";
import { Certificate, decodeAllPem } from "./certificate.js";
import { VerificationError } from "./errors.js";

export interface Trust {
  /** In DER. There is at least one, or Node.js would trust the public authorities. */
  certificates: Uint8Array[];
  /** The digest of the app, if the pin has one. */
  app?: string;
}

export function parseTrust(file: Data): Trust {
  const text = toText(file).trimStart();
  const { pem, app } = text.startsWith("{") ? parsePin(text) : { pem: text, app: undefined };
  const certificates = decodeAllPem(pem, "CERTIFICATE");
  certificates.forEach(validate);
  return { certificates, app };
}

/** Node.js would skip a damaged certificate. One with another kind of key is good for TLS. */
function validate(der: Uint8Array): void {
  try {
    Certificate.fromDer(der);
  } catch (cause) {
    if (cause instanceof VerificationError) return;
    throw new TypeError("a trusted certificate is damaged: copy the file again", { cause });
  }
}

function parsePin(text: string): { pem: string; app?: string } {
  const { service_certificate: pem, app = "" } = JSON.parse(text) as Record<string, unknown>;
  if (typeof pem !== "string" || typeof app !== "string") {
    throw new TypeError("this is no pin: write one with `concordat attest verify --pin`");
  }
  return { pem, app: app || undefined };
}
