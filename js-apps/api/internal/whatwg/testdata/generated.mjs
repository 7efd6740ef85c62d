// Calls the web globals with generated inputs, in the engine and in Node.js. The inputs leave out
// where versions of Node.js differ from today's standards; TestStandards has those cases.

let state = 0;

function below(bound) {
  state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
  return Math.floor((state / 2 ** 32) * bound);
}

const pick = (list) => list[below(list.length)];
const some = (most, make) => Array.from({ length: below(most + 1) }, make);
const join = (most, parts) => some(most, () => pick(parts)).join("");

function attempt(f) {
  try {
    return f();
  } catch (error) {
    return `throws ${error.name}`;
  }
}

const characters = [..."aZ09 &=+%?#/:@'\"<>`{}[]\\~!*()-_.\t\n\0\x7féÿ€😀\ufeff", "\ud800", "\udc00"];
const text = () => join(6, characters);
const asciiQuery = () => join(8, [..."ab=&&+%?", "%41", "%C3", "%A9", "%ff", "%EF%BB%BF", "%2"]);
const bytes = () =>
  some(6, () => pick([
    [below(256)], [65], [0], [0x80], [0xc3, 0xa9], [0xe2, 0x82], [0xed, 0xa0, 0x80], [0xf4, 0x90],
    [0xf0, 0x9f, 0x98, 0x80], [0xef, 0xbb, 0xbf], [0xff, 0xfe], [0xd8, 0xd8], [0xdc, 0xdc],
  ])).flat();

const scheme = () => pick(["http", "HTTPS", "https", "ws", "ftp", "file", "x+y", "blob:https"]);
const label = () => pick([
  "a", "Example", "com", "org", "1", "255", "256", "0x7F", "010", "09", "+1", "-1", "a_b", "-a",
  "bücher", "faß", "例", "xn--bcher-kva", "%41", "%", "１", "a b", "localhost", "4294967296", "",
]);
const host = () => pick([
  () => [label(), ...some(3, label)].join("."),
  () => `${label()}.example`,
  () => `[${join(4, ["::", "1", ":0", ":fFfF", ":1.2.3.4", "[", "]"])}]`,
])();
const port = () => pick(["", "80", "443", "0", "08080", "65535", "65536", "1x"]);
const path = () => join(5, ["/", "/a", "/b c", "/../d", "/./e", "/%2e%2E/f", "\\g", "/é", "/{%}"]);
const maybe = (part) => (below(3) === 0 ? part : "");
const tail = () => path() + maybe(`?q${text()}`) + maybe(`#${text()}`);
const url = () =>
  `${maybe(" ")}${scheme()}:${pick(["//", "//", "//", "/", "", "\\\\"])}` +
  `${maybe(`${join(3, [..."u:@é%;"])}@`)}${host()}${maybe(`:${port()}`)}${tail()}`;
const validURL = () => `${pick(["http", "wss", "x"])}://${maybe("u:p@")}h${maybe(":81")}/${tail()}`;

const setters = {
  href: url, protocol: scheme, username: text, password: text, host: () => `${host()}:82`,
  hostname: host, port, pathname: path, search: text, hash: text,
};
const attributes = (u) => [u.origin, ...Object.keys(setters).map((name) => u[name])];

function value(depth, made) {
  const inner = () => value(depth - 1, made);
  const fill = (container, add) => {
    made.push(container);
    some(depth > 0 ? 4 : 0, () => add(container));
    return container;
  };
  return pick([
    () => pick([undefined, null, true, -0, NaN, 7n, text(), Object(1), Object("s"), Object(1n)]),
    () => pick([new Date(below(1e9)), /a+/giu, new RangeError(text()), new Error()]),
    () => (below(6) ? 1 : pick([Symbol(), () => {}, new WeakMap(), new Proxy({}, {})])),
    () => pick(made),
    () => new (pick([Uint8Array, Int16Array, DataView]))(made[0], 2 * below(2), below(3)),
    () => fill([], (list) => (list[pick([0, 1, 5, "x"])] = inner())),
    () => fill(pick([{}, new (class {})()]), (object) => (object[text()] = inner())),
    () => fill(new Map(), (map) => map.set(inner(), inner())),
    () => fill(new Set(), (set) => set.add(inner())),
  ])();
}

