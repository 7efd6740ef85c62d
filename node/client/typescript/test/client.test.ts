import assert from "node:assert/strict";
import { createPrivateKey, verify as verifySignature, X509Certificate } from "node:crypto";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import type { TLSSocket } from "node:tls";
import { inspect } from "node:util";
import { decodeCbor, toBeSigned } from "../src/cose.js";
import { connect, connectProfile, NotRunError, OutcomeUnknownError, verify } from "../src/node.js";
import { readProfile } from "../src/profile.js";
import { hangUp, mockNode, newIdentity, type Reply, reply } from "./fixture.js";

const service = newIdentity("service");
const user = newIdentity("user", "P-384");
const ok = reply(200, { moved: 1 }, { "x-ms-ccf-transaction-id": "2.7" });
const notExecuted = { "x-concordat-executed": "no" };
const notIdempotent = reply(400, { error: { code: "NotIdempotent" } }, notExecuted);
const redirect = (location: string) => reply(307, {}, { ...notExecuted, location });
const halfAnswer: Reply = (response) =>
  response.writeHead(200, { "content-length": 9 }).write("{", () => response.destroy());

test("a write has the certificate, its body and a UUIDv7", async (t) => {
  const node = await mockNode(t, service, ok);
  const result = await connect(node.url, service.cert, user).submit("DELETE", "/app/x", { a: 1 });
  assert.deepEqual([result.transactionId, result.json()], ["2.7", { moved: 1 }]);
  const { body, headers, socket } = node.requests[0]!;
  assert.equal(body.toString(), '{"a":1}');
  assert.match(String(headers["idempotency-key"]), /^\w{8}-\w{4}-7/);
  assert.equal((socket as TLSSocket).getPeerCertificate().subject.CN, "user");
});

test("a pin is refused, since its code would stay unchecked", async (t) => {
  const node = await mockNode(t, service, ok);
  const pin = JSON.stringify({ service_certificate: service.cert, code: [{ measurement: "00" }] });
  const refusal = { name: "TypeError", message: /cannot check its code/ };
  for (const file of [pin, `\r\n ${pin}`, Buffer.from(`\ufeff${pin}`)]) {
    assert.throws(() => connect(node.url, file), refusal);
    await assert.rejects(verify("{}", file), refusal);
  }
  assert.equal(node.requests.length, 0);
});

test("a retry sends the same key, token and signature to the next node", async (t) => {
  const [a, b] = [await mockNode(t, service, hangUp), await mockNode(t, service, ok)];
  const key = createPrivateKey(user.key).export({ type: "sec1", format: "pem" });
  const credential = { signer: { ...user, key }, token: () => crypto.randomUUID() };
  const client = connect([a.url, b.url], service.cert, credential);
  await client.submit("POST", "/app/x", "pay");
  const [first, second] = [a.requests[0]!, b.requests[0]!];
  const own = { host: "", "x-concordat-attempt": "" };
  assert.deepEqual({ ...first.headers, ...own }, { ...second.headers, ...own });
  assert.deepEqual(first.body, second.body);
  const [header, , payload, signature] = (decodeCbor(first.body) as { value: Uint8Array[] }).value;
  const publicKey = { key: user.cert, dsaEncoding: "ieee-p1363" } as const;
  assert.ok(verifySignature("sha384", toBeSigned(header!, payload!), publicKey, signature!));
  await client.read("/app/x");
  assert.equal(a.requests.length, 1, "the next call begins at the node that answered");
});

test("a signature covers method and target, under the key's certificate", async (t) => {
  const node = await mockNode(t, service, ok);
  const signer = {
    cert: service.cert + newIdentity("other", "P-384").cert + user.cert,
    key: user.key,
  };
  await connect(node.url, service.cert, { signer }).submit("put", "/app/a/../é b?to=a%2Fb&c=ü");
  const { body, method, url } = node.requests[0]!;
  const header = decodeCbor((decodeCbor(body) as { value: Uint8Array[] }).value[0]!);
  const labels = header as Map<unknown, Uint8Array>;
  const signed = ["method", "target"].map((part) => labels.get(`concordat.msg.${part}`));
  assert.deepEqual(signed, [method, url]);
  const userId = new X509Certificate(user.cert).fingerprint256.replaceAll(":", "").toLowerCase();
  assert.equal(Buffer.from(labels.get(4)!).toString(), userId);
});

