import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { type Claims, type Cosigner, sign, VerificationError, verify } from "../src/node.js";
import { decodePart, encodeProof, findUnsigned } from "../src/proof.js";
import { proofOf } from "../src/result.js";
import { newIdentity, vectors } from "./fixture.js";

interface Vector {
  name: string;
  trust: string;
  valid: boolean;
  claims?: string;
  txid?: string;
}

const proofs = vectors<{
  certificates: Record<string, string>;
  app_digest: string;
  proofs: (Vector & { file: string; sent?: string })[];
}>("proofs");

const receipts = vectors<{
  certificates: Record<string, string>;
  anchors: Record<string, string>;
  receipts: (Vector & {
    receipt: string;
    proves?: Record<string, string>;
    full?: { valid: boolean; anchors?: string; majority?: boolean; quantum?: boolean };
  })[];
}>("verdicts");
assert.ok(receipts.receipts.length > 0);

const refuses = (...args: Parameters<typeof verify>) =>
  assert.rejects(verify(...args), VerificationError);

const demandsOf = ({ txid, claims }: Vector) => ({
  transactionId: txid,
  claims: claims && Buffer.from(claims, "base64"),
});

for (const vector of proofs.proofs) {
  test(`proof: ${vector.name}`, async () => {
    const args = [vector.file, proofs.certificates[vector.trust]!, demandsOf(vector)] as const;
    if (vector.valid) assert.ok((await verify(...args)).answer);
    else await refuses(...args);
  });
}

for (const vector of receipts.receipts) {
  test(`receipt: ${vector.name}`, async () => {
    const file = Buffer.from(vector.receipt, "base64");
    const args = [file, receipts.certificates[vector.trust]!, demandsOf(vector)] as const;
    if (!vector.valid) return refuses(...args);
    const { txid: transactionId, write_set_digest: writeSetDigest } = vector.proves!;
    assert.deepEqual(await verify(...args), { transactionId, writeSetDigest });
  });
}

test("the proof of a signed request lacks its signature", async () => {
  const { file, sent } = proofs.proofs.find((vector) => vector.sent)!;
  const parts = JSON.parse(file) as Record<"claims" | "response" | "receipt_bytes", string>;
  const headers = new Headers({
    "x-concordat-proof": parts.claims,
    "x-concordat-receipt": parts.receipt_bytes,
  });
  const request = Buffer.from(sent!, "base64");
  const proof = await proofOf({ status: 409, headers, body: decodePart(parts.response) }, request);
  assert.equal(Buffer.from(proof!).toString(), file);
  assert.equal(request.toString("base64"), sent); // A retry needs it.
});

for (const { name, receipt, trust, full } of receipts.receipts) {
  if (!full?.anchors) continue;
  test(`co-signatures: ${name}`, async () => {
    const file = Buffer.from(receipt, "base64");
    const require = [full.majority && "majority", full.quantum && "mldsa"].filter(Boolean);
    const demands = { anchors: receipts.anchors[full.anchors!], require: require as Cosigner[] };
    const args = [file, receipts.certificates[trust]!, demands] as const;
    await (full.valid && file.includes("leaf_components") ? verify(...args) : refuses(...args));
  });
}

test("co-signatures cannot be stretched", async () => {
  const name = "MajorityWithstandsAStolenNode: genuine";
  const { receipt, trust, full } = receipts.receipts.find((vector) => vector.name === name)!;
  const [trusted, anchors] = [receipts.certificates[trust]!, receipts.anchors[full!.anchors!]];
  const json = JSON.parse(atob(receipt)) as { cosignatures: { signatures: { key: string }[] } };
  await verify(atob(receipt), trusted, { anchors });
  const [one, other] = json.cosignatures.signatures;
  for (const signatures of [[one!], [one!, one!], [one!, { ...one, key: other!.key }]]) {
    json.cosignatures.signatures = signatures;
    await refuses(JSON.stringify(json), trusted, { anchors });
  }
  const demands = [[], "majority", ["most"]].map((require) => ({ anchors, require }));
  for (const mistake of [{ require: ["majority"] }, { anchors: "{}" }, ...demands]) {
    await assert.rejects(verify(atob(receipt), trusted, mistake as object), TypeError);
  }
});

test("a proof takes another receipt only of its transaction", async () => {
  const valid = proofs.proofs.filter((vector) => vector.valid);
  const partsOf = (file: string) => JSON.parse(file) as Record<"claims" | "receipt_bytes", string>;
  const { file } = valid[0]!;
  for (const other of valid) {
    const { claims, receipt_bytes: text } = partsOf(other.file);
    const args = [file, proofs.certificates[other.trust]!, { receipt: decodePart(text) }] as const;
    await (claims === partsOf(file).claims ? verify(...args) : refuses(...args));
  }
});

test("each certificate of a file is tried", async () => {
  const { file, trust } = proofs.proofs.find((vector) => vector.valid)!;
  const [own, other] = [proofs.certificates[trust]!, newIdentity("other").cert];
  for (const pem of [other + own, own + other, (other + own).replaceAll("\n", " \r\n")]) {
    await verify(file, pem);
  }
  await verify(file, newIdentity("proxy", "secp256k1").cert + own);
  await refuses(file, other + other);
  for (const damaged of [own.replace("MII", "AAA"), own.slice(0, 200)]) {
    await assert.rejects(verify(file, own + damaged), TypeError);
  }
});

