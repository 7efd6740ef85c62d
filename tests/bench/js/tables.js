// Endpoints that use tables: a row, a page, a counter and the past. The names of the tables are
// those of ../benchapp.

/** @typedef {{params: Record<string, string>}} PathRequest */
/** @typedef {{kv: Record<string, {forEach(f: (value: ArrayBuffer) => void): void}>}} State */
/**
 * @typedef {object} Historical
 * @property {(handle: number, first: number, last: number, seconds: number) => State[] | null} getStateRange
 * @property {(handle: number) => boolean} dropCachedStates
 */

const ROWS = "bench.rows";
const PAGE_ROWS = 20;

/** @param {PathRequest} request */
export function row({ params }) {
  const value = ccf.kv[ROWS].get(ccf.strToBuf(params.key));
  if (!value) return { statusCode: 404 };
  return { body: { rows: [ccf.bufToStr(value)], last: params.key } };
}

/** @param {PathRequest} request */
export function page({ params }) {
  const after = ccf.strToBuf(params.key);
  const rows = [];
  let last = after;
  for (const [key, value] of concordat.kv.range(ROWS, { after, limit: PAGE_ROWS })) {
    rows.push(ccf.bufToStr(value));
    last = key;
  }
  return { body: { rows, last: ccf.bufToStr(last) } };
}

/**
 * Adds one to a counter, and computes between the read and the write.
 * @param {PathRequest} request
 */
export function count({ params }) {
  const counters = ccf.kv["bench.counters"];
  const key = ccf.strToBuf(params.key);
  const old = counters.get(key);
  let sum = 0;
  for (let step = Number(params.steps); step > 0; step--) sum ^= step;
  const count = old ? Number(ccf.bufToStr(old)) + 1 : 1;
  counters.set(key, ccf.strToBuf(String(count)));
  return { body: { count, sum } };
}

/**
 * Reads all that a range of transactions wrote.
 * @param {PathRequest} request
 */
export function history({ params }) {
  const { historical } = /** @type {typeof ccf & {historical: Historical}} */ (ccf);
  const first = Number(params.first);
  const states = historical.getStateRange(first, first, Number(params.last), 60);
  if (!states) return { statusCode: 202 };
  let bytes = 0;
  for (const state of states) {
    state.kv["bench.records"].forEach((value) => (bytes += value.byteLength));
  }
  historical.dropCachedStates(first);
  return { body: { states: states.length, bytes } };
}