function describe(item, seen) {
  if (Object(item) !== item) return `${typeof item} ${Object.is(item, -0) ? "-0" : item}`;
  if (seen.includes(item)) return seen.indexOf(item);
  seen.push(item);
  const all = (list) => [item.constructor.name, ...list.map((inner) => describe(inner, seen))];
  if (item instanceof ArrayBuffer) return all([...new Uint8Array(item)]);
  if (ArrayBuffer.isView(item)) return all([item.buffer, item.byteOffset, item.byteLength]);
  if (item instanceof Map || item instanceof Set) return all([...item]);
  if (item instanceof Error || item instanceof RegExp) return all([`${item}`]);
  return all([item.valueOf(), item.length, ...Object.entries(item).flat()]);
}

/** Each returns its input, then the result. */
const probes = {
  parse: (input = url()) => [input, attempt(() => attributes(new URL(input)))],
  resolve(input = pick([tail, url, () => `../x${tail()}`])(), base = validURL()) {
    return [input, base, attempt(() => attributes(new URL(input, base)))];
  },
  set(input = validURL(), name = pick(Object.keys(setters)), to = setters[name]()) {
    const set = () => Object.assign(new URL(input), { [name]: to });
    return [input, name, to, attempt(() => attributes(set()))];
  },
  params(query = asciiQuery()) {
    const owner = new URL(`http://h/?x${query}`);
    const params = pick([owner.searchParams, new URLSearchParams(query)]);
    const methods = ["append", "set", "delete", "get", "getAll", "has", "sort"];
    const calls = some(4, () => [pick(methods), pick(["a", "b", text()]), ...some(1, text)]);
    const results = calls.map(([method, ...args]) => attempt(() => params[method](...args)));
    return [query, calls, results, [...params], `${params}`, params.size, owner.href];
  },
  encode(input = text(), into = new Uint8Array(below(9))) {
    const encoder = new TextEncoder();
    return [input, [...encoder.encode(input)], encoder.encodeInto(input, into), [...into]];
  },
  decode(data = bytes(), encoding = pick(["utf-8", "UTF8", "utf-16le", "utf-16be"])) {
    const options = { fatal: below(4) === 0, ignoreBOM: below(2) === 0 };
    const decoder = new TextDecoder(encoding, options);
    const cut = below(data.length + 1);
    const [head, rest] = [new Uint8Array(data.slice(0, cut)), new Uint8Array(data.slice(cut))];
    const streamed = () => decoder.decode(head, { stream: true }) + decoder.decode(rest.buffer);
    // A stream must give the same as the whole. That of Node.js 26 can drop a BOM that is not first.
    const whole = () => decoder.decode(new Uint8Array(data));
    return [data, encoding, options, cut, attempt("process" in globalThis ? whole : streamed)];
  },
  btoa: (input = text()) => [input, attempt(() => btoa(input))],
  atob: (input = join(7, [..."QQzz9+/== \n-é", "QUJD"])) => [input, attempt(() => atob(input))],
  clone() {
    const made = [new Uint8Array([1, 2, 3, 4, 5, 6, 7, 8]).buffer];
    const input = value(3, made);
    return [attempt(() => describe(structuredClone(input), made))];
  },
};

/** Returns one line for each probe in each round. */
export function generate(seed, rounds) {
  state = seed;
  const round = () => Object.entries(probes).map(([name, f]) => `${name} ${JSON.stringify(f())}\n`);
  return Array.from({ length: rounds }, round).flat().join("");
}
