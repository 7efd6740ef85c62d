// The JSON form of a receipt, which a node signs.
import { base64, hex } from "@scure/base";
import { toBytes } from "./bytes.js";
import { Certificate } from "./certificate.js";
import { asArray, asHexDigest, asObject, asString, check } from "./check.js";
import { Statement } from "./cosignatures.js";
import { type Inclusion, MAX_PATH_STEPS, NOT_BARE, type Receipt, rootPreimage } from "./receipt.js";

const MAX_ENDORSEMENTS = 64;

const MEMBERS = [
  "ca_endorsement",
  "cert",
  "cosignatures",
  "is_signature_transaction",
  "leaf_components",
  "node_id",
  "proof",
  "service_endorsements",
  "signature",
];

const asCertificate = (value: unknown) => Certificate.fromPem(asString(value));

export class JsonReceipt implements Receipt {
  readonly inclusion: Inclusion;
  readonly cosignatures?: Statement;
  readonly #node: Certificate;
  readonly #nodeId: string;
  readonly #signature: Uint8Array;
  readonly #endorsements: Certificate[];
  readonly #caEndorsement?: Certificate;

  constructor(json: Record<string, unknown>) {
    check(json.leaf == null, "the receipt names no transaction");
    checkMembers(json, MEMBERS);
    this.inclusion = parseInclusion(asObject(json.leaf_components), json.proof);
    if (json.cosignatures != null) this.cosignatures = new Statement(json.cosignatures);
    this.#nodeId = asString(json.node_id);
    this.#signature = base64.decode(asString(json.signature));
    this.#node = asCertificate(json.cert);
    const endorsements = asArray(json.service_endorsements ?? [], 0, MAX_ENDORSEMENTS);
    this.#endorsements = endorsements.map(asCertificate);
    if (json.ca_endorsement != null) this.#caEndorsement = asCertificate(json.ca_endorsement);
  }

  encode(): Uint8Array {
    const { claimsDigest, commitEvidence, writeSetDigest, path } = this.inclusion;
    const endorsements = this.#endorsements.map((certificate) => certificate.pem);
    const json = {
      ca_endorsement: this.#caEndorsement?.pem,
      cert: this.#node.pem,
      cosignatures: this.cosignatures,
      leaf_components: {
        claims_digest: claimsDigest && hex.encode(claimsDigest),
        commit_evidence: commitEvidence,
        write_set_digest: hex.encode(writeSetDigest),
      },
      node_id: this.#nodeId,
      proof: path.map(({ left, sibling }) => ({ [left ? "left" : "right"]: hex.encode(sibling) })),
      service_endorsements: endorsements.length > 0 ? endorsements : undefined,
      signature: base64.encode(this.#signature),
    };
    return toBytes(JSON.stringify(json));
  }

  async verify(trusted: Certificate): Promise<void> {
    check(!this.#node.isCA, "the receipt's certificate is a service's, and only nodes sign roots");
    check(this.#nodeId === (await this.#node.keyId()), "the certificate is another node's");
    check(
      await this.#node.signedDer(await rootPreimage(this.inclusion), this.#signature, "SHA-256"),
      "the node's signature does not fit the root",
    );
    let child = this.#node;
    for (const issuer of [
      ...this.#endorsements,
      await trusted.resolveService(this.#caEndorsement),
    ]) {
      check(await issuer.issued(child), "the trusted service does not endorse the receipt's node");
      child = issuer;
    }
  }
}

/** Refuses what would stay unchecked. */
function checkMembers(json: unknown, known: string[]): void {
  const isBare = Object.keys(asObject(json)).every((name) => known.includes(name));
  check(isBare, NOT_BARE);
}

function parseInclusion(leaf: Record<string, unknown>, path: unknown): Inclusion {
  checkMembers(leaf, ["claims_digest", "commit_evidence", "write_set_digest"]);
  return {
    writeSetDigest: asHexDigest(leaf.write_set_digest),
    commitEvidence: asString(leaf.commit_evidence),
    claimsDigest: leaf.claims_digest == null ? undefined : asHexDigest(leaf.claims_digest),
    path: asArray(path, 0, MAX_PATH_STEPS).map((step) => {
      checkMembers(step, ["left", "right"]);
      const { left, right } = asObject(step);
      check((left == null) !== (right == null), "a step needs exactly one of left and right");
      return { left: left != null, sibling: asHexDigest(left ?? right) };
    }),
  };
}
