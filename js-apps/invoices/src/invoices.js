// Banks make sure that no invoice is financed twice. A bank is an organisation with its own
// certificate authority, or a single user. None learns which other bank holds an invoice.
import { parseInvoice } from "./names.js";
import { ROW_BYTES, deletePledge, findPledges, readPledge, writePledge } from "./pledges.js";

/** @typedef {ccf.Request<ccf.OrgCaller | ccf.CertCaller>} BankRequest */
/** @typedef {import("./pledges.js").NamedPledge} NamedPledge */
/** @typedef {import("./names.js").Invoice} Invoice */

const MAX_RESERVATION_SECONDS = 7 * 24 * 3600;
const INVALID_INVOICE = "Name the seller's domain, and a number of up to 64 letters or digits.";

export const check = forInvoice(({ name: invoice }, held, bank) => {
  const status = held?.status ?? "not financed";
  const yours = held?.bank === bank || undefined;
  return { body: { invoice, status, yours, at: isoTime(concordat.now()) } };
});

export const finance = forInvoice(({ name: invoice, spelling }, held, bank) => {
  if (held && (held.bank !== bank || held.status === "financed")) {
    return refuse(invoice, held, bank);
  }
  if (held?.job) concordat.jobs.cancel(held.job);
  writePledge(held?.name ?? invoice, spelling, { bank, status: "financed" });
  addFinanced(bank, 1);
  return { body: { invoice, status: "financed", at: isoTime(concordat.now()) } };
});

export const reserve = forInvoice(({ name: invoice, spelling }, held, bank, request) => {
  const seconds = secondsOf(request);
  if (!seconds) return failure(400, "InvalidInput", 'Send {"seconds": N}, for at most a week.');
  if (held) return refuse(invoice, held, bank);

  const until = concordat.now() + seconds * 1000;
  const job = concordat.schedule(until, "/expire", { invoice });
  writePledge(invoice, spelling, { bank, status: "reserved", job });
  return { body: { invoice, status: "reserved", until: isoTime(until) } };
});

/**
 * Ends a reservation, unless the bank has financed the invoice meanwhile.
 * @param {ccf.Request} request
 */
export function expire(request) {
  const { invoice } = request.body.json();
  const held = readPledge(invoice);
  if (held?.status === "reserved") {
    deletePledge(invoice);
    concordat.events.emit(held.bank, { type: "expired", invoice });
  }
  return { statusCode: 204 };
}

/** Tells each bank how many invoices it has financed since the last cut-off, if any. */
export function cutOff() {
  const former = ccf.kv["unreported"]; // The first version of this app counted there.
  former.forEach((count, bank) => addFinanced(ccf.bufToStr(bank), ccf.bufToJsonCompatible(count)));
  former.clear();
  ccf.kv["statements"].forEach((row) => {
    const { bank, financed } = ccf.bufToJsonCompatible(row);
    if (financed > 0) concordat.events.emit(bank, { type: "statement", financed });
    addFinanced(bank, -financed); // A row that went and came back would show to a host.
  });
  return { statusCode: 204 };
}

/** Every bank may read events. The node gives each only its own. */
export function admitReader() {
  return {};
}

/**
 * Returns the bank's account. All servers and clerks of an organisation act for it.
 * @param {BankRequest} request
 */
function bankOf({ caller }) {
  return caller.policy === "org_cert" ? `org:${caller.organisation}` : caller.account;
}

/**
 * Makes the handler of a path that names an invoice. Where several pledges may be of that invoice,
 * the handler gets the one that is most in the bank's way.
 * @param {(invoice: Invoice, held: NamedPledge | undefined, bank: string, request: BankRequest)
 *   => object} handle
 */
function forInvoice(handle) {
  return (/** @type {BankRequest} */ request) => {
    const [invoice, bank] = [parseInvoice(request.params), bankOf(request)];
    const all = invoice ? findPledges(invoice) : [];
    const held =
      all.find((p) => p.bank !== bank) ?? all.find((p) => p.status === "financed") ?? all.at(0);
    return invoice && (invoice.hasDomain || held)
      ? handle(invoice, held, bank, request)
      : failure(400, "InvalidInput", INVALID_INVOICE);
  };
}

/**
 * Refuses a second pledge, and warns the holder if another bank has asked for it.
 * @param {string} invoice @param {NamedPledge} held @param {string} bank
 */
function refuse(invoice, held, bank) {
  const [code, taken] = ["DuplicateInvoice", `${invoice} is already ${held.status}`];
  if (held.bank === bank) return failure(409, code, `${taken}, by your bank.`, { yours: true });
  concordat.events.emit(held.bank, { type: "duplicate", invoice: held.name });
  ccf.rpc.setApplyWrites(true); // A 409 would discard the event.
  return failure(409, code, `${taken}.`);
}

/** The key is a digest, so that its length names no bank. @param {string} bank @param {number} n */
function addFinanced(bank, n) {
  const [counts, key] = [ccf.kv["statements"], ccf.crypto.digest("SHA-256", ccf.strToBuf(bank))];
  const row = counts.get(key);
  const financed = (row ? ccf.bufToJsonCompatible(row).financed : 0) + n;
  counts.set(key, concordat.paddedJson({ bank, financed }, ROW_BYTES));
}

/** @param {ccf.Request} request @returns {number | undefined} */
function secondsOf(request) {
  try {
    const { seconds } = request.body.json();
    const valid = Number.isInteger(seconds) && seconds > 0 && seconds <= MAX_RESERVATION_SECONDS;
    return valid ? seconds : undefined;
  } catch {
    return undefined;
  }
}

/** @param {number} milliseconds */
function isoTime(milliseconds) {
  return new Date(milliseconds).toISOString();
}

/** @param {number} statusCode @param {string} code @param {string} message */
function failure(statusCode, code, message, more = {}) {
  return { statusCode, body: { error: { code, message, ...more } } };
}
