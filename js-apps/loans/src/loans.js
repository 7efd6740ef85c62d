// Banks decide on loans with what all of them know about a customer. No bank sees the books of
// another, nor the model. Each bank is a user of the service.

/**
 * @typedef {{ caller: { account: string }, params: Record<string, string>, body: { text(): string } }} Call
 * @typedef {{ debt: number, late_payments: number }} Debt
 */

/** A loan with a higher risk of default is declined. */
const LIMIT = 0.2;

/** Decisions count another bank's figures as 0, as one of these, or as 4, 16, 64... times that. */
const LOWEST_BANDS = { debt: 5000, late_payments: 2 };

/** How often a bank may ask about one customer on one day. */
const MAX_QUESTIONS = 10;
const DAY = 24 * 3600 * 1000;

/** A host sees the length of each row, so all have this one. */
const ROW_BYTES = 256;

/** The reasons, in the order of the model's features. */
const REASONS = [
  "the amount is high for the income",
  "the debts at all banks are high for the income",
  "payments were late",
];

/** Reports what a customer owes the calling bank. @param {Call} call */
export function report(call) {
  const { debt, late_payments } = bodyOf(call);
  if (!isCount(debt) || !isCount(late_payments)) {
    return refuse(400, "InvalidInput", "debt and late_payments are whole numbers from 0 to 10^12");
  }
  const customer = decodeURIComponent(call.params.customer);
  const bank = call.caller.account;
  const row = concordat.paddedJson({ bank, debt, late_payments }, ROW_BYTES);
  ccf.kv["loans.reports"].set(customerKey(customer, bank), row);
  return { statusCode: 204 };
}

/** Scores a loan, and writes the decision in the same transaction. @param {Call} call */
export function decide(call) {
  const { customer, amount, income } = bodyOf(call);
  if (typeof customer !== "string" || !isCount(amount) || !isCount(income) || income === 0) {
    return refuse(400, "InvalidInput", "want a customer, an amount, and an income above 0");
  }
  if (ccf.kv["loans.decisions"].has(keyOf(call))) {
    return refuse(409, "AlreadyDecided", "this loan is decided: read the decision with GET");
  }
  if (!countQuestion(customer, call.caller.account)) {
    return refuse(429, "TooManyQuestions", "ask about this customer again tomorrow");
  }
  ccf.rpc.setApplyWrites(true); // From here on the question counts, however the run ends.
  // The bank chooses the income, so its decisions would give it any exact figure in the features.
  const debts = Object.entries(debtsOf(customer)).map(([bank, d]) =>
    bank === call.caller.account ? d : inBands(d),
  );
  const { risks, claims } = score([
    amount / income,
    debts.reduce((sum, d) => sum + d.debt, 0) / income,
    debts.reduce((sum, d) => sum + d.late_payments, 0),
  ]);
  const [risk, ...without] = risks;
  const decision = {
    decision: risk > LIMIT ? "declined" : "granted",
    reason: risk > LIMIT ? REASONS[without.indexOf(Math.min(...without))] : "the risk is low",
    // Only the digest: with the claims themselves a bank could guess the debts at the others.
    inference: hex(ccf.crypto.digest("SHA-256", ccf.strToBuf(claims))),
  };
  const text = ccf.strToBuf(JSON.stringify(decision));
  ccf.kv["loans.decisions"].set(keyOf(call), concordat.paddedJson(decision, ROW_BYTES));
  ccf.rpc.setClaimsDigest(ccf.crypto.digest("SHA-256", text));
  return { body: decision };
}

/**
 * Returns the risk of a loan, and then its risk without each feature: the lowest names the reason.
 * @param {number[]} features
 */
function score(features) {
  const rows = [features, ...features.map((_, k) => features.with(k, 0))];
  const answer = concordat.models.infer("loan-risk", {
    inputs: [{ name: "features", datatype: "FP32", shape: [4, 3], data: rows.flat() }],
    outputs: [{ name: "probabilities" }],
  });
  const risks = rows.map((_, row) => Number(answer.outputs[0].data[2 * row + 1]));
  return { risks, claims: answer.parameters.claims };
}

/** Returns a decision of the calling bank, as its receipt binds it. @param {Call} call */
export function read(call) {
  const text = ccf.kv["loans.decisions"].get(keyOf(call));
  if (text === undefined) {
    return refuse(404, "ResourceNotFound", "this bank has no such loan");
  }
  return { headers: { "content-type": "application/json" }, body: ccf.bufToStr(text).trimEnd() };
}

/** @param {string} customer @returns {Record<string, Debt>} by bank */
function debtsOf(customer) {
  // The first version of this app kept the figures of all banks in one row.
  const former = ccf.kv["loans.debts"].get(ccf.strToBuf(customer));
  const debts = former === undefined ? {} : JSON.parse(ccf.bufToStr(former));
  for (const [, row] of concordat.kv.range("loans.reports", { prefix: customerKey(customer, "") })) {
    const { bank, ...figures } = JSON.parse(ccf.bufToStr(row));
    debts[bank] = figures;
  }
  return debts;
}

/**
 * Rounds one bank's figures up. The band of a sum would not do: a bank could move the sum to its
 * edge by a report of its own.
 * @param {Debt} d @returns {Debt}
 */
function inBands(d) {
  return {
    debt: roundUp(d.debt, LOWEST_BANDS.debt),
    late_payments: roundUp(d.late_payments, LOWEST_BANDS.late_payments),
  };
}

/** @param {number} n @param {number} band @returns {number} */
function roundUp(n, band) {
  if (n === 0) return 0;
  return n <= band ? band : roundUp(n, 4 * band);
}

/** Returns false once the day's questions are used. @param {string} customer @param {string} bank */
function countQuestion(customer, bank) {
  const [questions, key] = [ccf.kv["loans.questions"], customerKey(customer, bank)];
  const [row, day] = [questions.get(key), Math.floor(concordat.now() / DAY)];
  const last = row && JSON.parse(ccf.bufToStr(row));
  const asked = last?.day === day ? last.asked + 1 : 1;
  questions.set(key, concordat.paddedJson({ day, asked }, ROW_BYTES));
  return asked <= MAX_QUESTIONS;
}

/** Its length tells nothing of the customer. @param {string} customer @param {string} bank */
function customerKey(customer, bank) {
  return ccf.strToBuf(`${hex(ccf.crypto.digest("SHA-256", ccf.strToBuf(customer)))}/${bank}`);
}

/** @param {Call} call */
function keyOf(call) {
  return ccf.strToBuf(`${call.caller.account}/${decodeURIComponent(call.params.id)}`);
}

/** @param {Call} call @returns {Record<string, unknown>} empty if it is no JSON */
function bodyOf(call) {
  try {
    return JSON.parse(call.body.text()) ?? {};
  } catch {
    return {};
  }
}

/** @param {unknown} n @returns {n is number} */
function isCount(n) {
  return typeof n === "number" && Number.isInteger(n) && n >= 0 && n <= 1e12;
}

/** @param {ArrayBuffer} bytes */
function hex(bytes) {
  return Array.from(new Uint8Array(bytes), (b) => b.toString(16).padStart(2, "0")).join("");
}

/** @param {number} statusCode @param {string} code @param {string} message */
function refuse(statusCode, code, message) {
  return { statusCode, body: { error: { code, message } } };
}
