// What a program trusts: a certificate in PEM, or the pin that `concordat attest verify` wrote.
import { type Data, toText } from "./bytes.js";
import { decodePem } from "./certificate.js";

export interface Trust {
  pem: string;
  /** The digest of the app, if the pin has one. */
  app?: string;
}

export function parseTrust(file: Data): Trust {
  const text = toText(file).trimStart();
  const trust = text.startsWith("{") ? parsePin(text) : { pem: text };
  decodePem(trust.pem, "CERTIFICATE"); // Without one, Node.js would trust the public authorities.
  return trust;
}

function parsePin(text: string): Trust {
  const { service_certificate: pem, app = "" } = JSON.parse(text) as Record<string, unknown>;
  if (typeof pem !== "string" || typeof app !== "string") {
    throw new TypeError("this is no pin: write one with `concordat attest verify --pin`");
  }
  return { pem, app: app || undefined };
}
