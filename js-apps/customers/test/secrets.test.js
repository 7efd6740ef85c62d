// What a bank must not learn of a customer whose id it does not know.
import { assert, test } from "concordat:test";

const PATH = "/app/customers/7c9e6679-7425-40de-944b-e07fc1f90ae7";

/**
 * Requests have one length here, as a client can make them by blanks after the JSON.
 * @param {string[]} banks @param {string} name @param {string} result
 * @returns {import("concordat:test").Scenario}
 */
const checkedBy = (banks, name, result) => (service) => {
  const body = JSON.stringify({ name, result }).padEnd(300);
  banks.forEach((bank, n) => {
    const options = { body, headers: { "idempotency-key": `check-${n}` } };
    assert.equal(service.orgCaller(bank, "kyc").call("PUT", `${PATH}/check`, options).status, 200);
  });
  service.orgCaller(banks[0], "kyc").call("GET", PATH);
};

const scenarios = [
  checkedBy(["west", "west", "west"], "A. B", "passed"),
  checkedBy(["north", "southern", "west"], "A".repeat(200), "failed"),
];

test("a host learns neither name nor result, nor how many banks have checked", () => {
  assert.alike(scenarios[0], scenarios[1], { observer: "host" });
});

test("the ledger tells nothing of a customer who is erased", () => {
  /** @type {import("concordat:test").Scenario[]} */
  const [first, second] = scenarios.map((check) => (service) => {
    check(service);
    assert.equal(service.orgCaller("west", "kyc").call("DELETE", PATH).status, 204);
  });
  assert.alike(first, second, { observer: "ledger" });
});
