// Finds every built-in function, and calls of it that succeed. The sweeps make each of them fail.
/* eslint no-unused-vars: off -- the test uses findCalls */
const long = "Straße 12, ÉCOLE \u{1F600} ".repeat(40);
const callback = () => (x) => [x, { long: long + 1 }];
const receivers = [
  () => undefined, () => [3, 1.5, long, 2n ** 80n, [4]].concat(Array(1)), () => long, () => 1234.5678,
  () => 7n ** 300n, () => true, () => Symbol("s"), () => ({ a: 1, get b() { return [2]; } }),
  () => /(?<x>[a-z]+)(\d)?/dgiu, () => new Date(1e12), () => new Map([[1, 2], ["a", {}]]),
  () => new Set([1, "a", 2.5]), () => new WeakMap(), () => new WeakSet(), () => Float64Array.of(2.5, -1, NaN),
  () => new Uint8Array(700), () => new ArrayBuffer(16, { maxByteLength: 4096 }),
  () => new SharedArrayBuffer(16, { maxByteLength: 4096 }), () => new DataView(new ArrayBuffer(32)),
  () => Promise.resolve(1), () => new RangeError("e"), callback, () => function () {},
  () => (function* () { try { yield [1]; } finally { yield {}; } })(), () => (async function* () { yield [1]; })(),
  () => [1, 2].values(), () => long[Symbol.iterator](), () => new Map([[1, 2]]).entries(),
  () => new Set([1]).values(), () => long.matchAll(/\d/g), () => (function* () { yield 1; })().map(callback()),
  () => Iterator.from({ next: () => ({ value: [1] }) }), () => Iterator.concat([1], [2]),
  () => { const g = (function* () { try { yield; } catch { yield {}; } })(); g.next(); return g; },
  () => Array, () => Uint8Array, () => Promise, () => RegExp, () => async function () {},
  () => function* () {}, () => async function* () {},
];
const argumentLists = [
  () => [callback(), [1, long], callback()], () => [{ a: [1], 7: long }, "c", { value: [1] }], () => [long, long],
  () => [[[1, 2], [long, {}]], callback()], () => [900, "ab"], () => [/(\d)(?<n> )?/g, callback()], () => [2, 1, 0],
  () => ['{"a":[1,{"b":"\\u20ac"}]}', callback()], () => ["a", "return [a, /x+/u, class { #p = `${a}` }]"],
  () => [new Set([1, long])], () => [new Int32Array(new SharedArrayBuffer(16)), 0, 1, 1], () => [64, 2n ** 70n],
  () => [{}, { a: { value: 1 } }], () => [{}, callback()], () => [class {}, [1]], () => [callback(), 1, [2]], () => [[1, 2]],
  () => [new ArrayBuffer(64)], () => [0, 5n], () => ["abcd"], () => ["NFKD"], () => ["1"], () => ["number"],
  () => [Symbol.for("s")], () => [40], () => ["x"], () => [{ length: 30 }], () => [{ raw: ["a", long] }, 1], () => [],
];

// It goes breadth first, for short names. Nothing of this script is a property of globalThis.
const findBuiltIns = () => {
  const found = new Map([[globalThis, ""]]);
  for (const key of Object.getOwnPropertyNames(globalThis)) {
    if (Object(globalThis[key]) === globalThis[key]) found.set(globalThis[key], key);
  }
  for (const make of receivers) {
    const proto = Object.getPrototypeOf(Object(make()));
    if (!found.has(proto)) found.set(proto, proto[Symbol.toStringTag] ?? (proto.name || proto.constructor.name));
  }
  for (const [x, name] of found) {
    const add = (part, key) => Object(part) !== part || found.has(part) || found.set(part, name + "." + key);
    for (const key of Reflect.ownKeys(x)) {
      const { value, get, set } = Object.getOwnPropertyDescriptor(x, key);
      for (const part of [value, get, set]) add(part, String(key));
    }
    add(Object.getPrototypeOf(x), "__proto__");
  }
  return [...found].filter(([x]) => typeof x === "function");
};

// The instructions that allocate, beside the functions.
const instructions = [
  "[{ a: 1, [long]: 2, get c() {}, ...[1, 2] }, [1, , 3], [...long]]", "long + long + 1 + 2n", "`${long}${1.5}`",
  "(2n ** 4000n) * 3n / 7n << 99n", "class A extends Array { #p = 1; static q = []; m() { super.m; } }; new A()",
  "(function (a, ...b) { return [arguments, () => a + b]; })(1, 2)", "for (const k in { a: 1, 2: 3 }) [k]",
  "{ const { a, ...b } = { a: 1, c: 2 }, [c, ...d] = [1, 2]; }", "(async () => { await 0; })()", "/a/g", "try { null.x } catch {}",
  "{ const o = {}; for (let k = 0; k < 80; k++) o['k' + k] = k; for (const k in o) delete o[k]; }",
  "{ const a = []; for (let k = 0; k < 300; k++) a[k] = k; a[1e6] = 1; a.length = 2; }",
  "{ let s = ''; for (let k = 0; k < 9; k++) s += long + s.length; s[999]; }", "eval('let x = 1; () => x')",
  "new Proxy({}, { ownKeys: () => ['a'], get: callback }).a", "import('none')", "with ({ a: [] }) a.push(1)",
  "long.repeat(20)", "'a'.padEnd(9000, long)", "Array(900).fill(0).join(long.slice(0, 20))", "(long + long + long).trim()",
];
const functions = findBuiltIns().concat(instructions.map((source) => {
  const f = new Function("long", "callback", source);
  return [() => f(long, callback()), source];
}));

// The receiver of a call with new. It is made without Reflect and spreading, which would be callers
// of the function in the allocator's eyes.
const construct = -1;
const constructors = [(F) => new F(), (F, a) => new F(a), (F, a, b) => new F(a, b), (F, a, b, c) => new F(a, b, c)];

// It returns a function, its receiver and its arguments, each by its number.
const prepare = (k, receiver, list) => {
  const f = functions[k][0], args = argumentLists[list]();
  if (receiver === construct) return [constructors[Math.min(args.length, 3)], undefined, f, ...args];
  return [f, receivers[receiver](), ...args];
};

// It returns up to three calls that succeed with one receiver.
const findCallsOf = (k, receiver) => {
  const found = [];
  for (let list = 0; list < argumentLists.length && found.length < 3; list++) {
    const [f, self, ...args] = prepare(k, receiver, list);
    try { Reflect.apply(f, self, args); } catch { continue; }
    found.push([k, receiver, list]);
  }
  return found;
};

// It returns {Name, Calls} for each function.
const findCalls = () => functions.map(([, Name], k) => {
  let calls = [];
  for (let receiver = 0; receiver < receivers.length && calls.length === 0; receiver++) {
    calls = findCallsOf(k, receiver);
  }
  return { Name, Calls: calls.concat(findCallsOf(k, construct)) };
});
