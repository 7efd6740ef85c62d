// The parts of COSE_Sign1 (RFC 9052) that receipts and signed requests share.
import { decode, encode, Tagged } from "cborg";

export const SIGN1_TAG = 18;

/** Labels of headers. */
export const Label = {
  algorithm: 1,
  critical: 2,
  keyId: 4,
  cwtClaims: 15,
  x5chain: 33,
  dataStructure: 395,
  proofs: 396,
  method: "concordat.msg.method",
  target: "concordat.msg.target",
} as const;

export function decodeCbor(bytes: Uint8Array): unknown {
  return decode(bytes, {
    useMaps: true,
    allowIndefinite: false,
    rejectDuplicateMapKeys: true,
    rejectInvalidUtf8: true,
    tags: Tagged.preserve(SIGN1_TAG),
  });
}

export function toBeSigned(header: Uint8Array, payload: Uint8Array): Uint8Array {
  return encode(["Signature1", header, new Uint8Array(), payload]);
}
