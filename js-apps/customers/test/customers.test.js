import { assert, test } from "concordat:test";

const customer = "7c9e6679-7425-40de-944b-e07fc1f90ae7";
const PATH = `/app/customers/${customer}`;
const OTHER = "/app/customers/16fd2706-8baf-433b-82eb-8c7fada847da";
const TRANSACTION = "x-ms-ccf-transaction-id";
const WEEK = 7 * 24 * 3600 * 1000;
const body = { name: "A. Customer", result: "passed" };

test("banks see the newest check of each other", (service) => {
  const [north, south] = [service.orgCaller("north", "kyc"), service.orgCaller("south", "kyc")];
  north.call("PUT", `${PATH}/check`, { body });
  north.call("PUT", `${PATH}/check`, { body: { ...body, result: "failed" } });
  south.call("PUT", `${PATH}/check`, { body });
  const at = "2026-01-01T00:00:00.000Z";
  assert.deepEqual(south.call("GET", PATH).json().checks, [
    { bank: "org:north", ...body, result: "failed", at },
    { bank: "org:south", ...body, at },
  ]);
  assert.equal(service.anonymous.call("GET", PATH).status, 401);
});

test("an erasure covers the past and stored responses, and no other customer", (service) => {
  const north = service.user("north");
  const keyed = { body, headers: { "idempotency-key": "first" } };
  const written = north.call("PUT", `${PATH}/check`, keyed).headers[TRANSACTION];
  north.call("PUT", `${OTHER}/check`, { body });
  const readAll = () => [
    north.call("GET", PATH).status,
    north.call("GET", `${PATH}/past`, { headers: { [TRANSACTION]: written } }).status,
    north.call("PUT", `${PATH}/check`, keyed).status,
    north.call("GET", OTHER).status,
  ];
  assert.deepEqual(readAll(), [200, 200, 200, 200]);
  assert.equal(north.call("DELETE", PATH).status, 204);
  assert.deepEqual(readAll(), [410, 410, 409, 200]);
  assert.equal(north.call("PUT", `${PATH}/check`, { body }).status, 410);
});

test("only a customer's banks may erase, and each is told once", (service) => {
  const [north, south, west] = ["north", "south", "west"].map((name) => service.user(name));
  assert.equal(north.call("DELETE", PATH).status, 404);
  for (const bank of [north, south]) bank.call("PUT", `${PATH}/check`, { body });
  assert.equal(west.call("DELETE", PATH).status, 403);
  for (const bank of [north, south]) assert.equal(bank.call("DELETE", PATH).status, 204);
  assert.deepEqual(south.events(), [{ type: "erased", customer }]);
  assert.deepEqual(west.call("GET", "/app/events").json().events, []);
});

test("a block hides a customer at once, and erases it unless a bank lifts it", (service) => {
  const [north, south, west] = ["north", "south", "west"].map((name) => service.user(name));
  const written = north.call("PUT", `${PATH}/check`, { body }).headers[TRANSACTION];
  const useAll = () => [
    south.call("GET", PATH).status,
    south.call("GET", `${PATH}/past`, { headers: { [TRANSACTION]: written } }).status,
    south.call("PUT", `${PATH}/check`, { body }).status,
  ];
  assert.deepEqual(useAll(), [200, 200, 200]);
  for (const bank of [north, south]) assert.equal(bank.call("PUT", `${PATH}/block`).status, 204);
  assert.deepEqual(useAll(), [403, 403, 403]);
  for (const verb of ["PUT", "DELETE"]) assert.equal(west.call(verb, `${PATH}/block`).status, 403);
  service.advanceTime(2 * WEEK - 1);
  assert.equal(south.call("DELETE", `${PATH}/block`).status, 204);
  service.advanceTime(WEEK);
  assert.deepEqual(useAll(), [200, 200, 200]);

  north.call("PUT", `${PATH}/block`);
  assert.deepEqual(south.events().at(-1), { type: "blocked", customer });
  service.advanceTime(2 * WEEK);
  assert.deepEqual(useAll(), [410, 410, 410]);
  assert.deepEqual(south.events().at(-1), { type: "erased", customer });
  assert.equal(south.call("DELETE", `${PATH}/block`).status, 410);
});

test("an erasure is complete after the grace period", (service) => {
  const north = service.user("north");
  const status = () => north.call("GET", `${PATH}/erasure`).json();
  north.call("PUT", `${PATH}/check`, { body });
  assert.deepEqual(status(), { state: "none" });
  const transactionId = north.call("DELETE", PATH).headers[TRANSACTION];
  const erasure = { transactionId, erasedAt: service.now() };
  service.advanceTime(WEEK - 1);
  assert.deepEqual(status(), { state: "committed", ...erasure });
  service.advanceTime(1);
  assert.deepEqual(status(), { state: "complete", ...erasure, completedAt: service.now() });
});

test("an id that could name a person is refused, and so is a malformed check", (service) => {
  const north = service.user("north");
  assert.equal(north.call("PUT", "/app/customers/a.customer/check", { body }).status, 400);
  for (const bad of ["{", "null", { name: "A" }, { ...body, name: "A".repeat(201) }]) {
    assert.equal(north.call("PUT", `${PATH}/check`, { body: bad }).status, 400);
  }
});
