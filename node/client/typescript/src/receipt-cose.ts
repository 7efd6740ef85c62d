// The COSE form of a receipt, which the service signs.
import { encode, Tagged } from "cborg";
import { equal, sha256, toText } from "./bytes.js";
import { Certificate } from "./certificate.js";
import { asArray, asBytes, asDigest, asMap, asString, check } from "./check.js";
import { decodeCbor, Label, SIGN1_TAG, toBeSigned } from "./cose.js";
import {
  type Inclusion,
  MAX_PATH_STEPS,
  NOT_BARE,
  parseTransactionId,
  type Receipt,
  rootPreimage,
  transactionIdOf,
} from "./receipt.js";

const CCF_LEDGER = 2;
const ISSUED_AT = 6;
const INCLUSION_PROOFS = -1;
const LEAF = 1;
const PATH = 2;

export class CoseReceipt implements Receipt {
  readonly inclusion: Inclusion;
  readonly #header: Uint8Array;
  readonly #signature: Uint8Array;
  /** The certified service comes last, after an earlier one if that signed. */
  readonly #chain: Certificate[];

  constructor(bytes: Uint8Array) {
    const message = decodeCbor(bytes);
    check(message instanceof Tagged, "the receipt is no COSE_Sign1");
    const [header, unprotected, payload, signature] = asArray(message.value, 4);
    check(payload === null, "the payload of a receipt must be detached");
    this.#header = asBytes(header);
    this.#signature = asBytes(signature);
    const labels = asMap(unprotected);
    const [proof] = asArray(asMap(labels.get(Label.proofs)).get(INCLUSION_PROOFS), 1);
    this.inclusion = parseInclusion(asBytes(proof));
    const chain = labels.get(Label.x5chain) ?? [];
    const certificates = chain instanceof Uint8Array ? [chain] : asArray(chain, 0, 2);
    this.#chain = certificates.map((der) => Certificate.fromDer(asBytes(der)));
    check(equal(this.encode(), bytes), NOT_BARE);
  }

  encode(): Uint8Array {
    const labels = new Map<number, unknown>();
    const chain = this.#chain.map((certificate) => certificate.der);
    if (chain.length > 0) labels.set(Label.x5chain, chain.length === 1 ? chain[0] : chain);
    labels.set(Label.proofs, new Map([[INCLUSION_PROOFS, [encodeInclusion(this.inclusion)]]]));
    return encode(new Tagged(SIGN1_TAG, [this.#header, labels, null, this.#signature]));
  }

  async verify(trusted: Certificate): Promise<void> {
    const { algorithm, keyId, signedAt } = parseHeader(this.#header);
    const { view, seqno } = parseTransactionId(transactionIdOf(this.inclusion));
    check(
      signedAt.seqno > seqno && signedAt.view >= view,
      "the signature is older than the transaction",
    );
    const signer = await this.#resolveSigner(trusted);
    check(keyId === (await signer.keyId()), "another service signed the receipt");
    check(keyId === (await (this.#chain[0] ?? signer).keyId()), "the chain is another signer's");
    check(algorithm === signer.curve.coseAlgorithm, "the algorithm does not fit the service's key");
    const root = await sha256(await rootPreimage(this.inclusion));
    check(
      await signer.signed(toBeSigned(this.#header, root), this.#signature),
      "the service's signature does not fit the root",
    );
  }

  async #resolveSigner(trusted: Certificate): Promise<Certificate> {
    const service = await trusted.resolveService(this.#chain.at(-1));
    const earlier = this.#chain.at(-2);
    if (!trusted.isAuthority || !earlier) return service;
    // A service also issues the certificates of its nodes, which may not sign in its name.
    check(earlier.isCA && (await service.issued(earlier)), "the signer is no earlier service");
    return earlier;
  }
}

function parseHeader(bytes: Uint8Array) {
  const header = asMap(decodeCbor(bytes));
  check(!header.has(Label.critical), "the receipt has critical headers");
  check(header.get(Label.dataStructure) === CCF_LEDGER, "the receipt is of another kind of ledger");
  check(asMap(header.get(Label.cwtClaims)).has(ISSUED_AT), "the receipt has no time of issue");
  return {
    algorithm: header.get(Label.algorithm),
    keyId: toText(asBytes(header.get(Label.keyId))),
    signedAt: parseTransactionId(asString(asMap(header.get("ccf.v1")).get("txid"))),
  };
}

function parseInclusion(bytes: Uint8Array): Inclusion {
  const proof = asMap(decodeCbor(bytes));
  check(proof.size === 2, "an inclusion proof must have a leaf and a path");
  const [writeSetDigest, commitEvidence, claimsDigest] = asArray(proof.get(LEAF), 3);
  return {
    writeSetDigest: asDigest(writeSetDigest),
    commitEvidence: asString(commitEvidence),
    claimsDigest: asDigest(claimsDigest),
    path: asArray(proof.get(PATH), 1, MAX_PATH_STEPS).map((step) => {
      const [left, sibling] = asArray(step, 2);
      check(typeof left === "boolean", "a step names no side");
      return { left, sibling: asDigest(sibling) };
    }),
  };
}

function encodeInclusion(inclusion: Inclusion): Uint8Array {
  const leaf = [inclusion.writeSetDigest, inclusion.commitEvidence, inclusion.claimsDigest];
  const path = inclusion.path.map(({ left, sibling }) => [left, sibling]);
  return encode(new Map().set(LEAF, leaf).set(PATH, path));
}
