// Offline verification of proofs and receipts.
import { hex } from "@scure/base";
import { type Data, equal, sha256, sha256Hex, toBytes, toText } from "./bytes.js";
import { Certificate } from "./certificate.js";
import { asObject, check } from "./check.js";
import { VerificationError } from "./errors.js";
import { type Claims, parseClaims, parseProof, type Proof } from "./proof.js";
import { CoseReceipt } from "./receipt-cose.js";
import { JsonReceipt } from "./receipt-json.js";
import { type Receipt, stamp, transactionIdOf } from "./receipt.js";
import { parseTrust } from "./trust.js";

const MAX_FILE_BYTES = 64 << 20;
const MAX_RECEIPT_BYTES = 1 << 20;
const COSE_FIRST_BYTE = 0xd2;
const INFERENCE_PREFIX = toBytes('{"version":"concordat-inference/');

/** What a proof or receipt must be about. */
export interface Expected {
  transactionId?: string;
  /** The bytes whose digest the app set as its claims. */
  claims?: Data;
  /** The digest of the app that members deployed. A bare receipt cannot show it. */
  app?: string;
}

/** What is proven. */
export interface Verdict {
  transactionId: string;
  /** The digest of the ledger's entry, in hex. */
  writeSetDigest: string;
  /** Only a proof has it. Compare app, caller, target and status with what you expect. */
  answer?: { claims: Claims; request: Uint8Array; response: Uint8Array };
}

/**
 * Verifies a proof, or a receipt in JSON or COSE, without the network.
 *
 * @param trusted the content of `ca_cert.pem`, `service_cert.pem` or a pin
 * @throws {VerificationError} for any file that is not valid, or is missing
 */
export async function verify(
  file: Data | undefined,
  trusted: Data,
  expected: Expected = {},
): Promise<Verdict> {
  const { pem, app = expected.app } = parseTrust(trusted);
  const anchor = Certificate.fromPem(pem);
  check(app === (expected.app ?? app), "the pin names another app than the expected one");
  check(file, "there is no proof or receipt");
  try {
    const bytes = toBytes(file);
    check(bytes.length <= MAX_FILE_BYTES, "the file is larger than 64 MiB");
    const json = parseUnlessCose(bytes);
    return json && "receipt_bytes" in json
      ? await verifyProof(await parseProof(bytes, json), anchor, { ...expected, app })
      : await verifyBareReceipt(parseReceipt(bytes), anchor, { ...expected, app });
  } catch (cause) {
    if (cause instanceof VerificationError) throw cause;
    throw new VerificationError("the file is no well-formed proof or receipt", { cause });
  }
}

function parseUnlessCose(bytes: Uint8Array): Record<string, unknown> | undefined {
  return bytes[0] === COSE_FIRST_BYTE ? undefined : asObject(JSON.parse(toText(bytes)));
}

function parseReceipt(bytes: Uint8Array): Receipt {
  check(bytes.length <= MAX_RECEIPT_BYTES, "the receipt is larger than 1 MiB");
  const json = parseUnlessCose(bytes);
  return json ? new JsonReceipt(json) : new CoseReceipt(bytes);
}

async function verifyProof(
  proof: Proof,
  anchor: Certificate,
  expected: Expected,
): Promise<Verdict> {
  const claims = await parseClaims(proof);
  const receipt = parseReceipt(proof.receipt);
  check(equal(receipt.encode(), proof.receipt), "the proof's receipt is not as a node writes it");
  const { claimsDigest } = receipt.inclusion;
  const want = await stamp("concordat/answer/v1", receipt.inclusion, proof.claims);
  check(claimsDigest && equal(claimsDigest, want), "no node gave this answer in the transaction");
  if (expected.app !== undefined) {
    check(
      claims.app.kind === "voted" && claims.app.digest === expected.app,
      "another app answered",
    );
  }
  if (expected.claims !== undefined) {
    check(claims.claims_digest === (await sha256Hex(expected.claims)), "the app set other claims");
    check(claims.inference || !isInference(expected.claims), "no model gave these claims");
  }
  const verdict = await verifyTransaction(receipt, anchor, expected);
  return { ...verdict, answer: { claims, request: proof.request, response: proof.response } };
}

async function verifyBareReceipt(
  receipt: Receipt,
  anchor: Certificate,
  expected: Expected,
): Promise<Verdict> {
  check(expected.app === undefined, "a bare receipt does not show which app answered");
  if (expected.claims !== undefined) {
    const want = isInference(expected.claims)
      ? await stamp("concordat/stamp/v1", receipt.inclusion, expected.claims)
      : await sha256(expected.claims);
    receipt.inclusion.claimsDigest ??= want; // An app may take it out of the JSON form.
    check(equal(receipt.inclusion.claimsDigest, want), "the receipt is for other claims");
  }
  return verifyTransaction(receipt, anchor, expected);
}

async function verifyTransaction(
  receipt: Receipt,
  anchor: Certificate,
  expected: Expected,
): Promise<Verdict> {
  const transactionId = transactionIdOf(receipt.inclusion);
  const want = expected.transactionId ?? transactionId;
  check(transactionId === want, `the receipt is about transaction ${transactionId}, not ${want}`);
  await receipt.verify(anchor);
  return { transactionId, writeSetDigest: hex.encode(receipt.inclusion.writeSetDigest) };
}

function isInference(claims: Data): boolean {
  return equal(toBytes(claims).subarray(0, INFERENCE_PREFIX.length), INFERENCE_PREFIX);
}
