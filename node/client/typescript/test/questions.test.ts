// What a client does so that a body is uploaded once.
import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, NotRunError } from "../src/node.js";
import { hangUp, mockNode, newIdentity, type Reply, reply, replying } from "./fixture.js";

const [service, stranger] = [newIdentity("service"), newIdentity("stranger")];
const LARGE = "x".repeat(8193);
const ok = reply(200);
const notExecuted = { "x-concordat-executed": "no" };
const ignored = { "x-concordat-idempotency": "ignored" };
const ignoresKeys = replying(reply(204, {}, ignored));
const refusal = (code: string) => reply(400, { error: { code } }, notExecuted);
const redirect = (location: string) => reply(307, {}, { ...notExecuted, location });

/** Names each request that a node got. */
function seen({ requests }: Awaited<ReturnType<typeof mockNode>>): string[] {
  return requests.map(({ method, headers }) => {
    if (method === "OPTIONS") return "question";
    return headers["idempotency-key"] ? "keyed" : "keyless";
  });
}

test("only a write that asks for a proof accepts a receipt", async (t) => {
  const node = await mockNode(t, service, refusal("NotProvable"), ok);
  const client = connect(node.url, service.cert);
  await client.submit("POST", "/app/x");
  await client.read("/app/x", { proof: true });
  const fallbacks = node.requests.map(({ headers }) => headers["x-concordat-fallback"]);
  assert.deepEqual(fallbacks, ["receipt", undefined, undefined]);
});

test("a question precedes a large body, and has nothing of the write but its target", async (t) => {
  const node = await mockNode(t, service, ok, ignoresKeys, replying(ok));
  const client = connect(node.url, service.cert, { token: "s3cret" });
  await client.submit("PUT", "/app/x", LARGE.slice(1));
  await client.submit("put", "/app/x?a=1", LARGE, { headers: { "x-mine": "1" } });
  assert.deepEqual(seen(node), ["keyed", "question", "keyless"]);
  const [{ url, headers, body }, write] = [node.requests[1]!, node.requests[2]!];
  assert.deepEqual([url, headers["x-concordat-method"], body.length], ["/app/x?a=1", "PUT", 0]);
  const own = ["attempt", "method", "padding"].map((name) => `x-concordat-${name}`);
  assert.deepEqual(Object.keys(headers).sort(), ["connection", "content-length", "host", ...own]);
  assert.notEqual(headers["x-concordat-attempt"], write.headers["x-concordat-attempt"]);
  assert.equal(write.headers["x-concordat-wait"], "committed+proof");
});

test("the program's key is kept, and refused once", async (t) => {
  const node = await mockNode(t, service, ignoresKeys, replying(refusal("NotIdempotent")));
  const client = connect(node.url, service.cert);
  const call = client.submit("POST", "/app/x", LARGE, { idempotencyKey: "k" });
  await assert.rejects(call, { name: "NotRunError", code: "NotIdempotent" });
  assert.deepEqual(seen(node), ["question", "keyed"]);
});

const otherAnswers: Record<string, Reply> = {
  "an endpoint with keys": reply(204),
  "a node of CCF": reply(405),
  "another status": reply(200, {}, ignored),
  "a busy node": reply(503, {}, { ...notExecuted, "retry-after": "60" }),
  "a foreign answer": reply(204, {}, { ...ignored, "x-concordat-reply-to": "another" }),
  "a handler's redirect": reply(307, {}, { location: "/app/y" }),
  "a redirect to http": redirect("http://127.0.0.1/app/y"),
  "a lost answer": hangUp,
};
for (const [name, answer] of Object.entries(otherAnswers)) {
  test(`after ${name} the write is sent as it is, and not in doubt`, async (t) => {
    const node = await mockNode(t, service, answer, reply(503, {}, notExecuted), refusal("No"));
    const call = connect(node.url, service.cert).submit("POST", "/app/x", LARGE);
    await assert.rejects(call, { name: "RefusedError", code: "No" });
    assert.deepEqual(seen(node), ["question", "keyed", "keyed"]);
    assert.ok(node.requests.every(({ url }) => url === "/app/x"));
  });
}

test("the body goes where the last question went", async (t) => {
  const primary = await mockNode(t, service, ignoresKeys, replying(ok));
  const backup = await mockNode(t, service, redirect(`${primary.url}/app/y`));
  const [down, loop] = [await mockNode(t, stranger), await mockNode(t, service, redirect("/x"))];
  await connect([down.url, loop.url, backup.url], service.cert).submit("POST", "/app/x", LARGE);
  assert.deepEqual(seen(loop), Array(21).fill("question"));
  assert.deepEqual([seen(backup), seen(primary)], [["question"], ["question", "keyless"]]);
  assert.equal(primary.requests[1]!.url, "/app/y");
});

test("a call that ends during its question did not run, and counts against its node", async (t) => {
  const end = new AbortController();
  const silent = await mockNode(t, service, redirect("/app/y"), () => end.abort(new Error("mine")));
  const healthy = await mockNode(t, service, ok);
  const client = connect([silent.url, healthy.url], service.cert);
  const call = client.submit("POST", "/app/x", LARGE, { signal: end.signal });
  const error = await call.catch((error: unknown) => error);
  assert.ok(error instanceof NotRunError);
  assert.deepEqual([error.result, error.cause], [undefined, end.signal.reason]);
  await client.submit("POST", "/app/x", LARGE);
  assert.deepEqual(seen(healthy), ["question", "keyed"]);
});
