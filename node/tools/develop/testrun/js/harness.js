// Collects the tests of a file, and runs one. js-apps/types/test.d.ts says what tests see, and
// bridge.go has the other side.

/** @import {Caller, RequestOptions, Scenario, Service} from "concordat:test" */

/** @type {Record<string, (args: string) => any>} */
const bridge = Reflect.get(globalThis, "testBridge");
Reflect.deleteProperty(globalThis, "testBridge");

/** @type {any} TypeScript does not know its methods for base64 yet. */
const Bytes = Uint8Array;
/** The engine's Date follows the service's clock. */
const { now } = Date;

/** @type {{name: string, run: (service: Service) => unknown}[]} */
const tests = [];
let running = false;

/** @param {string} name @param {(service: Service) => unknown} run */
export function test(name, run) {
  if (running) throw new Error("Call test at the top level of the file, not inside another test");
  if (typeof name !== "string" || typeof run !== "function") {
    throw new TypeError("test needs a name and a function");
  }
  tests.push({ name, run });
}

/** @param {{path: string}} request */
export async function listTests({ path }) {
  await import(`/${path}`);
  if (tests.length === 0) throw new Error('The file has no test: call test of "concordat:test"');
  return { body: tests.map(({ name }) => name) };
}

/** @param {{path: string, query: string}} request the file, and the number of its test */
export async function runTest({ path, query }) {
  await import(`/${path}`);
  running = true;
  await tests[Number(query)].run(service);
  return {};
}

/**
 * Returns the first difference that an observer sees, or "". Prints what it could not compare.
 * @param {Scenario} first @param {Scenario} second
 * @param {{host?: boolean, caller?: string}} observer
 * @returns {string}
 */
export function findDifference(first, second, observer) {
  callBridge("beginComparison", { observer });
  for (let next; (next = callBridge("nextScenario", {})) >= 0; ) {
    const scenario = [first, second][next];
    let mistake;
    callBridge("beginScenario", {});
    try {
      if (scenario(service) instanceof Promise) throw new TypeError("A scenario cannot be async");
    } finally {
      mistake = callBridge("endScenario", {});
    }
    if (mistake) throw new Error(mistake);
  }
  const { failure, notes } = callBridge("verdict", {});
  for (const note of notes ?? []) console.log("%s", note);
  return failure;
}

/** @param {string} name @param {object} args */
function callBridge(name, args) {
  return bridge[name](JSON.stringify(args));
}

/** @param {unknown} value @returns {[base64: string, contentType: string]} */
function encode(value) {
  if (value instanceof ArrayBuffer) return encode(new Uint8Array(value));
  if (ArrayBuffer.isView(value)) {
    const bytes = new Bytes(value.buffer, value.byteOffset, value.byteLength);
    return [bytes.toBase64(), "application/octet-stream"];
  }
  const isText = typeof value === "string";
  const [base64] = encode(ccf.strToBuf(isText ? value : JSON.stringify(value)));
  return [base64, isText ? "text/plain" : "application/json"];
}

/** @param {string} method @param {string} target @param {RequestOptions} options */
function buildRequest(method, target, { body, headers = {}, signed, ...unknown }) {
  const [misspelt] = Object.keys(unknown);
  if (misspelt) throw new TypeError(`The options are body, headers and signed, not ${misspelt}`);
  const [base64, contentType] = body === undefined ? [] : encode(body);
  const given = Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]);
  const all = { "content-type": contentType, ...Object.fromEntries(given) };
  return { method, target, signed, body: base64, headers: all };
}

/** @param {[number, {id: string, account: string, authorization: string}]} entry @returns {Caller} */
function newCaller([caller, credentials]) {
  return {
    ...credentials,
    call(method, target, options = {}) {
      const request = buildRequest(method, target, options);
      const { status, headers, body, claims } = callBridge("call", { caller, request });
      const bytes = Bytes.fromBase64(body ?? "");
      const text = () => new TextDecoder().decode(bytes);
      return {
        status,
        headers,
        claimsDigest: claims && Bytes.fromHex(claims).buffer,
        text,
        json: () => JSON.parse(text()),
        arrayBuffer: () => bytes.slice().buffer,
      };
    },
    events: () => callBridge("events", { caller }),
  };
}

/** @type {Service} */
const service = {
  anonymous: newCaller([0, { id: "", account: "", authorization: "" }]),
  user: (name, data) => newCaller(callBridge("user", { name, data })),
  member: (name, data) => newCaller(callBridge("member", { name, data })),
  orgCaller: (organisation, name) => newCaller(callBridge("orgCaller", { organisation, name })),
  token: (claims) => newCaller(callBridge("token", { claims })),
  now,
  setTime(time) {
    const millis = new Date(time).getTime();
    if (Number.isNaN(millis)) throw new RangeError(`${time} is no time`);
    return callBridge("setTime", { millis });
  },
  advanceTime: (millis) => service.setTime(now() + millis),
  expectNoHandler: () => void callBridge("expectNoHandler", {}),
  deploy: (name) => callBridge("deploy", { name }),
  table: (name) => ({
    get(key) {
      const value = callBridge("get", { name, key: encode(key)[0] });
      return value === null ? undefined : Bytes.fromBase64(value).buffer;
    },
    set(key, value) {
      callBridge("set", { name, key: encode(key)[0], value: encode(value)[0] });
    },
  }),
};
