// URL, of the URL Standard. The parser is in url.go.

/** @type {import("./install.js").Host} */
let host;

/** @param {typeof host} given */
export function connect(given) {
  host = given;
  host.defineInterface(URL);
  return { URL };
}

/** The attributes, in the order in which the parser returns them. */
const attributes = [
  "href", "protocol", "username", "password", "host", "hostname", "port", "pathname", "search",
  "hash",
];

/** @param {unknown} url @param {unknown} [base] */
function parse(url, base) {
  const input = host.toUSVString(url);
  if (base === undefined) return host.parseURL(input, "base", "");
  const baseText = host.toUSVString(base);
  return baseText === "" ? null : host.parseURL(input, "base", baseText);
}

/** @param {string[] | null} parts */
function requireValid(parts) {
  if (parts === null) throw new TypeError("Invalid URL");
  return parts;
}

class URL {
  #parts;
  /** @type {object | undefined} */
  #params;
  /**
   * Set when the parameters have changed. To parse at each change would take quadratic time.
   * @type {(() => string) | undefined}
   */
  #getNewQuery;

  static {
    for (const name of attributes) {
      Object.defineProperty(this.prototype, name, {
        configurable: true,
        /** @this {URL} */
        get() {
          return this.#get(name);
        },
        /** @this {URL} @param {unknown} value */
        set(value) {
          this.#set(name, host.toUSVString(value));
        },
      });
    }
  }

  /** @param {unknown} url @param {unknown} base */
  constructor(url, base = undefined) {
    host.requireArguments(arguments.length, 1);
    this.#parts = requireValid(parse(url, base));
  }

  /** @param {unknown} url @param {unknown} base */
  static canParse(url, base = undefined) {
    host.requireArguments(arguments.length, 1);
    return parse(url, base) !== null;
  }

  /** @param {unknown} url @param {unknown} base */
  static parse(url, base = undefined) {
    host.requireArguments(arguments.length, 1);
    const parts = parse(url, base);
    return parts && new URL(parts[0]);
  }

  /** @returns {string} */
  get origin() {
    const protocol = this.#get("protocol");
    if (/^(https?|wss?|ftp):$/.test(protocol)) return `${protocol}//${this.#get("host")}`;
    const inner = protocol === "blob:" ? URL.parse(this.#get("pathname")) : null;
    return inner && /^https?:$/.test(inner.#get("protocol")) ? inner.origin : "null";
  }

  get searchParams() {
    if (this.#params === undefined) {
      this.#params = new (host.require("params").URLSearchParams)();
      this.#attachParams();
    }
    return this.#params;
  }

  toString() {
    return this.#get("href");
  }

  toJSON() {
    return this.#get("href");
  }

  /** @param {string} name @returns {string} */
  #get(name) {
    if (this.#getNewQuery) {
      this.#parts = requireValid(host.parseURL(`${this.#parts[0]}`, "search", this.#getNewQuery()));
      this.#getNewQuery = undefined;
    }
    return `${this.#parts[attributes.indexOf(name)]}`;
  }

  /** @param {string} name @param {string} value */
  #set(name, value) {
    const href = this.#get("href");
    this.#parts = requireValid(name === "href" ? parse(value) : host.parseURL(href, name, value));
    if (this.#params && (name === "href" || name === "search")) this.#attachParams();
  }

  #attachParams() {
    /** @param {() => string} getQuery */
    const onChange = (getQuery) => {
      this.#getNewQuery = getQuery;
    };
    host.require("params").attach(this.#params, this.#get("search"), onChange);
  }
}
