// What a program trusts: certificates in PEM.
import { type Data, toText } from "./bytes.js";
import { Certificate, decodeAllPem } from "./certificate.js";
import { VerificationError } from "./errors.js";

/**
 * Returns certificates in DER: at least one, or Node.js would trust the public authorities. It
 * refuses a pin, whose code would stay unchecked.
 */
export function parseTrust(file: Data): Uint8Array[] {
  const text = toText(file).trimStart();
  if (text.startsWith("{")) {
    throw new TypeError(
      "this is a pin, and the library cannot check its code: use `concordat proxy --pin` or " +
        "`concordat receipt verify --pin`, or give ca_cert.pem to trust any code that members " +
        "admit",
    );
  }
  const certificates = decodeAllPem(text, "CERTIFICATE");
  certificates.forEach(validate);
  return certificates;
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
