// Banks make sure that no invoice is financed twice. A bank is an organisation with its own
// certificate authority, or a single user. None learns which other bank holds an invoice.

/** @typedef {ccf.Request<ccf.OrgCaller | ccf.CertCaller>} BankRequest */
/**
 * A row of the private table "pledges", whose key is the invoice.
 * @typedef {object} Pledge
 * @property {string} bank its account, which outlasts its certificates
 * @property {"reserved" | "financed"} status
 * @property {string} [job] the id of the job that ends a reservation
 */

const MAX_RESERVATION_SECONDS = 7 * 24 * 3600;
const INVALID_INVOICE = "Name the seller's domain, and a number of up to 64 letters or digits.";

/** @param {BankRequest} request */
export function check(request) {
  const invoice = invoiceOf(request);
  if (!invoice) return failure(400, "InvalidInput", INVALID_INVOICE);
  const status = readPledge(invoice)?.status ?? "not financed";
  return { body: { invoice, status, at: isoTime(concordat.now()) } };
}

/** @param {BankRequest} request */
export function finance(request) {
  const invoice = invoiceOf(request);
  if (!invoice) return failure(400, "InvalidInput", INVALID_INVOICE);
  const bank = bankOf(request);
  const held = readPledge(invoice);
  if (held && (held.bank !== bank || held.status === "financed")) {
    return refuse(invoice, held, bank);
  }
  if (held?.job) concordat.jobs.cancel(held.job);
  writePledge(invoice, { bank, status: "financed" });
  countFinanced(bank);
  return { body: { invoice, status: "financed", at: isoTime(concordat.now()) } };
}

/** @param {BankRequest} request */
export function reserve(request) {
  const invoice = invoiceOf(request);
  if (!invoice) return failure(400, "InvalidInput", INVALID_INVOICE);
  const seconds = secondsOf(request);
  if (!seconds) return failure(400, "InvalidInput", 'Send {"seconds": N}, for at most a week.');
  const bank = bankOf(request);
  const held = readPledge(invoice);
  if (held) return refuse(invoice, held, bank);

  const until = concordat.now() + seconds * 1000;
  const job = concordat.schedule(until, "/expire", { invoice });
  writePledge(invoice, { bank, status: "reserved", job });
  return { body: { invoice, status: "reserved", until: isoTime(until) } };
}

/**
 * Ends a reservation, unless the bank has financed the invoice meanwhile.
 * @param {ccf.Request} request
 */
export function expire(request) {
  const { invoice } = request.body.json();
  const held = readPledge(invoice);
  if (held?.status === "reserved") {
    ccf.kv["pledges"].delete(ccf.strToBuf(invoice));
    concordat.events.emit(held.bank, { type: "expired", invoice });
  }
  return { statusCode: 204 };
}

/** Tells each bank how many invoices it has financed since the last cut-off, if any. */
export function cutOff() {
  const counts = ccf.kv["unreported"];
  counts.forEach((count, bank) => {
    const financed = ccf.bufToJsonCompatible(count);
    concordat.events.emit(ccf.bufToStr(bank), { type: "statement", financed });
  });
  counts.clear();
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
 * Refuses a second pledge, and warns the holder if another bank has asked for it.
 * @param {string} invoice @param {Pledge} held @param {string} bank
 */
function refuse(invoice, held, bank) {
  if (held.bank !== bank) {
    concordat.events.emit(held.bank, { type: "duplicate", invoice });
    ccf.rpc.setApplyWrites(true); // A 409 would discard the event.
  }
  return failure(409, "DuplicateInvoice", `${invoice} is already ${held.status}.`);
}

/** @param {string} bank */
function countFinanced(bank) {
  const [counts, key] = [ccf.kv["unreported"], ccf.strToBuf(bank)];
  const row = counts.get(key);
  counts.set(key, ccf.jsonCompatibleToBuf((row ? ccf.bufToJsonCompatible(row) : 0) + 1));
}

/** @param {string} invoice @returns {Pledge | undefined} */
function readPledge(invoice) {
  const row = ccf.kv["pledges"].get(ccf.strToBuf(invoice));
  return row && ccf.bufToJsonCompatible(row);
}

/** @param {string} invoice @param {Pledge} pledge */
function writePledge(invoice, pledge) {
  ccf.kv["pledges"].set(ccf.strToBuf(invoice), ccf.jsonCompatibleToBuf(pledge));
}

/**
 * Returns one name for all spellings of an invoice: "ACME.example/inv-42" is "acme.example/INV42".
 * @param {ccf.Request} request
 */
function invoiceOf({ params }) {
  try {
    const seller = new URL(`https://${params.seller}`).hostname.replace(/\.+$/, "");
    const number = decodeURIComponent(params.number).replace(/[-._/ ]/g, "");
    return seller && /^\w{1,64}$/.test(number) ? `${seller}/${number.toUpperCase()}` : undefined;
  } catch {
    return undefined;
  }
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
function failure(statusCode, code, message) {
  return { statusCode, body: { error: { code, message } } };
}
