import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { VerificationError, verify } from "../src/node.js";
import { decodePart, encodeProof } from "../src/proof.js";
import { vectors } from "./fixture.js";

interface Vector {
  name: string;
  trust: string;
  valid: boolean;
}

const proofs = vectors<{
  certificates: Record<string, string>;
  app_digest: string;
  proofs: (Vector & { file: string })[];
}>("proofs");

const receipts = vectors<{
  certificates: Record<string, string>;
  receipts: (Vector & { receipt: string; claims?: string; txid?: string })[];
}>("verdicts");
assert.ok(receipts.receipts.length > 0);

const refuses = (...args: Parameters<typeof verify>) =>
  assert.rejects(verify(...args), VerificationError);

for (const { name, trust, valid, file } of proofs.proofs) {
  test(`proof: ${name}`, async () => {
    const trusted = proofs.certificates[trust]!;
    if (valid) assert.ok((await verify(file, trusted)).answer);
    else await refuses(file, trusted);
  });
}

for (const { name, trust, valid, receipt, claims, txid } of receipts.receipts) {
  test(`receipt: ${name}`, async () => {
    const expected = { transactionId: txid, claims: claims && Buffer.from(claims, "base64") };
    const args = [Buffer.from(receipt, "base64"), receipts.certificates[trust]!, expected] as const;
    if (valid) assert.equal((await verify(...args)).transactionId, "2.7");
    else await refuses(...args);
  });
}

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

  test(`${form}: expectations and pins`, async () => {
    const app = proofs.app_digest;
    const pin = (app?: string) => JSON.stringify({ service_certificate: authority, app });
    const { transactionId } = await verify(file, pin(app));
    await verify(file, pin(), { app, transactionId });
    for (const expected of [{ app: "" }, { transactionId: "9.9" }, { claims: "" }]) {
      await refuses(file, authority, expected);
    }
    await refuses(file, pin("other"));
    await refuses(file, pin(app), { app: "other" });
    await refuses(receipt, pin(app));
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
