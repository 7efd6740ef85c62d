import { assert, test } from "concordat:test";

test("returning commits, and throwing rolls back", (service) => {
  const user = service.user("a");
  const statuses = ["returned", "thrown", "success", "error", "header", "body", "plain"]
    .map((name) => user.call("POST", `/app/marks/${name}`).status);
  assert.deepEqual(statuses, [409, 409, 500, 500, 500, 500, 201]);
  assert.deepEqual(service.anonymous.call("GET", "/app/marks").json(), ["plain", "returned"]);
  assert.equal(user.call("POST", "/app/marks/a%20b").json(), "made");
  assert.equal(user.call("GET", "/app/leak").status, 500);
});

test("bad input gets 400 with the path of its field", (service) => {
  const user = service.user("a");
  const good = { text: "abcd", lines: [{ price: 1 }] };
  assert.deepEqual(user.call("PUT", "/app/input/3?all=true", { body: good }).json(), [3, true]);
  for (const [field, path, body] of [
    ...["10", "03", "1.5", "%ff", "x"].map((n) => ["params.n", n, good]),
    ["query.all", "1?all=1", good], ["query.all", "1?all=true&all=true", good],
    ["query.other", "1?other=1", good], ["query.__proto__", "1?__proto__=1", good],
    ...["", "{", "null", "[]", "[".repeat(100_000)].map((text) => ["body", "1", text]),
    ["body.__proto__", "1", '{"__proto__": {}}'], ["body.more", "1", { ...good, more: 1 }],
    ...["abcde", "ééé", '"""', 1, null, undefined]
      .map((text) => ["body.text", "1", { ...good, text }]),
    ["body.lines", "1", { ...good, lines: [{}, {}, {}] }],
    ["body.lines[1].price", "1", { ...good, lines: [{ price: 1 }, { price: "1" }] }],
    ["body.lines[0].tags[0]", "1", { ...good, lines: [{ price: 1, tags: ["b"] }] }],
  ]) {
    const refused = user.call("PUT", `/app/input/${path}`, { body });
    assert.deepEqual([refused.status, refused.json().error.field], [400, field]);
  }
});

test("only the declared callers are admitted", (service) => {
  const ask = (caller) => caller.call("GET", "/app/whoami");
  const clerk = service.user("a", { role: "clerk" });
  assert.equal(ask(clerk).json(), clerk.account);
  assert.equal(ask(service.orgCaller("north", "x")).json(), "org:north");
  assert.equal(ask(service.token({ sub: "s", aud: ["x", "shop"] })).status, 200);
  for (const caller of [
    service.user("b"), service.user("c", { role: "guest" }), service.orgCaller("south", "x"),
    service.token({ sub: "s", aud: "shopping" }), service.token({ sub: "s" }),
    service.token({ aud: "shop" }),
    service.token({ sub: "s", aud: "shop", iss: "https://x.example" }),
  ]) assert.equal(ask(caller).status, 403);
  assert.equal(clerk.call("POST", "/app/concordat/indexes").status, 401);
  assert.equal(clerk.call("POST", "/app/later").status, 401);
});

test("a wrong call of a table throws, and never lists more", (service) => {
  const results = service.user("a").call("POST", "/app/orders", {
    body: [
      ["", "list", { id: 1 }], ["", "list", { shop: null }], ["", "list", {}, { limt: 1 }],
      ["", "list", {}, { from: "a" }], ["", "get", { shop: "a" }], ["", "put", { shop: "a" }],
    ],
  }).json();
  for (const result of results) assert.match(result, /^TypeError/);
});

test("an erased column reads as absent, also after a later write", (service) => {
  const user = service.user("a");
  user.call("PUT", "/app/people/1", { body: { city: "Bern", name: "A. Customer" } });
  service.deploy("test/v1"); // Its upgrade must not see the name when it makes the city.
  assert.equal(user.call("GET", "/app/people").json()[0].name, "A. Customer");
  assert.equal(user.call("DELETE", "/app/people/1").json(), true);
  user.call("PUT", "/app/people/1", { body: { city: "Bern" } });
  assert.deepEqual(user.call("GET", "/app/people").json(), [{ id: "1", city: "Bern" }]);
  assert.equal(user.call("DELETE", "/app/people/1").json(), false);
});

