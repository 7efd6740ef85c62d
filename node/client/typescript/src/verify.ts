// Offline verification of proofs and receipts.
import { hex } from "@scure/base";
import { type Data, equal, sha256, sha256Hex, toBytes, toText } from "./bytes.js";
import { Certificate } from "./certificate.js";
import { asObject, check } from "./check.js";
import { Anchors, type Cosigner } from "./cosignatures.js";
import { VerificationError } from "./errors.js";
import { checkOptions } from "./options.js";
import {
  type Claims,
  type EventClaims,
  findUnsigned,
  isEvent,
  type Part,
  parseClaims,
  parseProof,
  type Proof,
} from "./proof.js";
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
  /** The file of `/node/service/anchors`. It demands the co-signatures in `require`. */
  anchors?: Data;
  /** The default with `anchors` is `["majority"]`. */
  require?: readonly Cosigner[];
  /** A co-signed or newer receipt, which takes the place of a proof's own. */
  receipt?: Data;
}

/** What is proven. */
export interface Verdict {
  transactionId: string;
  /** The digest of the ledger's entry, in hex. */
  writeSetDigest: string;
  /** Of the proof of an answer. Compare app, caller, target and status with what you expect. */
  answer?: {
    claims: Claims;
    request: Uint8Array;
    response: Uint8Array;
    /** What no signature of the caller covers. */
    unsigned: Part[];
  };
  /** Of the proof of an event. Compare app and receiver with what you expect. */
  event?: { claims: EventClaims; value: unknown };
}

/** What a file says, and the receipt whose signatures must bear that out. */
interface Parsed {
  verdict: Verdict;
  receipt: Receipt;
}

/**
 * Verifies a proof, or a receipt in JSON or COSE, without the network.
 *
 * @param trusted the content of `ca_cert.pem` or `service_cert.pem`
 * @throws {VerificationError} for any file that is not valid, or is missing
 */
export async function verify(
  file: Data | undefined,
  trusted: Data,
  expected: Expected = {},
): Promise<Verdict> {
  const known = ["transactionId", "claims", "app", "anchors", "require", "receipt"];
  checkOptions("verify", expected, known);
  const certificates = parseTrust(trusted);
  const anchors = parseAnchors(expected);
  check(file, "there is no proof or receipt");
  try {
    const { verdict, receipt } = await parseFile(toBytes(file), expected);
    await verifyUnderAny(receipt, certificates);
    const cosignatures = receipt instanceof JsonReceipt ? receipt.cosignatures : undefined;
    check(anchors || !cosignatures, "co-signatures would stay unchecked: pass anchors");
    await anchors?.verify(cosignatures, receipt.inclusion);
    return verdict;
  } catch (cause) {
    if (cause instanceof VerificationError) throw cause;
    throw new VerificationError("the file is no well-formed proof or receipt", { cause });
  }
}

/** Checks all but the signatures, for which a client behind a proxy may lack the certificate. */
export async function fitsResponse(
  file: Proof | Uint8Array,
  transactionId: string | undefined,
  status: number,
): Promise<boolean> {
  const expected = { transactionId };
  const parsing = "claims" in file ? matchProof(file, expected) : matchBareReceipt(file, expected);
  return parsing.then(
    ({ verdict }) => status === (verdict.answer?.claims.status ?? status),
    () => false,
  );
}

function parseAnchors({ anchors, require }: Expected): Anchors | undefined {
  if (anchors !== undefined) return new Anchors(anchors, require ?? ["majority"]);
  if (require === undefined) return undefined;
  throw new TypeError("co-signatures are verified against anchors: pass their file");
}

async function verifyUnderAny(receipt: Receipt, certificates: Uint8Array[]): Promise<void> {
  const causes = new Set<string>();
  for (const der of certificates) {
    try {
      return await receipt.verify(Certificate.fromDer(der));
    } catch (error) {
      if (!(error instanceof VerificationError)) throw error;
      causes.add(error.message);
    }
  }
  throw new VerificationError([...causes].join("; "));
}

async function parseFile(bytes: Uint8Array, expected: Expected): Promise<Parsed> {
  check(bytes.length <= MAX_FILE_BYTES, "the file is larger than 64 MiB");
  const json = parseUnlessCose(bytes);
  if (json && "receipt_bytes" in json) return matchProof(await parseProof(bytes, json), expected);
  return matchBareReceipt(bytes, expected);
}

function parseUnlessCose(bytes: Uint8Array): Record<string, unknown> | undefined {
  return bytes[0] === COSE_FIRST_BYTE ? undefined : asObject(JSON.parse(toText(bytes)));
}

function parseReceipt(bytes: Uint8Array): Receipt {
  check(bytes.length <= MAX_RECEIPT_BYTES, "the receipt is larger than 1 MiB");
  const json = parseUnlessCose(bytes);
  return json ? new JsonReceipt(json) : new CoseReceipt(bytes);
}

async function matchProof(proof: Proof, expected: Expected): Promise<Parsed> {
  const claims = await parseClaims(proof);
  const own = parseReceipt(proof.receipt);
  check(equal(own.encode(), proof.receipt), "the proof's receipt is not as a node writes it");
  // The stamp ties another receipt to the same transaction.
  const receipt = expected.receipt === undefined ? own : parseReceipt(toBytes(expected.receipt));
  const { claimsDigest } = receipt.inclusion;
  const want = await stamp("concordat/answer/v1", receipt.inclusion, proof.claims);
  check(claimsDigest && equal(claimsDigest, want), "no node gave this answer in the transaction");
  if (expected.app !== undefined) {
    check(
      claims.app.kind === "voted" && claims.app.digest === expected.app,
      "another app answered",
    );
  }
  if (isEvent(claims)) {
    check(expected.claims === undefined, "the proof of an event has no claims of the app");
    const event = { claims, value: JSON.parse(toText(proof.response)) as unknown };
    return { receipt, verdict: { ...matchTransaction(receipt, expected), event } };
  }
  if (expected.claims !== undefined) {
    check(claims.claims_digest === (await sha256Hex(expected.claims)), "the app set other claims");
    check(claims.inference || !isInference(expected.claims), "no model gave these claims");
  }
  const { request, response } = proof;
  const answer = { claims, request, response, unsigned: findUnsigned(claims, request) };
  return { receipt, verdict: { ...matchTransaction(receipt, expected), answer } };
}

async function matchBareReceipt(bytes: Uint8Array, expected: Expected): Promise<Parsed> {
  const receipt = parseReceipt(bytes);
  check(expected.receipt === undefined, "only a proof takes another receipt");
  check(expected.app === undefined, "a bare receipt does not show which app answered");
  if (expected.claims !== undefined) {
    const want = isInference(expected.claims)
      ? await stamp("concordat/stamp/v1", receipt.inclusion, expected.claims)
      : await sha256(expected.claims);
    receipt.inclusion.claimsDigest ??= want; // An app may take it out of the JSON form.
    check(equal(receipt.inclusion.claimsDigest, want), "the receipt is for other claims");
  }
  return { receipt, verdict: matchTransaction(receipt, expected) };
}

function matchTransaction(receipt: Receipt, expected: Expected): Verdict {
  const transactionId = transactionIdOf(receipt.inclusion);
  const want = expected.transactionId ?? transactionId;
  check(transactionId === want, `the receipt is about transaction ${transactionId}, not ${want}`);
  return { transactionId, writeSetDigest: hex.encode(receipt.inclusion.writeSetDigest) };
}

function isInference(claims: Data): boolean {
  return equal(toBytes(claims).subarray(0, INFERENCE_PREFIX.length), INFERENCE_PREFIX);
}