for (const [name, loss] of Object.entries({ hangUp, halfAnswer })) {
  test(`without a key nothing is sent again after ${name}`, async (t) => {
    const node = await mockNode(t, service, notIdempotent, loss, ok);
    const client = connect(node.url, service.cert, { token: "s3cret" });
    const error = await client.submit("PUT", "/app/x").catch((error: unknown) => error);
    assert.ok(error instanceof OutcomeUnknownError);
    const { idempotencyKey } = error;
    await assert.rejects(client.submit("PUT", "/app/x", undefined, { idempotencyKey }), TypeError);
    assert.equal(node.requests.length, 2);
    assert.doesNotMatch(inspect([error, client], { depth: null }), /s3cret/);
  });
}

test("an untrusted node gets no request, even by a redirect, and leaves no doubt", async (t) => {
  const stranger = await mockNode(t, user, ok);
  const primary = await mockNode(t, service, ok);
  const locations = [stranger.url, primary.url.replace("https", "http"), `${primary.url}/app/y`];
  const backup = await mockNode(t, service, ...locations.map(redirect));
  const client = connect([stranger.url, backup.url], service.cert, { token: "t" });
  await client.submit("POST", "/app/x", "pay", { idempotencyKey: null });
  assert.equal(stranger.requests.length, 0);
  const { url, body, headers } = primary.requests[0]!;
  assert.deepEqual([url, body.toString(), headers.authorization], ["/app/y", "pay", "Bearer t"]);
  await assert.rejects(
    connect(stranger.url, service.cert, {}, { timeout: 100 }).submit("POST", "/app/x"),
    NotRunError,
  );
});

test("a cancelled write is unknown only if it was sent", async (t) => {
  const end = new AbortController();
  const node = await mockNode(t, service, () => end.abort());
  const options = { signal: end.signal, idempotencyKey: "mine" };
  const submit = () => connect(node.url, service.cert).submit("POST", "/app/x", 1, options);
  await assert.rejects(submit, { name: "OutcomeUnknownError", idempotencyKey: "mine" });
  await assert.rejects(submit, NotRunError);
  const stuck = connect(node.url, service.cert, { token: () => new Promise(() => {}) });
  await assert.rejects(stuck.submit("POST", "/app/x", 1, { timeout: 10 }), NotRunError);
  assert.equal(node.requests.length, 1);
});

test("a read is linearizable unless the program says otherwise", async (t) => {
  const node = await mockNode(t, service, ok);
  const client = connect(node.url, service.cert);
  for (const options of [{}, { linearizable: false }, { proof: true }]) {
    await client.read("/app/x", options);
  }
  assert.deepEqual(
    node.requests.map(({ headers }) => headers["x-concordat-read"] ?? headers["x-concordat-wait"]),
    ["linearizable", undefined, "committed+proof"],
  );
  assert.ok(node.requests.every(({ headers }) => headers["x-concordat-readonly"] === "true"));
});

test("pages resume at another node, and take no host from a link", async (t) => {
  const other = await mockNode(t, service, ok);
  const a = await mockNode(t, service, reply(200, { nextLink: `${other.url}/app/x?p=2` }), hangUp);
  const b = await mockNode(t, service, reply(200, { "@nextLink": "?p=3" }), ok);
  const links = [];
  for await (const page of connect([a.url, b.url], service.cert).pages("/app/x")) {
    links.push(page.next);
  }
  assert.deepEqual(links, ["/app/x?p=2", "/app/x?p=3", undefined]);
  assert.deepEqual(
    b.requests.map(({ url }) => url),
    links.slice(0, 2),
  );
});

test("pages follow the last key, unless it leads nowhere", async (t) => {
  const node = await mockNode(
    t,
    service,
    ...["a&b é", 0, null].map((next) => reply(200, { next })),
  );
  for await (const page of connect(node.url, service.cert).pages("/app/x?after=x&of=me")) {
    assert.ok(page.value);
  }
  assert.deepEqual(
    node.requests.map(({ url }) => url),
    ["x", "a%26b+%C3%A9", "0"].map((after) => `/app/x?after=${after}&of=me`),
  );
  for (const page of [{ next: "x" }, { next: true }, { nextLink: 7 }, [], null]) {
    const { url } = await mockNode(t, service, reply(200, page));
    await assert.rejects(connect(url, service.cert).pages("/app/x?after=x").next(), TypeError);
  }
});

