// Thin links and busy services, on a clock that the tests move.
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Client } from "../src/client.js";
import { ConnectError, type HttpResponse, type Transport } from "../src/transport.js";

const ok: HttpResponse = { status: 200, headers: new Headers(), body: new Uint8Array() };

/** Submits a body, and returns the outcome, its second, and the second of each attempt. */
async function submit(t: TestContext, send: Transport["send"], bytes: number, timeout?: number) {
  let now = 0;
  let outcome = "";
  const attempts: number[] = [];
  t.mock.timers.enable({ apis: ["setTimeout"] });
  t.mock.method(performance, "now", () => now);
  const client = new Client("https://a.invalid", {
    isBrowser: false,
    send: (url, request, signal) => {
      if (request.method === "OPTIONS") return Promise.resolve(ok);
      attempts.push(Math.floor(now / 1000));
      return send(url, request, signal);
    },
  });
  client.submit("POST", "/app/x", "x".repeat(bytes), { timeout }).then(
    () => (outcome = "committed"),
    (error: Error) => (outcome = error.name),
  );
  while (attempts.length === 0) await setImmediate();
  for (await setImmediate(); !outcome; await setImmediate()) {
    now += 100;
    t.mock.timers.tick(100);
  }
  return { outcome, seconds: Math.floor(now / 1000), attempts };
}

/** A link that carries the request, and then 200 seconds of a response. */
function link(sentPerSecond: number, receivedPerSecond: number): Transport["send"] {
  return async (_, { body, onReceived }, signal) => {
    const second = async () => {
      await new Promise((resolve) => setTimeout(resolve, 1000));
      signal.throwIfAborted();
    };
    for (let sent = 0; sent < (body?.length ?? 0); sent += sentPerSecond) await second();
    for (let i = 0; i < 200; i++) {
      await second();
      onReceived?.(receivedPerSecond);
    }
    return ok;
  };
}

test("large bodies cross a thin link once", async (t) => {
  const got = await submit(t, link(50_000, 50_000), 7_000_000);
  assert.deepEqual(got, { outcome: "committed", seconds: 340, attempts: [0] });
});

test("a timeout that the program chose is a total", async (t) => {
  const got = await submit(t, link(50_000, 50_000), 7_000_000, 90_000);
  assert.deepEqual(got, { outcome: "OutcomeUnknownError", seconds: 90, attempts: [0] });
});

test("a trickle is silence", async (t) => {
  const { outcome, seconds } = await submit(t, link(50_000, 1), 1);
  assert.equal(outcome, "OutcomeUnknownError");
  assert.ok(seconds < 70);
});

test("a busy service is asked again after its Retry-After", async (t) => {
  const headers = new Headers({ "x-concordat-executed": "no", "retry-after": "25" });
  const got = await submit(t, () => Promise.resolve({ ...ok, status: 503, headers }), 1);
  assert.deepEqual(got, { outcome: "NotRunError", seconds: 60, attempts: [0, 25, 50] });
});

/** Moves the clock by seconds until the promise has settled. */
async function settle<T>(t: TestContext, start: () => Promise<T>): Promise<T> {
  let now = 0;
  let isSettled = false;
  t.mock.timers.enable({ apis: ["setTimeout"] });
  t.mock.method(performance, "now", () => now);
  const result = start();
  void Promise.allSettled([result]).then(() => (isSettled = true));
  for (await setImmediate(); !isSettled; await setImmediate()) {
    assert.ok((now += 1000) < 1_000_000, "it does not end");
    t.mock.timers.tick(1000);
  }
  return result;
}

const clientOf = (send: Transport["send"], timeout?: number) =>
  new Client("https://a.invalid", { isBrowser: false, send }, {}, { timeout, maxConnections: 1 });

for (const [name, timeout, seconds, answers] of [
  ["a queue that moves costs no time", undefined, 9, 20],
  ["a timeout that the program chose includes the queue", 60_000, 9, 6],
  ["an outage ends all queued calls together", undefined, 61, 0],
] as const) {
  test(name, async (t) => {
    const send: Transport["send"] = (_url, _request, signal) =>
      new Promise((resolve, reject) => {
        setTimeout(() => resolve(ok), seconds * 1000);
        signal.addEventListener("abort", () => reject(new Error("cut off")));
      });
    const client = clientOf(send, timeout);
    const readAll = () => Promise.allSettled(Array.from({ length: 20 }, () => client.read("/")));
    const outcomes = await settle(t, readAll);
    assert.equal(outcomes.filter(({ status }) => status === "fulfilled").length, answers);
  });
}

const page = { ...ok, body: Buffer.from('{"cursor":"C","events":[7]}') };
const broken = { ...ok, status: 500, headers: new Headers({ "x-concordat-error-id": "7" }) };
const down = (isStranger: boolean) =>
  Promise.reject(Object.assign(new ConnectError(), { isStranger }));

for (const [name, seconds, fail] of [
  ["events outlast an outage", 400, () => down(false)],
  ["events end if no node is trusted", 300, () => down(true)],
  ["events end if the app keeps failing", 300, () => Promise.resolve(broken)],
] as const) {
  test(name, async (t) => {
    const client = clientOf(() => (performance.now() < 400_000 ? fail() : Promise.resolve(page)));
    const first = () => Promise.allSettled([client.events("/", { onError() {} }).next()]);
    const [{ status }] = await settle(t, first);
    assert.equal(status, seconds === 400 ? "fulfilled" : "rejected");
    assert.ok(Math.abs(performance.now() / 1000 - seconds) <= 2);
  });
}

for (const status of [200, 502]) {
  test(`after replies, status ${status} without one fails a read at its timeout`, async (t) => {
    let replies = 1;
    const client = clientOf((_, request) => {
      if (replies-- <= 0) return Promise.resolve({ ...ok, status });
      const id = request.headers.get("x-concordat-attempt")!;
      return Promise.resolve({ ...ok, headers: new Headers({ "x-concordat-reply-to": id }) });
    });
    const second = () => Promise.allSettled([client.read("/")]);
    const [outcome] = await settle(t, () => client.read("/").then(second));
    assert.equal(outcome.status, "rejected");
    assert.ok(Math.abs(performance.now() / 1000 - 60) <= 2);
  });
}
