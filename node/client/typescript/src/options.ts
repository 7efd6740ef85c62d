// Options that a program has misspelt. Types find them only in literals, and only in TypeScript.

/** What the libraries for Python and Go, or Node.js itself, call an option of this one. */
const OTHER_NAMES: Record<string, string[]> = {
  idempotencyKey: ["key"],
  transactionId: ["txid", "transaction"],
  cert: ["certificate", "certfile"],
  key: ["privatekey", "keyfile"],
  type: ["messagetype"],
  token: ["tokensource", "bearer"],
  headers: ["header"],
  linearizable: ["allowstale"],
  target: ["path"],
  after: ["cursor"],
  signal: ["ctx", "context"],
  maxConnections: ["maxcalls", "maxsockets"],
  secureContext: ["sslcontext", "tls", "tlsconfig"],
  require: ["majority", "quantum", "mldsa"],
};
const MAX_WARNINGS = 100;

const warned = new Set<string>();

const simplify = (name: string) => name.toLowerCase().replace(/^with|[_-]/g, "");

/** Throws for another spelling of a known option, and warns once of each other unknown one. */
export function checkOptions(call: string, options: object, known: readonly string[]): void {
  if (typeof options !== "object" || options === null || "then" in options) {
    throw new TypeError(`${call} takes an object, with ${known.join(", ")}`);
  }
  for (const name of Object.keys(options)) {
    if (known.includes(name)) continue;
    const meant = known.find((option) =>
      [simplify(option), ...(OTHER_NAMES[option] ?? [])].includes(simplify(name)),
    );
    if (meant) throw new TypeError(`${call} has no option ${name}: here it is ${meant}`);
    const warning = `concordat: ${call} ignores the unknown option ${JSON.stringify(name)}`;
    if (warned.has(warning)) continue;
    if (warned.size < MAX_WARNINGS) warned.add(warning);
    console.warn(warning);
  }
}
