// The app cannot read what the samples before 0.7.0 have stored, so it must not run over that.
import { assert, test } from "concordat:test";

const PATH = "/app/invoices/acme.example";
const body = { seconds: 60 };

for (const table of ["pledges", "unreported", "statements"]) {
  test(`a row of the earlier table ${table} stops all requests and jobs`, (service) => {
    const bank = service.user("north");
    assert.equal(bank.call("POST", `${PATH}/1/reserve`, { body }).status, 200);
    service.table(table).set("any key", {});
    assert.equal(bank.call("GET", `${PATH}/2`).json().error.code, "EarlierRows");
    for (const path of ["1/finance", "2/finance", "2/reserve"]) {
      assert.equal(bank.call("POST", `${PATH}/${path}`, { body }).json().error.code, "EarlierRows");
    }
    const runs = service.advanceTime(24 * 3_600_000);
    assert.deepEqual([...new Set(runs.map(({ path }) => path))], ["/expire", "/cutoff"]);
    assert.ok(runs.every(({ done }) => !done));
  });
}

/** @param {string} bank @param {string} number @returns {import("concordat:test").Scenario} */
const pledgedEarlier = (bank, number) => (service) => {
  service.table("pledges").set(`acme.example/${number}`, { bank, status: "financed" });
  const rival = service.user("rival");
  service.expectNoHandler(); // Each response is a 500.
  assert.equal(rival.call("GET", `${PATH}/42`).status, 500);
  assert.equal(rival.call("POST", `${PATH}/42/finance`).status, 500);
};

test("the refusal does not tell which invoice was pledged, or by whom", () => {
  assert.alike(pledgedEarlier("org:north", "42"), pledgedEarlier("org:south", "43"), {
    observer: { caller: "rival" },
  });
});
