// What one member must not learn, although it has the ledger and runs a node. `concordat app test`
// runs these.
import { assert, test } from "concordat:test";

/** @import {Caller, Scenario} from "concordat:test" */

// Requests have one length here, as a client can make them by blanks after the JSON.
/** @param {Caller} caller @param {string} path @param {object} value */
function post(caller, path, value) {
  const body = JSON.stringify(value).padEnd(400);
  return caller.call("POST", `/app${path}`, { body, headers: { "idempotency-key": "first" } });
}

/** @type {(amount: number, reference: string, status: number) => Scenario} */
const paid = (amount, reference, status) => (service) => {
  const [north, alice, bob] = [service.member("north"), service.user("alice"), service.user("bob")];
  for (const user of [alice, bob]) north.call("PUT", `/app/accounts/${user.id}/main`);
  post(north, `/accounts/${alice.id}/main/deposits`, { amount: 1_000_000 });
  const order = { id: "t1", to_user: bob.id, to_account: "main", amount, reference };
  assert.equal(post(alice, "/transfers/main", order).status, status);
  bob.call("GET", "/app/balance/main");
};

test("a host learns neither amount nor reference of a transfer", () => {
  assert.alike(paid(1, "", 201), paid(999_999, "r".repeat(140), 201), { observer: "host" });
});

test("the ledger does not tell that funds were short", () => {
  assert.alike(paid(1, "", 201), paid(1_000_001, "", 409), { observer: "ledger" });
});

test("a member learns no balance, not even by deposits", () => {
  /** @type {(balance: number) => Scenario} */
  const probed = (balance) => (service) => {
    paid(balance, "", 201)(service);
    const path = `/app/accounts/${service.user("bob").id}/main/deposits`;
    const rival = service.member("rival");
    for (const amount of [1, Number.MAX_SAFE_INTEGER - 500]) {
      rival.call("POST", path, { body: { amount } });
    }
    for (const list of ["accounts", "transfers"]) rival.call("GET", `/app/audit/${list}`);
  };
  assert.alike(probed(200), probed(800), { observer: { caller: "rival" } });
});
