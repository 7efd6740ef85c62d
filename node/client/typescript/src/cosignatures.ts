// Co-signatures of a root, and the anchors that say whose count (docs/spec/receipts.md).
import { ml_dsa65 } from "@noble/post-quantum/ml-dsa.js";
import { base64, hex } from "@scure/base";
import { concat, type Data, equal, sha256, sha256Hex, toBytes, toText } from "./bytes.js";
import { decodePem, isSignedBy } from "./certificate.js";
import { asArray, asHexDigest, asObject, asString, check } from "./check.js";
import { type Inclusion, parseTransactionId, rootPreimage, transactionIdOf } from "./receipt.js";

/** Who must have co-signed: most of the nodes, or the service's ML-DSA key. */
export type Cosigner = "majority" | "mldsa";

const LABEL = "concordat/cosignature/v1";
const MAX_ROOTS = 128;
const MAX_NODES = 256;
const MAX_GROUPS = 8192;
const MAX_ANCHORS_BYTES = 8 << 20;
/** What precedes the key in the SubjectPublicKeyInfo of ML-DSA-65. */
const MLDSA_PREFIX = hex.decode("308207b2300b0609608648016503040312038207a100");

const asBase64 = (value: unknown) => base64.decode(asString(value));

const rises = (values: (bigint | string)[]) =>
  values.every((value, i) => i === 0 || value > values[i - 1]!);

const isSameGroup = (a: string[], b: string[]) => a.join() === b.join();

const bigEndian = (number: number | bigint, bytes: number) =>
  hex.decode(number.toString(16).padStart(2 * bytes, "0"));

/** Says which roots were committed, and which nodes were trusted then. It has signatures. */
export class Statement {
  readonly roots: { view: bigint; seqno: bigint; root: Uint8Array }[];
  readonly first: bigint;
  readonly last: bigint;
  readonly nodes: string[];
  readonly mldsa: Uint8Array;
  readonly #signatures: { key: Uint8Array; signature: Uint8Array }[];

  constructor(value: unknown) {
    const json = asObject(value);
    this.roots = asArray(json.roots, 1, MAX_ROOTS)
      .map(asObject)
      .map((r) => ({
        ...parseTransactionId(asString(r.transaction_id)),
        root: asHexDigest(r.root),
      }));
    [this.first, this.last] = [this.roots[0]!.seqno, this.roots.at(-1)!.seqno];
    this.nodes = asArray(json.nodes, 1, MAX_NODES).map(asString);
    check(
      this.nodes.every((node) => /^[0-9a-f]{64}$/.test(node)),
      "a node has no id",
    );
    const seqnos = this.roots.map(({ seqno }) => seqno);
    check(rises(seqnos) && rises(this.nodes), "the co-signatures are not in order");
    this.#signatures = asArray(json.signatures, 0, 2 * MAX_NODES)
      .map(asObject)
      .map(({ key, signature }) => ({ key: asBase64(key), signature: asBase64(signature) }));
    this.mldsa = asBase64(json.mldsa ?? "");
  }

  message(): Uint8Array {
    return concat(
      `${LABEL}\0`,
      bigEndian(this.roots.length, 4),
      ...this.roots.flatMap((r) => [bigEndian(r.view, 8), bigEndian(r.seqno, 8), r.root]),
      bigEndian(this.nodes.length, 4),
      hex.decode(this.nodes.join("")),
    );
  }

  async hasMajority(group: string[]): Promise<boolean> {
    const message = this.message();
    const signers = await Promise.all(this.#signatures.map(({ key }) => sha256Hex(key)));
    check(rises(signers), "the co-signatures are not in order"); // So no node counts twice.
    let count = 0;
    for (const [i, { key, signature }] of this.#signatures.entries()) {
      if (group.includes(signers[i]!) && (await isSignedBy(key, message, signature))) count++;
    }
    return count > group.length / 2;
  }

  /** Returns the JSON that a node writes. */
  toJSON(): object {
    return {
      mldsa: base64.encode(this.mldsa) || undefined,
      nodes: this.nodes,
      roots: this.roots.map(({ view, seqno, root }) => ({
        root: hex.encode(root),
        transaction_id: `${view}.${seqno}`,
      })),
      signatures: this.#signatures.map(({ key, signature }) => ({
        key: base64.encode(key),
        signature: base64.encode(signature),
      })),
    };
  }
}

