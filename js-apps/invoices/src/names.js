// How an invoice is named, and which names may mean the same invoice.

/**
 * @typedef {object} Invoice
 * @property {string} name the same for usual spellings: "acme.example/INV2027-42"
 * @property {string} spelling the number with its leading zeros: "INV2027-0042"
 */

export const INVALID_NAME = "Name the seller's domain, and a number of up to 64 letters or digits.";

const DOMAIN = /^(?=.{1,253}$)([a-z0-9-]+\.)+[a-z][a-z0-9-]+$/;
const SEPARATORS = /[-._/ ]+/g;
// People also write a number of so many digits without its separators: 20270042 for 2027-0042.
const MIN_JOINED_DIGITS = 4;

/**
 * Case, leading zeros and the kind of separator do not count, and a separator counts only between
 * digits. So "WWW.Acme.example/inv 2027/0042" is "acme.example/INV2027-42".
 * @param {Record<string, string>} params of the path
 * @returns {Invoice | undefined}
 */
export function parseInvoice(params) {
  try {
    const host = new URL(`https://${params.seller}`).hostname.replace(/\.+$/, "");
    const text = decodeURIComponent(params.number);
    const joined = text.replace(SEPARATORS, "");
    if (!/^\w{1,64}$/.test(joined)) return undefined;
    const seller = host.replace(/^(www\.)+(?=.+\.)/, "");
    const spelling = text
      .replace(SEPARATORS, "-")
      .replace(/(?<!\d)-|-(?!\d)/g, "")
      .toUpperCase();
    if (!DOMAIN.test(seller)) return undefined;
    return { name: `${seller}/${withoutLeadingZeros(spelling)}`, spelling };
  } catch {
    return undefined;
  }
}

/** @param {string} spelling */
function withoutLeadingZeros(spelling) {
  return spelling.replace(/(^|[A-Z])[-0]+(?=\d)/g, "$1").replace(/-0+(?=\d)/g, "-");
}

/** Returns what all names share that may mean one invoice. @param {string} name */
export function stemOf(name) {
  const [seller, number] = name.split("/");
  return `${seller}/${number.replace(/[-0]/g, "")}`;
}

/** Returns the name of a stored pledge. @param {{stem: string, spelling: string}} pledge */
export function nameOf({ stem, spelling }) {
  return `${stem.split("/")[0]}/${withoutLeadingZeros(spelling)}`;
}

/**
 * Reports whether two spellings have one name, or one is the other with separators left out.
 * 2027-1-11 and 2027-11-1 are two invoices, but 2027111 may be either.
 * @param {string} a @param {string} b
 */
export function mayBeSame(a, b) {
  return withoutLeadingZeros(a) === withoutLeadingZeros(b) || isJoined(a, b) || isJoined(b, a);
}

/**
 * Counts a reservation as financed once its bank has financed it in another spelling. To change its
 * row at that time would make the entry larger, and so show the reservation.
 * @template {{spelling: string, status: string}} Row
 * @param {Row[]} rows all of one stem
 * @returns {Row[]}
 */
export function settled(rows) {
  const financed = rows.filter((row) => row.status === "financed");
  return rows.map((row) => financed.some((other) => mayBeSame(row.spelling, other.spelling))
    ? { ...row, status: "financed" } : row);
}

/** @param {string} spelling @param {string} original */
function isJoined(spelling, original) {
  if (!original.includes("-") || spelling.replace(/\D/g, "").length < MIN_JOINED_DIGITS) {
    return false;
  }
  const pattern = withoutLeadingZeros(original).replaceAll("-", "(?:-|0*)");
  return new RegExp(`^${pattern}$`).test(withoutLeadingZeros(spelling));
}
