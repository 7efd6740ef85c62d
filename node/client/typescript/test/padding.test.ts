// What the network sees of a request.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect as dial, createServer, type Socket } from "node:net";
import { test, type TestContext } from "node:test";
import * as browser from "../src/browser.js";
import { type Client, connect } from "../src/node.js";
import { mockNode, mockProxy, newIdentity, reply } from "./fixture.js";

const service = newIdentity("service");
const ok = reply(200);

/** Starts a relay to a node. `records` returns the sizes of the TLS records that a call sends. */
async function relayTo(t: TestContext, url: string) {
  const sockets: Socket[] = [];
  let chunks: Buffer[] = [];
  const server = createServer({ noDelay: true }, (near) => {
    const far = dial({ port: Number(new URL(url).port), host: "127.0.0.1", noDelay: true });
    sockets.push(...[near, far].map((socket) => socket.on("error", () => {})));
    near.on("data", (chunk: Buffer) => chunks.push(chunk));
    near.pipe(far).pipe(near);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => [server.close(), sockets.map((socket) => socket.destroy())]);
  const records = async (call: () => Promise<unknown>) => {
    chunks = [];
    await call();
    const [sent, sizes] = [Buffer.concat(chunks), [] as number[]];
    for (let at = 0; at < sent.length; at += 5 + sizes.at(-1)!) {
      sizes.push(sent.readUInt16BE(at + 3));
    }
    return sizes;
  };
  return { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, records };
}

/** Calls that differ in all that the padding hides. Each body has `extra` more bytes. */
function callsOf(client: Client, extra: number): (() => Promise<unknown>)[] {
  const fill = (text: string) => text + "x".repeat(extra);
  return [
    ...[0, 9, 10, 99, 100].map((n) => () => client.submit("POST", "/app/x", fill("x".repeat(n)))),
    () => client.submit("PUT", "/app/é b?c=ü€", fill("é€😀")),
    () => client.submit("DELETE", "/app/x", { a: fill("") }, { idempotencyKey: "k" }),
    () => client.submit("POST", "/app/x", fill(""), { idempotencyKey: null }),
    () => client.submit("POST", "/app/x", fill(""), { headers: { "x-mine": "é".repeat(20) } }),
  ];
}

function readsOf(client: Client): (() => Promise<unknown>)[] {
  return [{}, { linearizable: false }, { proof: true }].map(
    (options) => () => client.read("/app/notes/1?é", options),
  );
}

function growingToken(): () => string {
  let token = "";
  return () => (token += "t");
}

for (const isTunnelled of [false, true]) {
  for (const extra of [0, 4 << 10, 16 << 10, 64 << 10, 1 << 20]) {
    const way = isTunnelled ? "through a proxy" : "directly";
    test(`requests above ${extra} bytes have the same records ${way}`, async (t) => {
      const relay = await relayTo(t, (await mockNode(t, service, ok)).url);
      const options = isTunnelled ? (await mockProxy(t)).as("me") : {};
      const client = connect(relay.url, service.cert, { token: growingToken() }, options);
      await client.read("/app/handshake");
      const calls = [...callsOf(client, extra), ...(extra ? [] : readsOf(client))];
      const want = await relay.records(calls[0]!);
      for (const call of calls) assert.deepEqual(await relay.records(call), want);
      const sum = (sizes: number[]) => sizes.reduce((a, b) => a + b);
      assert.equal(sum(await relay.records(callsOf(client, extra + 1024)[0]!)), sum(want) + 1024);
    });
  }
}

test("the first request of a connection hides its body too", async (t) => {
  const relay = await relayTo(t, (await mockNode(t, service, ok)).url);
  const first = (body: string) =>
    relay.records(() => connect(relay.url, service.cert).submit("POST", "/app/x", body));
  assert.deepEqual(await first("no"), await first("yes, we bid 1250000"));
});

test("only the program's bytes end a block", async (t) => {
  const relay = await relayTo(t, (await mockNode(t, service, ok)).url);
  const client = connect(relay.url, service.cert);
  await client.read("/app/handshake");
  const fits = 1023 - "POST/app/xcontent-type: text/plain\r\ncontent-length: 999\r\n".length;
  for (const idempotencyKey of [null, "k".repeat(255)]) {
    const records = (n: number) =>
      relay.records(() => client.submit("POST", "/app/x", "x".repeat(n), { idempotencyKey }));
    const [empty] = await records(0);
    assert.deepEqual([await records(fits), await records(fits + 1)], [[empty], [empty! + 1024]]);
  }
});

test("only requests to the app are padded, whatever the program has padded", async (t) => {
  const { url, requests } = await mockNode(t, service, ok);
  const client = connect(url, service.cert);
  for (const path of ["/node/x", "/gov/x", "/nodes"]) await client.read(path);
  await client.read("/nodes", { headers: { "x-concordat-padding": "mine" } });
  const [node, gov, app, own] = requests.map(({ headers }) => headers["x-concordat-padding"]);
  assert.deepEqual([node, gov, own], [undefined, undefined, app]);
  assert.match(String(app), /^0{1,1536}$/);
});

test("a browser pads without a new header, and asks no question", async (t) => {
  const [names, sizes] = [new Set<string>(), new Set<number>()];
  t.mock.method(globalThis, "fetch", (url: string, { method, headers, body }: RequestInit) => {
    const all = new Headers(headers);
    const [wait, readonly] = [all.get("x-concordat-wait"), all.get("x-concordat-readonly")];
    if (wait) assert.match(wait, /^committed\+proof(;idempotent)?;{1,1536}$/);
    else assert.match(readonly!, /^true0{1,1536}$/);
    all.forEach((_, name) => names.add(name));
    const length = (body as Uint8Array | undefined)?.byteLength;
    if (length !== undefined) all.set("content-length", String(length));
    const lines = [...all].map(([name, value]) => `${name}: ${value}\r\n`).join("");
    sizes.add(`${method}${url}${lines}`.length + (length ?? 0) - "https://a.invalid".length);
    return Promise.resolve(new Response("{}"));
  });
  const client = browser.connect("https://a.invalid", { token: growingToken() }, { timeout: 9000 });
  const calls = [...callsOf(client, 0), ...readsOf(client), ...callsOf(client, 9 << 10)];
  for (const call of calls) await call();
  assert.deepEqual([...sizes], [512 + 1024, 512 + 10 * 1024]);
  const ours = ["attempt", "header-limit", "read", "readonly", "wait"];
  assert.deepEqual(
    [...names].sort(),
    ["authorization", "content-type", "idempotency-key"]
      .concat(ours.map((name) => `x-concordat-${name}`))
      .concat("x-mine"),
  );
});
