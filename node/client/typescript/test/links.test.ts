// Thin links and busy services, on a clock that the tests move.
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Client } from "../src/client.js";
import type { HttpResponse, Transport } from "../src/transport.js";

const ok: HttpResponse = { status: 200, headers: new Headers(), body: new Uint8Array() };

/** Submits a body, and returns the outcome, its second, and the second of each attempt. */
async function submit(t: TestContext, send: Transport["send"], bytes: number, timeout?: number) {
  let now = 0;
  let outcome = "";
  const attempts: number[] = [];
  t.mock.timers.enable({ apis: ["setTimeout"] });
  t.mock.method(performance, "now", () => now);
  const client = new Client("https://a.invalid", {
    resends: false,
    send: (...request) => {
      attempts.push(Math.floor(now / 1000));
      return send(...request);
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
