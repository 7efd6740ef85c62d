// @ts-check
// A request of the form as a program for a client library.

/** @typedef {{url: string, credentials: string}} Service */
/** @typedef {{method: string, path: string, caller: string, headers: Record<string, string>, body: string, sign: boolean}} Request */

/**
 * Texts as a literal that Python and TypeScript read alike. Characters that could hide or reorder
 * code are escaped, except those above U+FFFF, for which the two share no escape.
 * @param {string | Record<string, string>} value
 */
const literal = (value) =>
  JSON.stringify(value).replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (c) =>
    c.length > 1 ? c : "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"),
  );

/** @param {(string | false)[]} parts */
const list = (...parts) => parts.filter(Boolean).join(", ");

/** The parts of a program as literals; those that it lacks are "". @param {Service} service @param {Request} r */
function literals(service, r) {
  const file = (/** @type {string} */ name) => literal(`${service.credentials}/${name}`);
  const { "idempotency-key": idempotencyKey = "", ...headers } = Object.fromEntries(
    Object.entries(r.headers).map(([name, value]) => [name.toLowerCase(), value]),
  );
  const reads = r.method === "GET";
  return {
    url: literal(service.url),
    ca: file("ca_cert.pem"),
    cert: file(r.caller + "_cert.pem"),
    key: file(r.caller + "_privk.pem"),
    call: reads ? "read" : "submit",
    args: (reads ? [r.path] : [r.method, r.path, r.body]).map(literal).join(", "),
    headers: Object.keys(headers).length > 0 ? literal(headers) : "",
    idempotencyKey: idempotencyKey && !reads ? literal(idempotencyKey) : "",
  };
}

/** The libraries read with GET, and sign only writes. @param {Request} r */
export const fitsLibraries = (r) =>
  r.method === "GET" ? !r.sign : ["POST", "PUT", "PATCH", "DELETE"].includes(r.method);

/** Nodes refuse a linearizable read where a GET may write. @param {Request} r @param {string} mode */
const needsPlainRead = (r, mode) => r.method === "GET" && mode === "readwrite";

/** @param {Service} service @param {Request} r @param {string} mode of the endpoint */
export function python(service, r, mode) {
  const l = literals(service, r);
  const user = `concordat.${r.sign ? "Signer" : "Certificate"}(${l.cert}, ${l.key})`;
  const options = list(
    l.headers && `headers=${l.headers}`,
    l.idempotencyKey && `key=${l.idempotencyKey}`,
    needsPlainRead(r, mode) && "linearizable=False",
  );
  return `import concordat

user = ${r.caller ? user : "None"}
with concordat.connect(${l.url}, ${l.ca}, user) as service:
    result = service.${l.call}(${list(l.args, options)})
print(result.status, result.body.decode(errors="replace"))`;
}

/** @param {Service} service @param {Request} r @param {string} mode of the endpoint */
export function typescript(service, r, mode) {
  const l = literals(service, r);
  const pair = `{ cert: readFileSync(${l.cert}), key: readFileSync(${l.key}) }`;
  const user = r.sign ? `{ signer: ${pair} }` : pair;
  const options = list(
    l.headers && `headers: ${l.headers}`,
    l.idempotencyKey && `idempotencyKey: ${l.idempotencyKey}`,
    needsPlainRead(r, mode) && "linearizable: false",
  );
  return `import { readFileSync } from "node:fs";
import { connect } from "concordat";

const user = ${r.caller ? user : "{}"};
const service = connect(${l.url}, readFileSync(${l.ca}), user);
const result = await service.${l.call}(${list(l.args, options && `{ ${options} }`)});
console.log(result.status, result.text());`;
}