for (const name of ["pages", "events"] as const) {
  test(`${name} report what they retry`, async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const tooSlow = reply(500, {}, { "x-concordat-error-id": "7" });
    const page = reply(200, { cursor: "C", events: [{}] });
    const first = async (onError?: (error: Error) => unknown) => {
      const { url } = await mockNode(t, service, tooSlow, reply(429), hangUp, tooSlow, page);
      return connect(url, service.cert)[name]("/app/x?after=s3cret", { onError }).next();
    };
    const errors: Error[] = [];
    await first((error) => errors.push(error));
    assert.deepEqual([errors.length, warn.mock.callCount()], [4, 0]);
    await first();
    assert.equal(warn.mock.callCount(), 3);
    assert.doesNotMatch(warn.mock.calls.map((call) => call.arguments).join(), /s3cret/);
    await assert.rejects(
      first((error) => Promise.reject(error)),
      NotRunError,
    );
  });
}

test("events resume after their cursor, until a refusal", async (t) => {
  const page = (cursor: string) => reply(200, { cursor, events: [{ cursor }] });
  const empty = reply(200, { cursor: "C2", events: [] });
  const lost = reply(410, { error: { code: "EventCursorLost" } });
  const node = await mockNode(t, service, page("C1"), hangUp, empty, page("C3"), lost);
  const events = connect(node.url, service.cert).events("/app/events", { after: "C0" });
  assert.equal((await events.next()).value?.cursor, "C1");
  assert.equal((await events.next()).value?.cursor, "C3");
  await assert.rejects(events.next(), { name: "RefusedError", code: "EventCursorLost" });
  assert.deepEqual(
    node.requests.map(({ url }) => url),
    [0, 1, 1, 2, 3].map((n) => `/app/events?wait=20&after=C${n}`),
  );
});

test("events ask for one new token", async (t) => {
  const [expired, page] = [reply(401), reply(200, { cursor: "C", events: [{ cursor: "C" }] })];
  const node = await mockNode(t, service, expired, page, expired, page, expired);
  const client = connect(node.url, service.cert, { token: () => crypto.randomUUID() });
  const events = client.events("/app/events");
  await events.next();
  await events.next();
  await assert.rejects(events.next(), { name: "RefusedError" });
  assert.equal(new Set(node.requests.map(({ headers }) => headers.authorization)).size, 6);
});

test("a loading list is read slowly", async (t) => {
  const node = await mockNode(t, service, reply(200, { nextLink: "/app/x" }));
  const pages = connect(node.url, service.cert).pages("/app/x");
  await pages.next();
  const began = performance.now();
  await pages.next();
  assert.ok(performance.now() - began > 200);
});

test("a signal ends the wait for events", async (t) => {
  const end = new AbortController();
  const node = await mockNode(t, service, () => end.abort());
  const events = connect(node.url, service.cert).events("/app/events", { signal: end.signal });
  assert.ok((await events.next()).done);
});

test("a profile gives the addresses and the certificate", async (t) => {
  const node = await mockNode(t, service, ok);
  const config = mkdtempSync(`${tmpdir()}/profiles-`);
  t.after(() => rmSync(config, { recursive: true }));
  Object.assign(process.env, { XDG_CONFIG_HOME: config, CONCORDAT_PROFILE: "" });
  assert.throws(() => connectProfile(), /run concordat login/);
  const store = `${config}/concordat/profiles`;
  mkdirSync(store, { recursive: true });
  writeFileSync(`${store}/bank.json`, JSON.stringify({ urls: [node.url], service_cert: "ca.pem" }));
  writeFileSync(`${store}/ca.pem`, service.cert);
  writeFileSync(`${store}/current`, "bank\n");
  for (const name of [undefined, "bank", `${store}/bank.json`]) {
    assert.equal((await connectProfile(name).read("/app/x")).status, 200);
  }
  assert.throws(() => connectProfile(`${store}/ca.pem`), /not JSON/);
  process.env.CONCORDAT_PROFILE = "none";
  assert.throws(() => connectProfile(), /names no profile/);
});

test("a folder's profile comes first, with the addresses that commands have learnt", async (t) => {
  const moved = await mockNode(t, service, ok);
  const seeds = [(await mockNode(t, service, hangUp)).url];
  const [before, folder] = [process.cwd(), mkdtempSync(`${tmpdir()}/member-`)];
  process.chdir(folder);
  t.after(() => {
    process.chdir(before);
    rmSync(folder, { recursive: true });
  });
  Object.assign(process.env, { XDG_CONFIG_HOME: folder, CONCORDAT_PROFILE: "" });
  const file = "concordat.profile.json";
  writeFileSync(file, "{}", { mode: 0o600 });
  assert.throws(() => connectProfile(), /no profile .*current/);
  writeFileSync(file, JSON.stringify({ urls: seeds, service_cert: "ca.pem" }));
  writeFileSync("ca.pem", service.cert);
  writeFileSync("concordat.profile.nodes", JSON.stringify({ seeds, nodes: [moved.url] }));
  await connectProfile().read("/app/x");
  const book = { seeds, nodes: [moved.url], retired: seeds };
  writeFileSync("concordat.profile.nodes", JSON.stringify(book));
  assert.deepEqual(readProfile().urls, [moved.url]);
  writeFileSync("concordat.profile.nodes", JSON.stringify({ seeds: [], nodes: [moved.url] }));
  assert.deepEqual(readProfile().urls, seeds);
  chmodSync(file, 0o666);
  assert.throws(() => connectProfile(), /only you can write/);
  assert.throws(() => connectProfile("bank"), /no profile .*bank/);
});

