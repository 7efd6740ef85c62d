// structuredClone, of the HTML Standard.

/** @type {import("./install.js").Host} */
let host;

/** @param {typeof host} given */
export function connect(given) {
  host = given;
  return { structuredClone };
}

/** @typedef {Map<object, any>} Copies the copy of each object that was met */

/** @type {any} The built-in constructors, by the names of their classes. */
const builtIn = globalThis;
const errorNames = [
  "EvalError", "RangeError", "ReferenceError", "SyntaxError", "TypeError", "URIError",
];

/** @param {string} what */
function cloneError(what) {
  return host.newException("DataCloneError", `${what} cannot be cloned`);
}

/** @param {unknown} value @param {unknown} options */
function structuredClone(value, options = undefined) {
  host.requireArguments(arguments.length, 1);
  const { transfer = [] } = host.toDictionary(options);
  const buffers = toTransferList(transfer);
  const copy = clone(value, new Map());
  if (buffers.some((buffer) => buffer.detached)) throw cloneError("A detached ArrayBuffer");
  for (const buffer of buffers) buffer.transfer(0);
  return copy;
}

/** @param {any} transfer */
function toTransferList(transfer) {
  const list = [...transfer];
  if ([transfer, ...list].some((item) => Object(item) !== item)) {
    throw new TypeError("transfer must be a list of objects");
  }
  const distinct = new Set(list.filter((item) => host.className(item) === "ArrayBuffer"));
  if (distinct.size !== list.length) {
    throw host.newException("DataCloneError", "transfer must list distinct ArrayBuffers");
  }
  return list;
}

/** @param {any} value @param {Copies} copies @returns {any} */
function clone(value, copies) {
  if (typeof value === "symbol") throw cloneError("A symbol");
  const type = host.className(value);
  if (type === undefined) return value;
  if (copies.has(value)) return copies.get(value);
  const copy = newCopy(value, type, copies);
  copies.set(value, copy);
  if (type === "Map") {
    for (const [key, item] of [...Map.prototype.entries.call(value)]) {
      copy.set(clone(key, copies), clone(item, copies));
    }
  } else if (type === "Set") {
    for (const item of [...Set.prototype.values.call(value)]) copy.add(clone(item, copies));
  } else if (type === "Error") {
    const cause = Object.getOwnPropertyDescriptor(value, "cause");
    if (cause && "value" in cause) define(copy, "cause", clone(cause.value, copies), false);
  } else if (type === "Object" || type === "Array") {
    for (const key of Object.keys(value)) {
      if (Object.hasOwn(value, key)) define(copy, key, clone(value[key], copies), true);
    }
  }
  return copy;
}

/**
 * Unlike an assignment, this calls no setter, such as that of __proto__.
 * @param {object} object @param {string} key @param {unknown} value @param {boolean} enumerable
 */
function define(object, key, value, enumerable) {
  Object.defineProperty(object, key, { value, enumerable, writable: true, configurable: true });
}

/**
 * Returns a copy without the members, which may refer to it.
 * @param {any} value @param {string} type @param {Copies} copies
 */
function newCopy(value, type, copies) {
  switch (type) {
    case "Object":
      if (isPlatformObject(value)) throw cloneError(value[Symbol.toStringTag]);
      return {};
    case "Array":
      return new Array(value.length);
    case "Map":
    case "Set":
      return new builtIn[type]();
    case "Date":
    case "RegExp":
      return new builtIn[type](value);
    case "BigInt":
    case "Boolean":
    case "Number":
    case "String":
      return Object(builtIn[type].prototype.valueOf.call(value));
    case "Error":
      return copyError(value);
    case "ArrayBuffer":
      return copyBuffer(value);
  }
  if (ArrayBuffer.isView(value)) return copyView(value, type, copies);
  throw cloneError(type);
}

/** @param {object} value */
function isPlatformObject(value) {
  return host.prototypes.some((prototype) => Object.prototype.isPrototypeOf.call(prototype, value));
}

/** @param {Error} error */
function copyError(error) {
  const { name, stack } = error;
  const message = Object.getOwnPropertyDescriptor(error, "message")?.value;
  const copy = isPlatformObject(error)
    ? host.newException(name, error.message)
    : new builtIn[errorNames.includes(name) ? name : "Error"](message);
  define(copy, "stack", typeof stack === "string" ? stack : undefined, false);
  return copy;
}

/** @param {any} buffer */
function copyBuffer(buffer) {
  if (buffer.detached) throw cloneError("A detached ArrayBuffer");
  const options = buffer.resizable ? { maxByteLength: buffer.maxByteLength } : undefined;
  const copy = new builtIn.ArrayBuffer(buffer.byteLength, options);
  new Uint8Array(copy).set(new Uint8Array(buffer));
  return copy;
}

/** @param {any} view @param {string} type @param {Copies} copies */
function copyView(view, type, copies) {
  const buffer = clone(view.buffer, copies);
  const length = viewLength(view, type);
  return new builtIn[type](buffer, view.byteOffset, host.tracksLength(view) ? undefined : length);
}

/** @param {any} view @param {string} type */
function viewLength(view, type) {
  try {
    if (type === "DataView") return view.byteLength;
    Uint8Array.prototype.keys.call(view); // throws where length would be 0
    return view.length;
  } catch (error) {
    throw error instanceof TypeError ? cloneError("A view beyond its buffer") : error;
  }
}
