// Defines the web globals, and has the conversions of Web IDL that their modules share. Only this
// module is in every interpreter. Each of the others exports connect, which gets the Host and
// returns the module's globals.

/**
 * The functions of js-apps/api/web.go.
 * @typedef {object} Natives
 * @property {(name: string) => {connect(host: Host): object}} load
 * @property {(text: string) => ArrayBuffer} encodeUTF8
 * @property {(bytes: Uint8Array, flush: boolean) => Decoded} decodeUTF8 reads at most 64 KiB
 * @property {(url: string, part: string, value: string) => string[] | null} parseURL
 * @property {(view: ArrayBufferView) => boolean} fillRandom refuses more than 64 KiB
 * @property {(value: unknown) => string | undefined} className
 * @property {(view: ArrayBufferView) => boolean} tracksLength
 */
/** @typedef {[text: string, read: number, valid: boolean]} Decoded */
/** @typedef {Natives & typeof shared} Host */

/** @type {Host} */
let host;
const loaded = Object.create(null);

const shared = {
  /** CCF's console, which writes to the node's log. */
  printer: console,
  /** @type {object[]} The prototypes of the interfaces that are loaded. */
  prototypes: [],

  /** @param {string} name @returns {any} what the module's connect returns */
  require: (name) => (loaded[name] ??= host.load(name).connect(host)),

  /** @param {string} name @param {string} message @returns {Error} */
  newException: (name, message) => new (host.require("exception").DOMException)(message, name),

  /** @param {unknown} value @returns {string} */
  toUSVString: (value) => /** @type {any} */ (`${value}`).toWellFormed(),

  /** @param {unknown} value @returns {Record<string, any>} */
  toDictionary(value) {
    const dictionary = value ?? Object.create(null);
    if (Object(dictionary) !== dictionary) throw new TypeError("The options must be an object");
    return dictionary;
  },

  /** @param {number} passed @param {number} needed */
  requireArguments(passed, needed) {
    if (passed < needed) throw new TypeError(`Passed ${passed} arguments, but expected ${needed}`);
  },

  /**
   * Gives a class the enumerable members and the tag of an interface.
   * @param {{prototype: object, name: string}} type
   */
  defineInterface({ prototype, name }) {
    for (const key of Object.getOwnPropertyNames(prototype)) {
      if (key !== "constructor") Object.defineProperty(prototype, key, { enumerable: true });
    }
    Object.defineProperty(prototype, Symbol.toStringTag, { value: name, configurable: true });
    host.prototypes.push(prototype);
  },
};

/** @param {Natives} natives */
export function install(natives) {
  host = { ...natives, ...shared };
  defineGlobal("DOMException", "exception", false);
  defineGlobal("TextDecoder", "encoding", false);
  defineGlobal("TextEncoder", "encoding", false);
  defineGlobal("URL", "url", false);
  defineGlobal("URLSearchParams", "params", false);
  defineGlobal("atob", "base64", true);
  defineGlobal("btoa", "base64", true);
  defineGlobal("console", "console", false);
  defineGlobal("crypto", "crypto", true);
  defineGlobal("structuredClone", "clone", true);
}

/** @param {string} name @param {string} module @param {boolean} enumerable */
function defineGlobal(name, module, enumerable) {
  Object.defineProperty(globalThis, name, {
    configurable: true,
    enumerable,
    get: () => host.require(module)[name],
    set(value) {
      Object.defineProperty(globalThis, name, { value, writable: true });
    },
  });
}
