import { assert, test } from "concordat:test";
import { HOUR } from "../src/auction.js";

const bid = (caller, amount, headers) =>
  caller.call("POST", "/app/bids", { body: { amount }, headers });

test("a job runs once, at its time, and tells the winner", (service) => {
  service.setTime("2020-05-01T11:00Z");
  const [alice, noon] = [service.user("alice"), Date.parse("2020-05-01T12:00Z")];
  bid(alice, 5);
  assert.equal(alice.call("POST", "/app/close").status, 401);
  assert.deepEqual(service.advanceTime(HOUR - 1), []);
  assert.deepEqual(service.advanceTime(HOUR), [{ path: "/close", done: true, status: 200, text: "" }]);
  assert.deepEqual([alice.events(), service.user("bob").events()], [[[noon, noon]], []]);
  assert.deepEqual(alice.call("GET", "/app/events").json().events[0].value, [noon, noon]);
  assert.throws(() => service.setTime(noon - 1), /never decreases/);
  assert.deepEqual([service.advanceTime(25 * HOUR), alice.events()], [[], []]);
});

test("the ledger is new, and a refusal leaves nothing", (service) => {
  assert.equal(service.now(), Date.parse("2026-01-01T00:00Z"));
  assert.equal(bid(service.user("alice"), 0).status, 400);
  assert.deepEqual([service.table("bids").get("best"), service.advanceTime(HOUR)], [undefined, []]);
});

test("a job that fails backs off", (service) => {
  bid(service.user("alice"), 5);
  const row = service.table("bids").get("best");
  service.table("bids").set("best", "damaged");
  assert.deepEqual(service.advanceTime(HOUR + 1000).map((run) => run.done), [false, false]);
  service.table("bids").set("best", row);
  assert.deepEqual(service.advanceTime(HOUR).map((run) => run.done), [true]);
});

test("claims, repeats, receipts and history", (service) => {
  const alice = service.user("alice");
  const digest = (amount) => ccf.crypto.digest("SHA-256", ccf.jsonCompatibleToBuf({ amount }));
  const first = bid(alice, 5, { "Idempotency-Key": "k" });
  assert.equal(bid(alice, 5, { "Idempotency-Key": "k" }).text(), first.text());
  const second = alice.call("PUT", "/app/bids", { body: { amount: 7 } });
  assert.ok(second.json().receipt);
  assert.deepEqual([first.claimsDigest, second.claimsDigest], [digest(5), digest(7)]);
  assert.deepEqual(alice.call("GET", "/app/bids").json(), [5, 7]);
});

test("callers", async (service) => {
  const who = (caller, options) => caller.call("POST", "/app/who?a%26b", options).json();
  const alice = await service.user("alice");
  const bearer = service.token({ sub: "carol", aud: "bids", exp: service.now() / 1000 + 60 });
  const other = service.token({ sub: "carol", iss: "https://other.example" });
  for (const caller of [alice, service.member("alice"), bearer, other]) {
    assert.equal(who(caller).account, caller.account);
  }
  service.user("alice", { role: "clerk" });
  assert.deepEqual([who(alice).data, who(alice).query], [{ role: "clerk" }, "a%26b"]);
  assert.equal(who(alice, { body: "x", signed: true }).policy, "user_cose_sign1");
  const headers = { authorization: bearer.authorization };
  assert.equal(who(alice, { headers }).jwt.jwt.payload.aud, "bids");
  service.advanceTime(HOUR);
  assert.equal(who(bearer).error.code, "InvalidAuthenticationInfo");
});
