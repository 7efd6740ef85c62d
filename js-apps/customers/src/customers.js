// Banks share their checks of customers. All that describes a customer is sealed for that customer,
// so that one call erases it. Only a random id is ever written unsealed.

/** @typedef {ccf.Request<ccf.OrgCaller | ccf.CertCaller>} BankRequest */
/**
 * A row of the table "checks" has one of these for each bank.
 * @typedef {object} Check
 * @property {string} bank its account
 * @property {string} name of the customer
 * @property {"passed" | "failed"} result
 * @property {string} at
 */

const checks = concordat.erasure.table("checks");
// A row has the job that erases a blocked customer.
const blocks = concordat.erasure.table("blocks");

const RANDOM_UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;
const MAX_NAME_LENGTH = 200;
// The length of a row outlasts its erasure. Ten banks' checks fit into this, with the longest name.
const ROW_BYTES = 4096;
// For this long a bank can take a block back.
const BLOCK_MILLIS = 14 * 24 * 3600 * 1000;

export const check = forCustomer((id, request) => {
  const input = parseCheck(request);
  if (!input) {
    return failure(400, "InvalidInput", 'Send a name, and the result "passed" or "failed".');
  }
  // A request that was delayed must not bring an erased customer back.
  if (isErased(id) || blocks.has(id)) return explainAbsence(id);
  const bank = bankOf(request);
  const all = decodeChecks(checks.get(id)).filter((other) => other.bank !== bank);
  all.push({ bank, ...input, at: new Date(concordat.now()).toISOString() });
  checks.set(id, concordat.paddedJson(all, ROW_BYTES));
  return { body: { checks: all } };
});

export const read = forCustomer((id) => respondWithChecks(id, checks.get(id)));

export const readPast = forCustomer((id) => {
  const past = /** @type {ccf.HistoricalState} */ (ccf.historicalState);
  return respondWithChecks(id, concordat.erasure.table(past.kv["checks"]).get(id));
});

export const block = forCustomer((id, request) => {
  const refusal = refuseOtherBanks(id, request);
  if (refusal || blocks.has(id)) return refusal ?? { statusCode: 204 };
  const job = concordat.schedule(concordat.now() + BLOCK_MILLIS, "/erase-blocked", { id });
  blocks.set(id, ccf.strToBuf(job));
  tellBanks(id, "blocked");
  return { statusCode: 204 };
});

export const unblock = forCustomer((id, request) => {
  const refusal = refuseOtherBanks(id, request);
  const job = blocks.get(id);
  if (refusal || !job) return refusal ?? { statusCode: 204 };
  concordat.jobs.cancel(ccf.bufToStr(job));
  blocks.delete(id);
  tellBanks(id, "unblocked");
  return { statusCode: 204 };
});

/** @param {ccf.Request} request */
export function eraseBlocked(request) {
  return eraseNow(request.body.json().id);
}

export const erase = forCustomer((id, request) => {
  if (isErased(id)) return { statusCode: 204 }; // so a repeat needs no idempotency key
  return refuseOtherBanks(id, request) ?? eraseNow(id);
});

export const erasureStatus = forCustomer((id) => ({ body: concordat.erasure.status(id) }));

/** Every bank may read its own events. */
export function admitReader() {
  return {};
}

/**
 * Makes the handler of a path with a customer's id. That id stays in the ledger, so it must say
 * nothing about the customer.
 * @param {(id: string, request: BankRequest) => object} handle
 */
function forCustomer(handle) {
  return (/** @type {BankRequest} */ request) =>
    RANDOM_UUID.test(request.params.id)
      ? handle(request.params.id, request)
      : failure(400, "InvalidInput", "A customer's id is a random UUID in lower case.");
}

/** @param {string} id */
function eraseNow(id) {
  tellBanks(id, "erased");
  concordat.erasure.erase(id);
  for (const table of [checks, blocks]) table.delete(id); // This only frees the space.
  return { statusCode: 204 };
}

/**
 * @param {string} id
 * @param {"blocked" | "unblocked" | "erased"} type
 */
function tellBanks(id, type) {
  for (const bank of banksOf(id)) concordat.events.emit(bank, { type, customer: id });
}

/**
 * Returns a response unless the caller's bank has checked the customer.
 * @param {string} id
 * @param {BankRequest} request
 */
function refuseOtherBanks(id, request) {
  const banks = banksOf(id);
  if (banks.length === 0) return explainAbsence(id);
  if (banks.includes(bankOf(request))) return undefined;
  return failure(403, "AuthorizationFailed", "Your bank has not checked this customer.");
}

/** @param {string} id */
function banksOf(id) {
  return decodeChecks(checks.get(id)).map(({ bank }) => bank);
}

/** @param {BankRequest} request */
function bankOf({ caller }) {
  return caller.policy === "org_cert" ? `org:${caller.organisation}` : caller.account;
}

/**
 * @param {BankRequest} request
 * @returns {Pick<Check, "name" | "result"> | undefined}
 */
function parseCheck(request) {
  try {
    const { name, result } = request.body.json();
    const isName = typeof name === "string" && name !== "" && name.length <= MAX_NAME_LENGTH;
    return isName && ["passed", "failed"].includes(result) ? { name, result } : undefined;
  } catch {
    return undefined;
  }
}

/**
 * @param {ArrayBuffer | undefined} row
 * @returns {Check[]}
 */
function decodeChecks(row) {
  return row ? ccf.bufToJsonCompatible(row) : [];
}

/**
 * @param {string} id
 * @param {ArrayBuffer | undefined} row
 */
function respondWithChecks(id, row) {
  return row && !blocks.has(id) ? { body: { checks: decodeChecks(row) } } : explainAbsence(id);
}

/** @param {string} id */
function isErased(id) {
  return concordat.erasure.status(id).state !== "none";
}

/** @param {string} id */
function explainAbsence(id) {
  if (blocks.has(id)) return failure(403, "CustomerBlocked", "This customer is blocked.");
  return isErased(id)
    ? failure(410, "CustomerErased", "This customer was erased.")
    : failure(404, "ResourceNotFound", "There is no check of this customer.");
}

/**
 * @param {number} statusCode
 * @param {string} code
 * @param {string} message
 */
function failure(statusCode, code, message) {
  return { statusCode, body: { error: { code, message } } };
}
