// What a rival bank must not learn, although it has the ledger and runs a node.
import { assert, test } from "concordat:test";

/** @import {Caller, Scenario} from "concordat:test" */

const DAY = 24 * 3_600_000;

// Requests have one length here, as a client can make them by blanks after the JSON.
/** @param {Caller} bank @param {string} path @param {object} value */
function put(bank, path, value) {
  const body = JSON.stringify(value).padEnd(100);
  return bank.call("PUT", `/app${path}`, { body, headers: { "idempotency-key": path } });
}

/** @type {(debt: number, late: number, amount: number, reason: RegExp) => Scenario} */
const decided = (debt, late_payments, amount, reason) => (service) => {
  const north = service.user("north");
  put(north, "/debts/carol", { debt, late_payments });
  const loan = put(north, "/loans/1", { customer: "carol", amount, income: 50_000 });
  assert.match(loan.json().reason, reason);
  north.call("GET", "/app/loans/1");
};

test("a host learns neither a decision nor its reason", () => {
  for (const declined of [
    decided(100, 0, 900_000, /amount/),
    decided(9_000_000, 0, 1000, /debts/),
    decided(100, 9, 1000, /late/),
  ]) {
    assert.alike(decided(100, 0, 1000, /low/), declined, { observer: "host" });
  }
});

test("a bank's own report does not tell it whether others have lent", () => {
  /** @type {(customer: string) => Scenario} */
  const lentTo = (customer) => (service) => {
    put(service.user("north"), `/debts/${customer}`, { debt: 900, late_payments: 0 });
    put(service.user("rival"), "/debts/carol", { debt: 0, late_payments: 0 });
  };
  assert.alike(lentTo("carol"), lentTo("david"), { observer: { caller: "rival" } });
});

test("no series of questions tells two debts of one band apart", () => {
  /** @type {(debt: number) => Scenario} */
  const owes = (debt) => (service) => {
    const rival = service.user("rival");
    put(service.user("north"), "/debts/carol", { debt, late_payments: 0 });
    for (let [low, high, n] = [1, 2 ** 17, 0]; high - low > 1; n++) {
      const income = (low + high) >> 1;
      const loan = put(rival, `/loans/${n}`, { customer: "carol", amount: 1, income });
      [low, high] = loan.json().decision === "granted" ? [low, income] : [income, high];
      service.advanceTime(DAY);
    }
  };
  assert.alike(owes(20_001), owes(80_000), { observer: { caller: "rival" } });
});

test("a bank asks about a customer ten times a day", (service) => {
  /** @param {number} n */
  const ask = (n) =>
    put(service.user("rival"), `/loans/${n}`, { customer: "carol", amount: 1, income: 1 }).status;
  for (let n = 0; n < 10; n++) assert.equal(ask(n), 200);
  assert.equal(ask(10), 429);
  service.advanceTime(DAY);
  assert.equal(ask(10), 200);
});
