// Defines the web globals, and has the conversions of Web IDL that their modules share. Only this
// module is in every interpreter. Each of the others exports connect, which gets the Host and
// returns the module's globals.

/**
 * The functions of js-apps/api/web.go.
 * @typedef {object} Natives
 * @property {(name: string) => {connect(host: Host): object}} load
 * @property {(name: string) => boolean} isNamed whether a loaded module of the app has this text
 * @property {(text: string) => ArrayBuffer} encodeUTF8
 * @property {(bytes: Uint8Array, flush: boolean) => Decoded} decodeUTF8 reads at most 64 KiB
 * @property {(url: string, part: string, value: string) => string[] | null} parseURL
 * @property {(view: ArrayBufferView) => boolean} fillRandom refuses more than 64 KiB
 * @property {(value: unknown) => string | undefined} className
 * @property {(view: ArrayBufferView) => boolean} tracksLength
 * @property {(name: string, time: number) => [name: string, offsetSeconds: number] | null} lookUpZone
 * @property {(what: string) => void} ignore warns a developer of an argument without effect
 */
/** @typedef {[text: string, read: number, valid: boolean]} Decoded */
/** @typedef {Natives & typeof shared} Host */

/** @type {Host} */
let host;
const loaded = Object.create(null);
/** @type {Record<string, string>} The module of each global. */
const modules = Object.create(null);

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
  installLocales();
}

/** Loads the globals that the app's modules name, so that no request has to. */
export function preload() {
  for (const name in modules) if (host.isNamed(name)) host.require(modules[name]);
}

function installLocales() {
  // By this mark, ownglobal.go tells our Intl from one of the application.
  const Intl = Object.defineProperty({}, "concordat:own", { value: true });
  defineGlobal("DateTimeFormat", "intl", false, Intl);
  Object.defineProperty(globalThis, "Intl", { value: Intl, writable: true, configurable: true });
  for (const name of ["toLocaleString", "toLocaleDateString", "toLocaleTimeString"]) {
    onLocale(Date, name, 0, (...args) => host.require("intl").formatDate(name, ...args));
  }
  for (const type of [Number, BigInt, Array, Object.getPrototypeOf(Int8Array)]) {
    onLocale(type, "toLocaleString", 0);
  }
  onLocale(String, "toLocaleLowerCase", 0);
  onLocale(String, "toLocaleUpperCase", 0);
  onLocale(String, "localeCompare", 1);
}

/**
 * Wraps a method of the engine, which ignores a locale and options. If a call has either, handle
 * gets it first. Without handle, the developer is warned.
 * @param {{prototype: any, name: string}} type @param {string} name
 * @param {number} at the position of the locale among the arguments
 * @param {(self: unknown, locales: unknown, options: unknown) => unknown} [handle]
 */
function onLocale(type, name, at, handle) {
  const original = type.prototype[name];
  const answer = handle ?? (() => host.ignore(`the locale and options of ${type.name}'s ${name}`));
  const { [name]: value } = {
    /** @param {unknown[]} args */
    [name](...args) {
      const isPlain = args[at] === undefined && args[at + 1] === undefined;
      const result = isPlain ? undefined : answer(this, args[at], args[at + 1]);
      return result ?? original.apply(this, args);
    },
  };
  Object.defineProperty(type.prototype, name, { value, writable: true, configurable: true });
}

/** @param {string} name @param {string} module @param {boolean} enumerable @param {object} on */
function defineGlobal(name, module, enumerable, on = globalThis) {
  modules[name] = module;
  Object.defineProperty(on, name, {
    configurable: true,
    enumerable,
    get: () => host.require(module)[name],
    set(value) {
      Object.defineProperty(on, name, { value, writable: true });
    },
  });
}