test("jobs and events have one length, and a failed job has its reason", (service) => {
  const user = service.user("a");
  for (const body of ['"a"', '"a longer \\" text"', '"fail"']) {
    user.call("POST", "/app/remind", { body });
  }
  service.advanceTime(1000);
  const [short, long] = user.events().map((event) => JSON.stringify(event).length);
  assert.equal(short, long);
  const [reason] = user.call("GET", "/app/jobs").json();
  assert.deepEqual([reason.status, reason.class, reason.module], [500, "RangeError", "/main.js"]);
  assert.ok(reason.line > 0);
});

test("a large table's index fills by itself, or at a member's call", (service) => {
  service.deploy("test/v1");
  service.deploy("."); // Nothing is stored yet.
  const send = (body) => service.user("a").call("POST", "/app/orders", { body }).json();
  send(Array.from({ length: 450 }, (_, id) =>
    ["", "put", { shop: "a", id, code: "c", open: id < 3, euros: 1 }]));
  service.deploy("test/v1");
  const fill = () => service.member("m").call("POST", "/app/concordat/indexes").json();
  assert.deepEqual(fill(), { done: false });
  service.advanceTime(0);
  assert.deepEqual(fill(), { done: true });
  assert.equal(send([["byOpen", "list", { open: true }]])[0].length, 3);
  assert.throws(() => service.deploy("."), /orders.note is gone/);

  service.deploy("test/v3");
  const put = ["", "put", { shop: "b", id: 1, code: "new", open: true, cents: 1 }];
  assert.deepEqual(service.advanceTime(3_600_000), []);
  assert.deepEqual(send([put]), [null]);
  assert.equal(send([["byAmount", "list", { shop: "a" }, { from: -1e9, to: 1e9 }]])[0].length, 450);
});

// These bytes are the stored format of version 1, which every later library must read.
test("the stored format", (service) => {
  const row = { shop: "a", id: -1, code: "c", open: true, euros: 2 };
  const user = service.user("a");
  const get = () => user.call("POST", "/app/orders", { body: [["", "get", row]] }).json()[0];
  user.call("POST", "/app/orders", { body: [["", "put", row]] });
  const shop = "ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb";
  const key = Uint8Array.fromHex(`${shop}400fffffffffffff01`);
  const stored = ccf.bufToStr(service.table("orders").get(key));
  assert.match(stored,
    /^\{"shop":"a","id":-1,"code":"c","open":true,"euros":2,"\$version":"0-\w{12}"\} +$/);
  assert.equal(stored.length, 219);
  const entry = Uint8Array.fromHex(`${shop}c00000000000000001${key.toHex()}`);
  assert.equal(service.table("orders$byAmount").get(entry).byteLength, 0);
  assert.deepEqual(JSON.parse(ccf.bufToStr(service.table("$tables").get("orders"))), {
    key: "shop:digest:0,id:number:0", indexes: { byAmount: "shop:digest:0,euros:number:0" },
    tasks: [],
  });

  // What gets past the tools is refused when it is read.
  for (const [wrong, why] of [
    [{ ...row, $version: "1-0" }, /newer version/], [row, /other code/],
    [{ ...row, euros: "2", $version: "0-0" }, /orders.euros must be a number/],
  ]) {
    service.table("orders").set(key, wrong);
    assert.match(get(), why);
  }
  service.table("$tables").set("orders", { key: "id:number:0", indexes: {}, tasks: [] });
  assert.match(get(), /another key/);
  service.table("marks").set("raw", "row");
  assert.equal(user.call("GET", "/app/marks").status, 500);
});
