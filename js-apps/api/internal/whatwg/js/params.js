// URLSearchParams, of the URL Standard.

/** @type {import("./install.js").Host} */
let host;

/** @param {typeof host} given */
export function connect(given) {
  host = given;
  host.defineInterface(URLSearchParams);
  host.defineInterface({ prototype: PairIterator.prototype, name: "URLSearchParams Iterator" });
  const iteratorPrototype = Object.getPrototypeOf(Object.getPrototypeOf([].values()));
  Object.setPrototypeOf(PairIterator.prototype, iteratorPrototype);
  Object.defineProperty(URLSearchParams.prototype, Symbol.iterator, {
    value: URLSearchParams.prototype.entries,
    writable: true,
    configurable: true,
  });
  return { URLSearchParams, attach };
}

/** @typedef {[name: string, value: string]} Pair */

/**
 * Gives parameters the query of their URL. At each change, onChange gets a function that returns
 * the new query.
 * @type {(params: URLSearchParams, search: string, onChange: (get: () => string) => void) => void}
 */
let attach;

/** @param {string} search @returns {Pair[]} */
function parse(search) {
  const parts = search.replace(/^\?/, "").split("&").filter(Boolean);
  return parts.map((part) => {
    const at = part.indexOf("=");
    return at < 0 ? [decode(part), ""] : [decode(part.slice(0, at)), decode(part.slice(at + 1))];
  });
}

/** @param {string} text */
function decode(text) {
  return text.replaceAll("+", " ").replace(/(?:%[0-9A-Fa-f]{2})+/g, (escapes) => {
    let bytes = /** @type {any} */ (Uint8Array).fromHex(escapes.replaceAll("%", ""));
    let decoded = "";
    while (bytes.length > 0) {
      const [part, read] = host.decodeUTF8(bytes, true);
      decoded += part;
      bytes = bytes.subarray(read);
    }
    return decoded;
  });
}

/** @param {string} text */
function encode(text) {
  return encodeURIComponent(text)
    .replace(/[!'()~]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`)
    .replaceAll("%20", "+");
}

/** @param {Pair[]} list */
function serialize(list) {
  return list.map(([name, value]) => `${encode(name)}=${encode(value)}`).join("&");
}

/** @param {any} init a text, a sequence of pairs, or a record @returns {Pair[]} */
function toPairs(init) {
  if (Object(init) !== init) return parse(host.toUSVString(init));
  if (init[Symbol.iterator] != null) return Array.from(init, toPair);
  const record = new Map();
  for (const key of Reflect.ownKeys(init)) {
    if (Object.getOwnPropertyDescriptor(init, key)?.enumerable) {
      record.set(host.toUSVString(key), host.toUSVString(init[key]));
    }
  }
  return [...record];
}

/** @param {any} sequence @returns {Pair} */
function toPair(sequence) {
  const items = Object(sequence) === sequence ? [...sequence] : [];
  if (items.length !== 2) throw new TypeError("Each parameter must be a pair of name and value");
  return [host.toUSVString(items[0]), host.toUSVString(items[1])];
}

/** @param {unknown} name @param {unknown} [value] @returns {(pair: Pair) => boolean} */
function matcher(name, value) {
  const wantedName = host.toUSVString(name);
  if (value === undefined) return (pair) => pair[0] === wantedName;
  const wantedValue = host.toUSVString(value);
  return (pair) => pair[0] === wantedName && pair[1] === wantedValue;
}

/** Sees changes of the list. Unlike a generator, it goes on after a loop has left it. */
class PairIterator {
  #index = 0;
  #getList;
  #select;

  /** @param {() => Pair[]} getList @param {(pair: Pair) => unknown} select */
  constructor(getList, select) {
    this.#getList = getList;
    this.#select = select;
  }

  next() {
    const pair = this.#getList()[this.#index];
    if (pair === undefined) return { value: undefined, done: true };
    this.#index++;
    return { value: this.#select(pair), done: false };
  }
}

class URLSearchParams {
  #list;
  #changed = () => {};

  static {
    attach = (params, search, onChange) => {
      params.#list = parse(search);
      params.#changed = () => onChange(() => serialize(params.#list));
    };
  }

  /** @param {unknown} init */
  constructor(init = "") {
    this.#list = toPairs(init);
  }

  get size() {
    return this.#list.length;
  }

  /** @param {unknown} name @param {unknown} value */
  append(name, value) {
    host.requireArguments(arguments.length, 2);
    const pair = toPair([name, value]);
    this.#list.push(pair);
    this.#changed();
  }

  /** @param {unknown} name @param {unknown} value */
  delete(name, value = undefined) {
    host.requireArguments(arguments.length, 1);
    const matches = matcher(name, value);
    this.#list = this.#list.filter((pair) => !matches(pair));
    this.#changed();
  }

  /** @param {unknown} name */
  get(name) {
    host.requireArguments(arguments.length, 1);
    return this.#list.find(matcher(name))?.[1] ?? null;
  }

  /** @param {unknown} name */
  getAll(name) {
    host.requireArguments(arguments.length, 1);
    return this.#list.filter(matcher(name)).map((pair) => pair[1]);
  }

  /** @param {unknown} name @param {unknown} value */
  has(name, value = undefined) {
    host.requireArguments(arguments.length, 1);
    return this.#list.some(matcher(name, value));
  }

  /** @param {unknown} name @param {unknown} value */
  set(name, value) {
    host.requireArguments(arguments.length, 2);
    const added = toPair([name, value]);
    const matches = matcher(added[0]);
    const first = this.#list.findIndex(matches);
    this.#list = this.#list.filter((pair) => !matches(pair));
    this.#list.splice(first < 0 ? this.#list.length : first, 0, added);
    this.#changed();
  }

  sort() {
    this.#list.sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0));
    this.#changed();
  }

  entries() {
    return new PairIterator(() => this.#list, (pair) => [...pair]);
  }

  keys() {
    return new PairIterator(() => this.#list, (pair) => pair[0]);
  }

  values() {
    return new PairIterator(() => this.#list, (pair) => pair[1]);
  }

  /** @param {unknown} callback @param {unknown} thisArg */
  forEach(callback, thisArg = undefined) {
    if (typeof callback !== "function") throw new TypeError("The callback must be a function");
    for (let index = 0; index < this.#list.length; index++) {
      const [name, value] = /** @type {Pair} */ (this.#list[index]);
      callback.call(thisArg, value, name, this);
    }
  }

  toString() {
    return serialize(this.#list);
  }
}
