// The test deploys this app with each VERSION, which it puts before this line.
/* global VERSION */
import { anybody, callers, createApp, refusal, response, t } from "./concordat/index.js";

const app = createApp({ confidential: false });
const users = callers({ users: true });
const columns = { shop: t.text(100), id: t.int(-500, 500), code: t.text(8), open: t.boolean };
const toCents = { cents: (old) => old.euros * 100, euros: null };
const orders = app.table("orders", ...[
  [{ ...columns, euros: t.number(-9, 9) }, { indexes: { byAmount: ["shop", "euros"] } }],
  [{ ...columns, euros: t.number(-9, 9), note: t.text(20).optional },
    { indexes: { byOpen: ["open", "code"] } }],
  [{ ...columns, cents: t.number(-900, 900), note: t.text(30).optional },
    { indexes: { byAmount: ["shop", "cents"], byOpen: ["open", "code"] }, upgrades: [toCents] }],
  [{ ...columns, cents: t.number(-900, 900), note: t.text(30).optional }, {
    indexes: { byAmount: ["shop", "cents"] }, unique: { byCode: ["code"] },
    upgrades: [toCents, { cents: (old) => -old.cents }],
  }],
][VERSION].map((part, i) => (i ? { key: ["shop", "id"], ...part } : part)));

app.post("/orders", users, ({ request }) => request.body.json().map(([index, method, ...args]) => {
  try {
    return (index ? orders[index] : orders)[method](...args) ?? null;
  } catch (thrown) {
    return thrown.statusCode ?? String(thrown);
  }
}));

const marks = app.table("marks", { name: t.text(20) }, { key: ["name"] });
app.post("/marks/{name}", users, { params: { name: t.text(20) } }, async ({ params }) => {
  await null;
  marks.put(params);
  if (params.name === "thrown") throw refusal(409, "No");
  if (params.name === "success") throw response(200);
  if (params.name === "error") throw new Error("no");
  if (params.name === "header") return response(201, {}, { location: "a\nb" });
  if (params.name === "body") return refusal(409, "No", "", { n: 1n });
  return params.name === "returned" ? refusal(409, "No") : response(201, "made");
});
app.get("/marks", anybody, () => marks.list().map((mark) => mark.name));

const line = t.object({ price: t.int(1, 9), tags: t.list(t.oneOf("a"), 2).optional });
app.put("/input/{n}", users, {
  params: { n: t.int(0, 9) }, query: { all: t.boolean.optional },
  body: t.object({ text: t.text(4), lines: t.list(line, 2) }),
}, ({ params, query }) => [params.n, query.all]);
app.get("/leak", users, { returns: t.object({}) }, () => ({ secret: 1 }));

app.get("/whoami", callers({
  users: { role: "clerk" }, organisations: ["north"],
  token: { issuer: "https://issuer.example", audience: "shop" },
}), ({ caller }) => caller);

const id = t.text(36);
const people = app.table("people", { id, city: t.text(20), name: t.erasable(t.text(40)) }, {
  key: ["id"], subject: "id", indexes: { byCity: ["city"] },
  upgrades: VERSION > 0 ? [{ city: (old) => old.name ?? old.city, name: (old) => old.name }] : [],
});
app.put("/people/{id}", users, { params: { id } }, ({ params, request }) =>
  people.put({ ...people.get(params), ...params, ...request.body.json() }));
app.get("/people", users, () => people.byCity.list({ city: "Bern" }));
app.delete("/people/{id}", users, { params: { id } }, ({ params }) =>
  concordat.erasure.erase(params.id));

const remind = app.event({ text: t.text(30) });
const later = app.job("later", { to: t.account, text: t.text(30) }, ({ to, text }) => {
  if (text === "fail") throw new RangeError(text);
  remind(to, { text });
});
app.post("/remind", users, { body: t.text(30) }, ({ caller, body }) =>
  void later(concordat.now() + 1000, { to: caller, text: body }));
app.get("/jobs", users, () => concordat.jobs.list({ prefix: "/later" }).map((job) => job.reason));
app.events("/events", users);

export const { handle, manifest } = app;
