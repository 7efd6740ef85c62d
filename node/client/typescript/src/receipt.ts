// What both forms of a receipt share (docs/spec/receipts.md).
import { concat, type Data, sha256, toBytes } from "./bytes.js";
import type { Certificate } from "./certificate.js";
import { check } from "./check.js";

export const NOT_BARE = "this is no bare receipt of a node: use `concordat receipt verify`";
export const MAX_PATH_STEPS = 64;
const MAX_EVIDENCE_BYTES = 1024;

/** The leaf of a transaction, and its path to a Merkle root. */
export interface Inclusion {
  writeSetDigest: Uint8Array;
  commitEvidence: string;
  claimsDigest?: Uint8Array;
  path: { left: boolean; sibling: Uint8Array }[];
}

/** A parsed receipt. Nothing of it counts before `verify`. */
export interface Receipt {
  readonly inclusion: Inclusion;
  /** Returns the bytes that a node writes for this receipt. */
  encode(): Uint8Array;
  /** Checks that the trusted service signed the root. */
  verify(trusted: Certificate): Promise<void>;
}

/** Returns the bytes whose SHA-256 is the root. WebCrypto verifies messages, and no bare digests. */
export async function rootPreimage(inclusion: Inclusion): Promise<Uint8Array> {
  const evidenceDigest = await sha256(inclusion.commitEvidence);
  let preimage = concat(inclusion.writeSetDigest, evidenceDigest, inclusion.claimsDigest ?? "");
  for (const { left, sibling } of inclusion.path) {
    const digest = await sha256(preimage);
    preimage = left ? concat(sibling, digest) : concat(digest, sibling);
  }
  return preimage;
}

/** Returns the claims digest that only a node can set, for an answer or an inference. */
export async function stamp(
  label: string,
  inclusion: Inclusion,
  claims: Data,
): Promise<Uint8Array> {
  return sha256(concat(label, "\0", await sha256(inclusion.commitEvidence), await sha256(claims)));
}

export function parseTransactionId(id: string): { view: bigint; seqno: bigint } {
  const [, view = 0, seqno = 0] = /^(\d{1,20})\.(\d{1,20})$/.exec(id) ?? [];
  const parsed = { view: BigInt(view), seqno: BigInt(seqno) };
  const inRange = Object.values(parsed).every((number) => number > 0n && number < 2n ** 64n);
  check(inRange, "the receipt has a malformed transaction id");
  return parsed;
}

export function transactionIdOf({ commitEvidence }: Inclusion): string {
  check(toBytes(commitEvidence).length <= MAX_EVIDENCE_BYTES, "the commit evidence is too long");
  const { view, seqno } = parseTransactionId(/^ce:([^:]*):[^:]*$/.exec(commitEvidence)?.[1] ?? "");
  return `${view}.${seqno}`;
}