test("bad arguments are refused before anything is sent", async (t) => {
  const { url, requests } = await mockNode(t, service, ok);
  for (const urls of [[], "", url.replace("https", "http"), `${url}/app`]) {
    assert.throws(() => connect(urls, service.cert), TypeError);
  }
  for (const ca of ["", "ca_cert.pem", "{}"]) assert.throws(() => connect(url, ca), TypeError);
  assert.throws(() => connect(url, service.cert, { cert: user.cert }), TypeError);
  const client = connect(url, service.cert);
  for (const options of [
    { idempotencyKey: "" },
    { timeout: NaN },
    { headers: { "Idempotency-Key": "k" } },
  ]) {
    await assert.rejects(client.submit("POST", "/app/x", 1, options), TypeError);
  }
  await assert.rejects(client.submit("GET", "/app/x"), TypeError);
  await assert.rejects(client.read("app/x"), TypeError);
  await assert.rejects(connect(url, service.cert, { token: "a\nb" }).read("/"), /printable ASCII/);
  client.close();
  await assert.rejects(client.read("/"), /closed/);
  assert.equal(requests.length, 0);
});

test("a value that JSON would lose throws", async (t) => {
  const { url, requests } = await mockNode(t, service, ok);
  const client = connect(url, service.cert);
  class Money {
    #cents = 1;
    get cents() {
      return this.#cents;
    }
  }
  const collections = [new Map([[1, 2]]), new Set([1]), new URLSearchParams("a=1"), new FormData()];
  const others = [
    NaN,
    Infinity,
    1n,
    Symbol(),
    () => 1,
    /a/,
    new Error(),
    new Date(NaN),
    new Money(),
  ];
  for (const lost of [...collections, ...others, Promise.resolve(1), [undefined], Array(1)]) {
    for (const body of [lost, { a: [lost] }]) {
      await assert.rejects(client.submit("POST", "/app/x", body), /JSON would lose/, inspect(body));
    }
  }
  await assert.rejects(client.submit("POST", "/app/x", { a: new Uint8Array(1) }), /would lose/);
  await assert.rejects(client.submit("POST", "/app/x", "\ud800"), TypeError);
  assert.equal(requests.length, 0);
  const kept = { a: undefined, b: new Date(0), c: Object.create(null) as object, d: [null, "😀"] };
  await client.submit("POST", "/app/x", kept);
  assert.equal(requests[0]!.body.toString(), JSON.stringify(kept));
});

test("an option in another library's spelling throws, and an unknown one warns", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const { url, requests } = await mockNode(t, service, ok);
  const client = connect(url, service.cert);
  const calls: Record<string, (options: object) => unknown> = {
    "key idempotency_key WithKey": (options) => client.submit("POST", "/app/x", 1, options),
    "allowStale Proof": (options) => client.read("/app/x", options),
    on_error: (options) => client.pages("/app/x", options).next(),
    cursor: (options) => client.events("/app/x", options).next(),
    "certificate privateKey": (options) => connect(url, service.cert, options),
    message_type: (options) => connect(url, service.cert, { signer: { ...user, ...options } }),
    "ssl_context max_connections": (options) => connect(url, service.cert, {}, options),
    "transaction_id TxID": (options) => verify("{}", service.cert, options),
  };
  for (const [names, call] of Object.entries(calls)) {
    for (const name of names.split(" ")) {
      await assert.rejects(async () => await call({ [name]: "1" }), /here it is/, name);
    }
  }
  await assert.rejects(client.submit("POST", "/app/x", 1, "my-key" as never), TypeError);
  assert.equal(requests.length, 0);
  await client.read("/app/x", { colour: 1 } as object);
  await client.read("/app/x", { colour: 1 } as object);
  assert.equal(warn.mock.callCount(), 1);
});
