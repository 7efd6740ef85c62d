// The application of hostile runs. A request has a program as its query, and any text as its body.
/* global ccf, concordat, PRELUDE */
globalThis.write = String;
(0, eval)(PRELUDE);

// Every function that a script can reach, the host's too, with the object that has it.
const reachable = (...roots) => {
  const seen = new Set(roots), found = [];
  for (const owner of seen) {
    for (const key of Reflect.ownKeys(owner)) {
      const { value, get, set } = Object.getOwnPropertyDescriptor(owner, key);
      for (const part of [value, get, set]) {
        if (Object(part) !== part || seen.has(part) || key === "generateRsaKeyPair") continue;
        seen.add(part);
        if (typeof part === "function") found.push([part, owner]);
      }
    }
    seen.add(Object.getPrototypeOf(owner) ?? owner);
  }
  return found;
};
const functions = reachable(globalThis, globalThis.date(0), ...globalThis.samples.map((make) => Object(make())));

globalThis.any = (k, ...args) => Reflect.apply(...functions[k % functions.length], args);
globalThis.anyOn = (k, self, ...args) => Reflect.apply(functions[k % functions.length][0], self, args);
globalThis.chain = (n, link, x) => {
  while (n-- > 0) x = link(x);
  return x;
};

export function run(request) {
  globalThis.body = request.body;
  globalThis.table = ccf.kv.t;
  globalThis.range = concordat.kv.range;
  globalThis.ballast = new ArrayBuffer(Number(request.params.ballast));
  (0, eval)(request.query)();
  return { body: globalThis.g };
}

export function vote(source, text) {
  globalThis.body = { text: () => text, json: () => JSON.parse(text) };
  globalThis.table = ccf.kv["public:ccf.gov.t"];
  return (0, eval)(source)();
}