/** The groups of nodes and the ML-DSA key that a verifier knows, and which of them it demands. */
export class Anchors {
  readonly #groups: Statement[];
  readonly #mldsaKey?: Uint8Array;
  readonly #demands: readonly Cosigner[];

  constructor(file: Data, demands: readonly Cosigner[]) {
    const isKnown = (name: unknown) => name === "majority" || name === "mldsa";
    if (!Array.isArray(demands) || demands.length === 0 || !demands.every(isKnown)) {
      throw new TypeError('require must be a list with "majority", "mldsa" or both');
    }
    this.#demands = demands;
    try {
      check(file.length <= MAX_ANCHORS_BYTES, "the anchors are too large");
      const json = asObject(JSON.parse(toText(file)));
      const groups = asArray(json.groups, 1, MAX_GROUPS).map((group) => new Statement(group));
      check(
        groups.every((group, i) => group.first > (groups[i - 1]?.last ?? 0n)),
        "no order",
      );
      this.#groups = groups;
      if (json.mldsa_key) this.#mldsaKey = parseMldsaKey(asString(json.mldsa_key));
    } catch (cause) {
      throw new TypeError("these are no anchors: get them at /node/service/anchors", { cause });
    }
  }

  async verify(statement: Statement | undefined, inclusion: Inclusion): Promise<void> {
    check(statement, "the receipt has no co-signatures: fetch it with cosigned=true");
    const root = await sha256(await rootPreimage(inclusion));
    const signed = statement.roots.find((candidate) => equal(candidate.root, root));
    check(signed, "the co-signatures are of other roots");
    // Nodes that have left since could sign for an earlier time.
    const { seqno } = parseTransactionId(transactionIdOf(inclusion));
    check(signed.seqno > seqno, "the co-signatures precede the transaction");
    if (this.#demands.includes("majority")) await this.#verifyMajority(statement);
    if (this.#demands.includes("mldsa")) this.#verifyMldsa(statement);
  }

  /** A second statement of one group is its last: nobody co-signs until the next group. */
  #nodesAt(seqno: bigint): string[] {
    const i = this.#groups.findLastIndex(({ first }) => first <= seqno);
    const [before, group] = [this.#groups[i - 1], this.#groups[i]];
    const hasEnded =
      group && before && isSameGroup(before.nodes, group.nodes) && group.last < seqno;
    check(group && !hasEnded, "the anchors know no nodes that co-signed at that time");
    return group.nodes;
  }

  async #verifyMajority(statement: Statement): Promise<void> {
    const known = this.#nodesAt(statement.first);
    check(known.length > 1 && statement.nodes.length > 1, "a single node is no majority");
    check(isSameGroup(known, this.#nodesAt(statement.last)), "the co-signatures span two groups");
    if (isSameGroup(known, statement.nodes)) {
      return check(await statement.hasMajority(known), "no majority of the nodes has co-signed");
    }
    check(statement.first >= this.#groups.at(-1)!.first, "other nodes were trusted at that time");
    check(
      (await statement.hasMajority(known)) && (await statement.hasMajority(statement.nodes)),
      "the nodes have changed since the anchors were taken: take new ones",
    );
  }

  #verifyMldsa(statement: Statement): void {
    check(this.#mldsaKey, "the anchors have no ML-DSA key");
    check(statement.mldsa.length > 0, "the receipt has no ML-DSA signature");
    const options = { context: toBytes(LABEL) };
    check(
      ml_dsa65.verify(statement.mldsa, statement.message(), this.#mldsaKey, options),
      "the ML-DSA signature is not by the key of the anchors",
    );
  }
}

function parseMldsaKey(pem: string): Uint8Array {
  const der = decodePem(pem, "PUBLIC KEY");
  check(equal(der.subarray(0, MLDSA_PREFIX.length), MLDSA_PREFIX), "the key is not of ML-DSA-65");
  return der.subarray(MLDSA_PREFIX.length);
}