test("a proof lists what its caller did not sign", async () => {
  const [signer, request] = [newIdentity("user"), { method: "POST", target: "/app/pay" }];
  const unsigned = async (policy: string, signed: object) => {
    const claims = { caller: [{ policy }], ...request } as Claims;
    return findUnsigned(claims, await sign(signer, new Uint8Array(), signed)).join();
  };
  assert.equal(await unsigned("user_cose_sign1", request), "");
  assert.equal(await unsigned("user_cose_sign1", { ...request, method: "GET" }), "method");
  assert.equal(await unsigned("user_cose_sign1", { ...request, target: "/app/pay?1" }), "target");
  assert.equal(await unsigned("user_cose_sign1", {}), "method,target");
  assert.equal(await unsigned("jwt", request), "method,target,body");
});

async function refusesEachChangedByte(file: Uint8Array, trusted: string) {
  await verify(file, trusted);
  for (const [i, byte] of file.entries()) {
    const changed = file.with(i, byte ^ (1 << (i % 5))); // Bit 5 is the case of a hex digit.
    await assert.rejects(verify(changed, trusted), VerificationError, `byte ${i}`);
  }
}

for (const form of ["JSON", "COSE"]) {
  const { file } = proofs.proofs.find(({ name }) => name === `${form}: under the authority`)!;
  const receipt = decodePart((JSON.parse(file) as { receipt_bytes: string }).receipt_bytes);
  const authority = proofs.certificates.authority!;

  test(`${form}: each changed byte of a proof`, () =>
    refusesEachChangedByte(Buffer.from(file), authority));

  test(`${form}: each changed byte of a receipt`, () => refusesEachChangedByte(receipt, authority));

  test(`${form}: each truncated receipt`, async () => {
    for (const length of receipt.keys()) await refuses(receipt.subarray(0, length), authority);
  });

  test(`${form}: expectations`, async () => {
    const app = proofs.app_digest;
    const { transactionId } = await verify(file, authority, { app });
    await verify(file, authority, { app, transactionId });
    const mistakes = [{ app: "" }, { app: "other" }, { transactionId: "9.9" }, { claims: "" }];
    for (const expected of mistakes) await refuses(file, authority, expected);
    await refuses(receipt, authority, { app });
  });
}

test("claims that were added to a receipt do not pass unchecked", async () => {
  const { file, trust } = proofs.proofs.find(({ name }) => name === "JSON: under the authority")!;
  const encoded = (JSON.parse(file) as { receipt_bytes: string }).receipt_bytes;
  const receipt = Buffer.from(encoded, "base64url").toString();
  for (const name of ["application_claims", "applicationClaims"]) {
    await refuses(receipt.replace("{", `{"${name}":[{}],`), proofs.certificates[trust]!);
  }
});

test("what is no receipt is refused", async () => {
  const nested = Buffer.concat([Buffer.of(0xd2), Buffer.alloc(500_000, 0x81)]);
  const huge = Buffer.from("d29b00000000ffffffff", "hex");
  for (const file of [undefined, "", "null", "[]", "{}", "[".repeat(500_000), nested, huge]) {
    await refuses(file, proofs.certificates.service!);
  }
});

test("a large body is encoded as one text", async () => {
  const bytes = randomBytes(100_001);
  const file = await encodeProof({
    claims: bytes,
    request: bytes,
    response: bytes,
    receipt: bytes,
  });
  assert.ok(Buffer.from(file).includes(`"request":"${bytes.toString("base64url")}"`));
  assert.ok(bytes.equals(decodePart(bytes.toString("base64url"))));
});

const events = vectors<typeof proofs>("events");

for (const vector of events.proofs) {
  test(`events: ${vector.name}`, async () => {
    const args = [vector.file, events.certificates[vector.trust]!, demandsOf(vector)] as const;
    if (!vector.valid) return refuses(...args);
    const { answer, event } = await verify(...args);
    assert.equal((answer ?? event)?.claims.time, 1_800_000_000_250);
  });
}

test("the proof of an event has no request, and is no answer", async () => {
  const { file } = events.proofs[0]!;
  const parts = JSON.parse(file) as Record<"claims" | "response" | "receipt_bytes", string>;
  const headers = new Headers({
    "x-concordat-proof": parts.claims,
    "x-concordat-receipt": parts.receipt_bytes,
  });
  const request = Buffer.from("signed");
  const proof = await proofOf({ status: 200, headers, body: decodePart(parts.response) }, request);
  const trusted = events.certificates.service!;
  const { answer, event } = await verify(proof, trusted, { app: events.app_digest });
  assert.equal(answer, undefined);
  const { to, transaction_id: id, index } = event!.claims;
  assert.deepEqual([to, id, index, event!.value], ["org:north", "2.5", 1, { paid: "5 €" }]);
  await refuses(proof, trusted, { app: "0".repeat(64) });
});
