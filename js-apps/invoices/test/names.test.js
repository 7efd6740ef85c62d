import { assert, test } from "concordat:test";

/** @param {import("concordat:test").Caller} bank @param {string} seller @param {string} number */
function finance(bank, seller, number) {
  return bank.call("POST", `/app/invoices/${seller}/${encodeURIComponent(number)}/finance`).status;
}

/** @param {string} title @param {number} status of the second bank @param {string[][]} pairs */
function testPairs(title, status, pairs) {
  test(title, (service) => {
    const [north, south] = [service.user("north"), service.user("south")];
    [...pairs, ...pairs.map(([a, b]) => [b, a])].forEach(([first, second], n) => {
      assert.equal(finance(north, `s${n}.example`, first), 200);
      assert.equal(finance(south, `s${n}.example`, second), status, `${first} and ${second}`);
    });
  });
}

testPairs("usual spellings of a number are one invoice", 409, [
  ["0042", "42"],
  ["0", "000"],
  ["INV-0042", "inv42"],
  [" 42-a.", "42A"],
  ["2027/01/011", "2027 - 1 - 11"],
  ["2027-42", "20270042"],
  ["2027-11-01", "202711-1"],
  ["1.000", "1000"],
  ["0000 1234", "00001234"],
  ["00-042", "00042"],
  ["001-01", "00101"],
]);

testPairs("distinct numbers are two invoices", 200, [
  ["2027-11-1", "2027-1-11"],
  ["12-345", "123-45"],
  ["1-11", "111"],
  ["42", "420"],
  ["1002", "1020"],
  ["2027-1", "2027-10"],
  ["A0", "A"],
]);

test("a reservation that is financed in another spelling is taken in both", (service) => {
  const [north, south] = [service.user("north"), service.user("south")];
  north.call("POST", "/app/invoices/acme.example/2027-1-11/reserve", { body: { seconds: 60 } });
  assert.equal(finance(north, "acme.example", "2027111"), 200);
  for (const n of ["2027-1-11", "2027-11-1"]) assert.equal(finance(south, "acme.example", n), 409);
});

test("financing a reservation frees no spelling that the reservation had taken", (service) => {
  const [north, south] = [service.user("north"), service.user("south")];
  [
    ["2027-0042", "202742", "20270042"],
    ["2027111", "2027-1-11", "2027-11-1"],
    ["0012", "1-2", "12"],
  ].forEach(([reserved, financed, third], n) => {
    const [seller, body] = [`s${n}.example`, { seconds: 60 }];
    north.call("POST", `/app/invoices/${seller}/${reserved}/reserve`, { body });
    assert.equal(finance(north, seller, financed), 200);
    for (const wait of [0, 60_000]) {
      service.advanceTime(wait);
      assert.equal(finance(south, seller, third), 409, `${reserved}, ${financed}, ${third}`);
      assert.equal(finance(north, seller, third), 409, third);
    }
  });
  assert.ok(north.events().every(({ type }) => type === "duplicate"));
});

test("a seller has one name, which is a domain", (service) => {
  const [north, south] = [service.user("north"), service.user("south")];
  assert.equal(finance(north, "b%C3%BCcher.example", "1"), 200);
  for (const seller of ["WWW.xn--bcher-kva.example.", "B%C3%9CCHER.example:443"]) {
    assert.equal(finance(south, seller, "1"), 409, seller);
  }
  for (const seller of ["123456789", "7.91.205.21", "acme", "acme..example", "[::1]"]) {
    assert.equal(finance(south, seller, "1"), 400, seller);
  }
});

test("only its holder is told whose an invoice is", (service) => {
  const path = "/app/invoices/acme.example/42";
  service.orgCaller("north", "pay1").call("POST", `${path}/finance`);
  for (const bank of ["north", "south"]) {
    const [server, yours] = [service.orgCaller(bank, "pay2"), bank === "north" || undefined];
    assert.equal(server.call("GET", path).json().yours, yours);
    assert.equal(server.call("POST", `${path}/finance`).json().error.yours, yours);
  }
});
