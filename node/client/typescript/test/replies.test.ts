// What nodes say: whose reply a response is, and what the handler did.
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { connect, OutcomeUnknownError, RefusedError, verify } from "../src/node.js";
import { decodePart } from "../src/proof.js";
import { hangUp, mockNode, newIdentity, type Reply, reply, replying, vectors } from "./fixture.js";

const service = newIdentity("service");
const transaction = { "x-ms-ccf-transaction-id": "2.7" };
const own = replying(reply(200, "own"));
const foreign = reply(200, "foreign", { "x-concordat-reply-to": "another", ...transaction });
const refusal = (status: number, code: string, headers = {}) =>
  reply(status, { error: { code } }, headers);
const handled = (status: number, wrote: string, code = "Closed") =>
  replying(refusal(status, code, { "x-concordat-wrote": wrote }));
const notStored = (first: string) =>
  refusal(409, "ResponseNotStored", { "x-concordat-first-status": first, ...transaction });

test("a foreign response is never a result", async (t) => {
  const node = await mockNode(t, service, foreign, own, reply(200), own, reply(413), foreign);
  const client = connect(node.url, service.cert);
  assert.equal((await client.submit("POST", "/app/x")).json(), "own");
  assert.notEqual(node.requests[0]!.socket, node.requests[1]!.socket);
  assert.equal((await client.read("/app/x")).json(), "own", "this node can reply, so it must");
  await assert.rejects(client.submit("POST", "/app/x"), RefusedError);
  await assert.rejects(client.submit("POST", "/app/x", 1, { idempotencyKey: null }), {
    name: "OutcomeUnknownError",
    result: undefined,
  });
  assert.equal(new Set(node.requests.map(({ headers }) => headers["x-concordat-attempt"])).size, 6);
});

test("the node says what happened", async (t) => {
  const ofCcf = refusal(503, "Closed", { "x-concordat-wrote": "no" });
  for (const [error, ...script] of [
    [RefusedError, handled(503, "no")],
    [RefusedError, handled(404, "no", "FrontendNotOpen")],
    [RefusedError, handled(409, "no", "OutcomeUnknown")],
    [RefusedError, hangUp, handled(403, "yes")],
    [OutcomeUnknownError, hangUp, handled(403, "no")],
    [RefusedError, hangUp, notStored("403")],
    [OutcomeUnknownError, ofCcf, reply(403)],
  ] as const) {
    const node = await mockNode(t, service, ...script);
    await assert.rejects(connect(node.url, service.cert).submit("POST", "/app/x"), error);
    assert.equal(node.requests.length, script.length);
  }
  const node = await mockNode(t, service, handled(503, "no"), replying(notStored("201")));
  const client = connect(node.url, service.cert);
  await assert.rejects(client.read("/app/x"), RefusedError);
  const { status, firstStatus } = await client.submit("POST", "/app/x");
  assert.deepEqual([status, firstStatus], [409, 201]);
});

const { proofs, certificates } = vectors<{
  certificates: Record<string, string>;
  proofs: { name: string; file: string }[];
}>("proofs");
const { file } = proofs.find(({ name }) => name === "JSON: under the authority")!;
const parts = JSON.parse(file) as Record<"claims" | "receipt_bytes", string>;
const { transactionId, answer } = await verify(file, certificates.authority!);
const receipt = decodePart(parts.receipt_bytes);

/** The response that the vector proves, with changes. An empty header is left out. */
function proven(changes = {}, body = answer!.response, status = answer!.claims.status): Reply {
  const headers = Object.entries({
    "x-concordat-proof": parts.claims,
    "x-concordat-receipt": parts.receipt_bytes,
    "x-ms-ccf-transaction-id": transactionId,
    ...changes,
  }).filter(([, value]) => value);
  return replying((response) => response.writeHead(status, Object.fromEntries(headers)).end(body));
}

async function proofAfter(t: TestContext, script: Reply[], request = answer!.request) {
  const node = await mockNode(t, service, ...script);
  const call = connect(node.url, service.cert).submit("POST", "/app/x", request);
  const { proof } = await call.catch((error: RefusedError) => error.result);
  assert.equal(node.requests[0]!.headers["x-concordat-header-limit"], "4096");
  return proof && Buffer.from(proof).toString();
}

test("a result has only its own proof", async (t) => {
  const bare = { "x-concordat-proof": "" };
  assert.equal(await proofAfter(t, [proven()]), file);
  assert.equal(await proofAfter(t, [proven(bare)]), Buffer.from(receipt).toString());
  assert.equal(await proofAfter(t, [proven()], Buffer.from("another request")), undefined);
  for (const response of [
    proven({}, Buffer.from("another response")),
    proven({}, undefined, 403),
    proven({ "x-ms-ccf-transaction-id": "9.9" }),
    proven({ ...bare, "x-concordat-wrote": "no" }),
    proven({ ...bare, "x-concordat-receipt": "e30" }),
  ]) {
    assert.equal(await proofAfter(t, [response]), undefined);
  }
});

test("a receipt that does not fit the headers is fetched", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const first = proven({ "x-concordat-receipt": "", "x-concordat-receipt-at": "/elsewhere" });
  const lagging = replying(refusal(404, "TransactionPendingOrUnknown"));
  const recovering = replying(refusal(404, "TransactionInvalid"));
  const found = replying((response) => response.end(receipt));
  assert.equal(await proofAfter(t, [first, lagging, recovering, found]), file);
  assert.equal(await proofAfter(t, [first, replying(reply(403))]), undefined);
  assert.equal(warn.mock.callCount(), 1);
});
