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

const RANDOM_UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;
const MAX_NAME_LENGTH = 200;
// The length of a row outlasts its erasure. Ten banks' checks fit into this, with the longest name.
const ROW_BYTES = 4096;

export const check = forCustomer((id, request) => {
  const input = parseCheck(request);
  if (!input) {
    return failure(400, "InvalidInput", 'Send a name, and the result "passed" or "failed".');
  }
  // A request that was delayed must not bring an erased customer back.
  if (isErased(id)) return explainAbsence(id);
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

export const erase = forCustomer((id, request) => {
  if (isErased(id)) return { statusCode: 204 }; // so a repeat needs no idempotency key
  const banks = decodeChecks(checks.get(id)).map(({ bank }) => bank);
  if (banks.length === 0) return explainAbsence(id);
  if (!banks.includes(bankOf(request))) {
    return failure(403, "AuthorizationFailed", "Your bank has not checked this customer.");
  }
  concordat.erasure.erase(id);
  checks.delete(id); // This only frees the space.
  for (const bank of banks) concordat.events.emit(bank, { type: "erased", customer: id });
  return { statusCode: 204 };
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
  return row ? { body: { checks: decodeChecks(row) } } : explainAbsence(id);
}

/** @param {string} id */
function isErased(id) {
  return concordat.erasure.status(id).state !== "none";
}

/** @param {string} id */
function explainAbsence(id) {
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
