// What generated programs use. Nothing that they can reach depends on the clock or on chance.
/* global write */
/* eslint no-unused-vars: off -- the programs use them */
const date = ((D) => (n) => new D(n))(Date);
Date.prototype.constructor = Object;
delete globalThis.Date;
delete Math.random;
delete Atomics.wait;

// The number of calls that still fit: it differs if one frame is counted differently.
function depth() {
  let n = 0;
  try { (function f() { n++; f(); })(); } catch { /* the limit */ }
  return n;
}

// Each way in which the engine calls back reports its depth.
const probe = (x) => (write(depth()), x);
const spy = (x) => ({ valueOf: () => probe(x), toString: () => probe("" + x), toJSON: () => probe(x) });
const traps = {};
for (const name of Object.getOwnPropertyNames(Reflect)) {
  traps[name] = (...args) => probe(Reflect[name](...args));
}
const proxy = (x) => new Proxy(Object(x), traps);

function show(x, level = 0) {
  if (typeof x === "function") return "function";
  if (Object(x) !== x) return typeof x + (Object.is(x, -0) ? "-0" : String(x).slice(0, 200));
  if (x instanceof Error) return x + x.stack.slice(0, 200);
  if (level > 1) return "object";
  const parts = x instanceof Map || x instanceof Set ? [...x] : Object.entries(x);
  return "{" + parts.slice(0, 6).map((part) => show(part?.[1], level + 1)) + "}";
}
const log = (x) => (write(show(x)), x);
// In the plain engine, chance decides whether `sort` calls its comparator for two equal BigInts.
const boxBigInt = (x) => (typeof x === "bigint" ? Object(x) : x);

// Values of each class, and all built-in functions, each with a value that it accepts as `this`.
const samples = [
  () => [3, 1.5, "b", 2n, [4]].concat(Array(1)), () => "Straße 12, ÉCOLE \u{1F600}", () => 1234.5678, () => 7n ** 30n,
  () => ({ a: 1, get b() { return probe(2); } }), () => /(?<x>[a-z]+)(\d)?/giu, () => date(1e12),
  () => new Map([[1, 2], ["a", {}]]), () => new Set([1, "a", 2.5]), () => new WeakMap(),
  () => Float64Array.of(2.5, -1, NaN, 8), () => Uint8Array.of(9, 200, 3), () => BigInt64Array.of(5n, -1n),
  () => new ArrayBuffer(16, { maxByteLength: 64 }), () => new DataView(new ArrayBuffer(32)),
  () => Promise.resolve(1), () => new RangeError("e"), () => Symbol.iterator, () => probe,
  () => (function* () { yield probe(1); yield 2; })(), () => [1, 2, 3].values(),
  () => (async function* () { yield probe(1); })(),
  ...[Object, Array, String, Number, BigInt, Math, JSON, Reflect, Promise, Symbol, RegExp, Map,
    Iterator, Uint8Array, Atomics].map((x) => () => x),
];
const builtins = [];
for (const make of samples) {
  const seen = Object(make());
  const isClass = seen === make() && seen !== probe;
  for (let o = seen; o && !(o === Object.prototype && seen.a !== 1); o = isClass ? null : Object.getPrototypeOf(o)) {
    for (const key of Reflect.ownKeys(o)) {
      const { value, get } = Object.getOwnPropertyDescriptor(o, key);
      const f = get ?? value;
      if (typeof f === "function" && f !== Array) builtins.push([f, make]);
    }
  }
}
for (const f of [parseInt, parseFloat, encodeURIComponent, decodeURI, escape, unescape]) {
  builtins.push([f, samples[0]]);
}
const sample = (k) => samples[k % samples.length]();
const builtin = (k, ...args) => Reflect.apply(builtins[k % builtins.length][0], builtins[k % builtins.length][1](), args);
const borrowed = (k, self, ...args) => Reflect.apply(builtins[k % builtins.length][0], self, args);
