// Three regular expressions redact, extract and split the text of the orders.

/** @param {import("../orders.js").OrdersRequest} request */
export function run(request) {
  const text = request.body.text();
  const redacted = text.replace(/[\w.+-]+@[\w-]+\.[\w.]+/g, "<mail>");
  const days = [...text.matchAll(/(?<y>\d{4})-(?<m>\d\d)-(?<d>\d\d)T/g)].map((m) => m.groups?.d);
  const words = text.split(/[^A-Za-z]+/);
  return { body: { length: redacted.length, days: days.length, words: words.length } };
}
