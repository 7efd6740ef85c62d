// The private table "pledges" has a row for each invoice that is taken, under its name. The table
// "spellings" has, by stem, how the banks have spelt each of those names.
import { mayBeSame, stemOf } from "./names.js";

/**
 * @typedef {object} Pledge
 * @property {string} bank its account, which outlasts its certificates
 * @property {"reserved" | "financed"} status
 * @property {string} [job] the id of the job that ends a reservation
 */
/** @typedef {Pledge & {name: string}} NamedPledge */
/** @typedef {[spelling: string, name: string][]} Spellings */

/** A host sees the length of each row. Every bank's account fits into so many bytes. */
export const ROW_BYTES = 192;
/** This key of "spellings" says that the first version of the app has stored no pledge. */
const ALL_LISTED = ccf.strToBuf("all listed");

/**
 * Returns the pledges of an invoice under all its names.
 * @param {import("./names.js").Invoice} invoice
 * @returns {NamedPledge[]}
 */
export function findPledges({ name, spelling, formerName }) {
  const listed = readSpellings(name);
  const current = listed.filter(([other]) => mayBeSame(spelling, other)).map(([, n]) => n);
  const former = [name, formerName, ...searchFormerNames(name)].filter((n) => !lists(listed, n));
  return [...new Set([...current, ...former])].flatMap((other) => readPledge(other) ?? []);
}

/** @param {string} name @returns {NamedPledge | undefined} */
export function readPledge(name) {
  const row = ccf.kv["pledges"].get(ccf.strToBuf(name));
  return row && { name, ...ccf.bufToJsonCompatible(row) };
}

/** @param {string} name @param {string} spelling @param {Pledge} pledge */
export function writePledge(name, spelling, pledge) {
  const [pledges, spellings, key] = [ccf.kv["pledges"], ccf.kv["spellings"], ccf.strToBuf(name)];
  if (!spellings.has(ALL_LISTED) && !hasPrefix("")) spellings.set(ALL_LISTED, new ArrayBuffer(0));
  const listed = readSpellings(name);
  const isOfFirstVersion = pledges.has(key) && !lists(listed, name);
  if (!isOfFirstVersion) writeSpellings(name, [...new Map(listed).set(spelling, name)]);
  pledges.set(key, concordat.paddedJson(pledge, ROW_BYTES));
}

/** @param {string} name */
export function deletePledge(name) {
  ccf.kv["pledges"].delete(ccf.strToBuf(name));
  const others = readSpellings(name).filter(([, other]) => other !== name);
  writeSpellings(name, others);
}

/** @param {Spellings} listed @param {string} name */
function lists(listed, name) {
  return listed.some(([, other]) => other === name);
}

/** The length of a stem would tell how many zeros the number has. @param {string} name */
function spellingsKey(name) {
  return ccf.crypto.digest("SHA-256", ccf.strToBuf(stemOf(name)));
}

/** @param {string} name @returns {Spellings} */
function readSpellings(name) {
  const row = ccf.kv["spellings"].get(spellingsKey(name));
  return row ? ccf.bufToJsonCompatible(row) : [];
}

/** @param {string} name @param {Spellings} listed */
function writeSpellings(name, listed) {
  if (listed.length === 0) ccf.kv["spellings"].delete(spellingsKey(name));
  else ccf.kv["spellings"].set(spellingsKey(name), concordat.paddedJson(listed, ROW_BYTES));
}

/**
 * The first version kept "www." and leading zeros, and dropped all separators.
 * @param {string} name
 */
function searchFormerNames(name) {
  if (ccf.kv["spellings"].has(ALL_LISTED)) return [];
  const [seller, number] = name.split("/");
  let names = [`${seller}/`, `www.${seller}/`];
  for (const part of number.match(/\d+|[A-Z]+/g) ?? []) {
    const prefixes = /\d/.test(part) ? names.flatMap(withZeros) : names;
    names = [...new Set(prefixes)].map((prefix) => prefix + part);
  }
  return names;
}

/**
 * Returns a prefix with each number of zeros after it that some pledge has.
 * @param {string} prefix @returns {string[]}
 */
function withZeros(prefix) {
  return hasPrefix(prefix) ? [prefix, ...withZeros(`${prefix}0`)] : [];
}

/** @param {string} prefix */
function hasPrefix(prefix) {
  return concordat.kv.range("pledges", { prefix: ccf.strToBuf(prefix), limit: 1 }).length > 0;
}
