// Banks make sure that no invoice is financed twice. None learns which other bank holds an invoice.
import { callers, createApp, refusal, t } from "./concordat/index.js";
import { refuseEarlierRows } from "./guard.js";
import { INVALID_NAME, mayBeSame, nameOf, parseInvoice, settled, stemOf } from "./names.js";

const app = createApp(), banks = callers({ users: true, organisations: true });
const holdings = app.table("holdings", {
  stem: t.text(320), spelling: t.text(128), bank: t.account,
  status: t.oneOf("reserved", "financed"),
}, { key: ["stem", "spelling"] });
const counts = app.table("counts", { bank: t.account, financed: t.int(0, 1e9) }, { key: ["bank"] });
const params = { seller: t.text(512), number: t.text(256) }, path = "/invoices/{seller}/{number}";
const period = t.object({ seconds: t.int(1, 7 * 24 * 3600) });

app.get(path, banks, { params, summary: "Ask whether an invoice is financed" }, (call) => {
  const { invoice, held, yours } = lookUp(call);
  return { invoice, status: held?.status ?? "not financed", yours, at: new Date(concordat.now()) };
});

app.post(`${path}/reserve`, banks, { params, body: period, example: { seconds: 3600 } }, (call) => {
  const { invoice, mine, held, yours } = lookUp(call);
  if (held) return refuse(invoice, held, yours);
  const until = new Date(concordat.now() + call.body.seconds * 1000);
  holdings.put({ ...mine, status: "reserved" });
  expire(until, { invoice });
  return { invoice, status: "reserved", until };
});

app.post(`${path}/finance`, banks, { params, summary: "Finance an invoice" }, (call) => {
  const { invoice, mine, held, yours } = lookUp(call);
  if (held && (!yours || held.status === "financed")) return refuse(invoice, held, yours);
  holdings.put({ ...mine, status: "financed" }); // A reservation in another spelling stays.
  const { bank } = mine;
  counts.put({ bank, financed: (counts.get({ bank })?.financed ?? 0) + 1 });
  return { invoice, status: "financed", at: new Date(concordat.now()) };
});

app.events("/events", banks);
const expire = app.job("expire", { invoice: t.text(384) }, ({ invoice }) => {
  refuseEarlierRows(); // The job then waits for an app that can end an earlier reservation.
  const rows = settled(holdings.list({ stem: stemOf(invoice) }));
  const row = rows.find((other) => nameOf(other) === invoice);
  if (row?.status !== "reserved") return;
  holdings.delete(row);
  concordat.events.emit(row.bank, { type: "expired", invoice });
});

app.recurring("cutoff", { cron: "0 16 * * *", time_zone: "Europe/Zurich" }, () => {
  refuseEarlierRows();
  for (const { bank, financed } of counts.list()) {
    if (financed > 0) concordat.events.emit(bank, { type: "statement", financed });
    counts.put({ bank, financed: 0 }); // A row that went and came back would show to a host.
  }
});

/** Finds the pledge that is most in a bank's way. @param {{caller: string, request: any}} call */
function lookUp({ caller: bank, request }) {
  refuseEarlierRows();
  const named = parseInvoice(request.params);
  if (!named) throw refusal(400, "InvalidInput", INVALID_NAME);
  const mine = { stem: stemOf(named.name), spelling: named.spelling, bank };
  const all = settled(holdings.list({ stem: mine.stem }))
    .filter((row) => mayBeSame(mine.spelling, row.spelling));
  const rival = all.find((pledge) => pledge.bank !== bank);
  const held = rival ?? all.find((pledge) => pledge.status === "financed") ?? all.at(0);
  return { invoice: named.name, mine, held, yours: held?.bank === bank || undefined };
}

/**
 * @param {string} invoice @param {ReturnType<typeof holdings.list>[number]} held
 * @param {true | undefined} yours
 */
function refuse(invoice, held, yours) {
  const { bank, status } = held, name = nameOf(held);
  if (!yours) concordat.events.emit(bank, { type: "duplicate", invoice: name });
  const message = `${invoice} is already ${status}${yours ? ", by your bank" : ""}.`;
  return refusal(409, "DuplicateInvoice", message, { yours }); // It is returned, so it commits.
}

export const { handle, manifest } = app;
