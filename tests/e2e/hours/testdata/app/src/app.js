// The app has a fixed number of rows, and its events expire. So its state does not grow.
// The registers are public, so that the test can read them in the ledger.
// The run adds the sample js-apps/invoices, whose endpoint serves the events.
const REGISTERS = "public:registers";
const DELIVERY_DELAY_MS = 2000;
const KEEP_SECONDS = 600;

function get(kv, key) {
  const value = kv[REGISTERS].get(ccf.strToBuf(key));
  return value === undefined ? "" : ccf.bufToStr(value);
}

function set(table, key, value) {
  ccf.kv[table].set(ccf.strToBuf(key), ccf.strToBuf(value));
}

export function read({ params }) {
  return { body: { got: get(ccf.kv, params.key) } };
}

export function readPast({ params }) {
  return { body: { got: get(ccf.historicalState.kv, params.key) } };
}

export function list() {
  const rows = concordat.kv.range(REGISTERS, { prefix: ccf.strToBuf("shared-"), limit: 100 });
  return { body: { rows: Object.fromEntries(rows.map((row) => row.map((b) => ccf.bufToStr(b)))) } };
}

export function swap({ params, body }) {
  const got = get(ccf.kv, params.key);
  set(REGISTERS, params.key, body.text());
  set("documents", params.key, body.text().repeat(100));
  return { body: { got } };
}

export function order({ params, body, caller }) {
  const job = {
    user: params.user,
    account: caller.account,
    value: body.text(),
    due: concordat.now() + DELIVERY_DELAY_MS,
  };
  set(REGISTERS, `ordered-${job.user}`, job.value);
  concordat.schedule(job.due, "/deliver", job);
  return { body: {} };
}

export function deliver({ body }) {
  const { user, account, value, due } = body.json();
  set(REGISTERS, `delivered-${user}`, concordat.now() < due ? `${value}, too early` : value);
  concordat.events.emit(account, value, { keepSeconds: KEEP_SECONDS });
  return {};
}

export function countMinute({ body }) {
  set(REGISTERS, "minute", String(body.json().time / 60000));
  return {};
}

export function fill({ params }) {
  set("filler", params.key, "");
  return { body: {} };
}
