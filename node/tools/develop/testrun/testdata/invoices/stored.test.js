// Today's invoice sample, which is in "next", meets what the sample of each release has stored.
import { assert, test } from "concordat:test";

/** @import {Caller, Service} from "concordat:test" */

const [PATH, DAY] = ["/app/invoices/acme.example", 86_400_000];
const body = { seconds: 60 };

/** @param {Caller} bank @param {string} number @param {string} how */
const take = (bank, number, how = "finance") =>
  bank.call("POST", `${PATH}/${number}/${how}`, { body }).status;

/** @param {Service} service @param {string} version */
function begin(service, version) {
  service.deploy(version);
  return [service.user("a"), service.user("b")];
}

/** Deploys today's sample, which must refuse all. @param {Service} service @param {Caller} bank */
function expectRefusals(service, bank) {
  service.deploy("next");
  for (const number of ["42", "43"]) {
    const { error } = bank.call("GET", `${PATH}/${number}`).json();
    assert.equal(error.code, "EarlierRows");
    assert.match(error.message, /deploy the invoice sample of Concordat 0\.7\.0/);
    assert.deepEqual([take(bank, number), take(bank, number, "reserve")], [500, 500]);
  }
}

for (const version of ["0.4.0", "0.5.0", "0.6.0"]) {
  test(`0.7.0's sample finds all of ${version}'s after the refusal`, (service) => {
    const [a, b] = begin(service, version);
    assert.deepEqual([take(a, "0042"), take(a, "7", "reserve")], [200, 200]);
    expectRefusals(service, b);
    const runs = service.advanceTime(DAY);
    assert.deepEqual([...new Set(runs.map(({ path }) => path))].sort(), ["/cutoff", "/expire"]);
    assert.ok(runs.every(({ done }) => !done));
    assert.deepEqual(a.events(), []);

    service.deploy("0.7.0");
    const statements = version === "0.4.0" ? [] : [{ type: "statement", financed: 1 }];
    assert.deepEqual(a.events().filter(({ type }) => type === "statement"), statements);
    assert.deepEqual(["42", "7", "43"].map((number) => take(b, number)), [409, 200, 200]);
  });

  test(`0.7.0's sample has not carried over what ${version}'s financed`, (service) => {
    const [a, b] = begin(service, version);
    assert.equal(take(a, "42"), 200);
    service.deploy("0.7.0");
    assert.equal(take(a, "50"), 200);
    service.advanceTime(DAY); // takes the counts over
    expectRefusals(service, b);
    service.deploy("0.7.0");
    assert.deepEqual(["42", "50"].map((number) => take(b, number)), [409, 409]);
  });

  // Its new row does not block all the spellings that the earlier row does.
  test(`0.7.0's sample has financed a reservation of ${version}'s`, (service) => {
    const [a, b] = begin(service, version);
    assert.equal(take(a, "1-7", "reserve"), 200);
    service.deploy("0.7.0");
    assert.equal(take(a, "1-7"), 200);
    service.advanceTime(DAY);
    expectRefusals(service, b);
  });

  test(`all reservations of ${version}'s sample have ended under 0.7.0's`, (service) => {
    const [a, b] = begin(service, version);
    assert.equal(take(a, "42", "reserve"), 200);
    expectRefusals(service, b);
    service.deploy("0.7.0");
    assert.equal(take(a, "50"), 200);
    service.advanceTime(DAY);
    service.deploy("next");
    assert.deepEqual(["42", "50"].map((number) => take(b, number)), [200, 409]);
  });
}

test("the rows, counts and jobs of 0.7.0's sample go on", (service) => {
  const [a, b] = begin(service, "0.7.0");
  assert.equal(take(a, "2027-0001"), 200);
  for (const number of ["1-07", "008"]) assert.equal(take(a, number, "reserve"), 200);
  service.deploy("next");
  assert.deepEqual([take(b, "8"), take(a, "1-7"), take(a, "2027-1")], [409, 200, 409]);
  service.advanceTime(DAY);
  assert.deepEqual(a.events().slice(1), [
    { type: "expired", invoice: "acme.example/8" }, { type: "statement", financed: 2 }]);
  assert.deepEqual(["20270001", "1-07", "8"].map((number) => take(b, number)), [409, 409, 200]);
});

test("a refused request can be repeated with its key under 0.7.0's sample", (service) => {
  const [a, b] = begin(service, "0.6.0");
  const headers = { "idempotency-key": "order-1" };
  assert.equal(take(a, "42"), 200);
  service.deploy("next");
  assert.equal(b.call("POST", `${PATH}/43/finance`, { headers }).status, 500);
  service.deploy("0.7.0");
  assert.equal(b.call("POST", `${PATH}/43/finance`, { headers }).status, 200);
});
