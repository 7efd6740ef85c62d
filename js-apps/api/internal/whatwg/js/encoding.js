// TextEncoder and TextDecoder, of the Encoding Standard.

/** @type {import("./install.js").Host} */
let host;

/** @param {typeof host} given */
export function connect(given) {
  host = given;
  host.defineInterface(TextEncoder);
  host.defineInterface(TextDecoder);
  return { TextEncoder, TextDecoder };
}

/** @typedef {import("./install.js").Decoded} Decoded */

class TextEncoder {
  get encoding() {
    return "utf-8";
  }

  encode(input = "") {
    return new Uint8Array(host.encodeUTF8(host.toUSVString(input)));
  }

  /** @param {unknown} source @param {Uint8Array} destination */
  encodeInto(source, destination) {
    const text = host.toUSVString(source);
    if (host.className(destination) !== "Uint8Array") {
      throw new TypeError("The destination must be a Uint8Array");
    }
    let read = 0;
    let written = 0;
    while (read < text.length) {
      const code = text.codePointAt(read) ?? 0;
      const size = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
      if (written + size > destination.length) break;
      read += size === 4 ? 2 : 1;
      written += size;
    }
    if (written > 0) destination.set(new Uint8Array(host.encodeUTF8(text.slice(0, read))));
    return { read, written };
  }
}

/**
 * Each decoder reads a start of the bytes, and nothing if it needs more.
 * @type {{name: string, labels: string, decode(bytes: Uint8Array, flush: boolean): Decoded}[]}
 */
const encodings = [
  {
    name: "utf-8",
    labels: "utf8 unicode-1-1-utf-8 unicode11utf8 unicode20utf8 x-unicode20utf8",
    decode: (bytes, flush) => host.decodeUTF8(bytes, flush),
  },
  {
    name: "utf-16le",
    labels: "utf-16 csunicode iso-10646-ucs-2 ucs-2 unicode unicodefeff",
    decode: (bytes, flush) => decodeUTF16(bytes, flush, true),
  },
  {
    name: "utf-16be",
    labels: "unicodefffe",
    decode: (bytes, flush) => decodeUTF16(bytes, flush, false),
  },
  {
    name: "windows-1252",
    labels:
      "ansi_x3.4-1968 ascii cp1252 cp819 csisolatin1 ibm819 iso-8859-1 iso-ir-100 iso8859-1 " +
      "iso88591 iso_8859-1 iso_8859-1:1987 l1 latin1 us-ascii x-cp1252",
    decode: decodeWindows1252,
  },
];

/** @param {string} label */
function findEncoding(label) {
  const wanted = /^[\t\n\f\r ]*([!-~]+)[\t\n\f\r ]*$/.exec(label)?.[1]?.toLowerCase() ?? "";
  const found = encodings.find((e) => e.name === wanted || e.labels.split(" ").includes(wanted));
  if (found) return found;
  throw new RangeError("The encoding must be utf-8, utf-16le, utf-16be or windows-1252");
}

/** @param {Uint8Array} bytes @param {boolean} flush @param {boolean} little @returns {Decoded} */
function decodeUTF16(bytes, flush, little) {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let end = bytes.length - (bytes.length % 2);
  const endsInLeadSurrogate = end > 0 && (view.getUint16(end - 2, little) & 0xfc00) === 0xd800;
  if (endsInLeadSurrogate) end -= 2;
  let units = "";
  for (let at = 0; at < end; at += 2) units += String.fromCharCode(view.getUint16(at, little));
  const text = host.toUSVString(units);
  if (flush && end < bytes.length) return [`${text}\ufffd`, bytes.length, false];
  return [text, end, text === units];
}

/** @param {Uint8Array} bytes @returns {Decoded} */
function decodeWindows1252(bytes) {
  const from0x80 = "€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ";
  let text = "";
  for (const byte of bytes) text += from0x80.charAt(byte - 0x80) || String.fromCharCode(byte);
  return [text, bytes.length, true];
}

const noBytes = new Uint8Array(0);

/** @param {any} input @returns {Uint8Array} */
function toBytes(input) {
  const isView = ArrayBuffer.isView(input);
  /** @type {any} */
  const buffer = isView ? input.buffer : input;
  if (!host.className(buffer)?.endsWith("ArrayBuffer")) {
    throw new TypeError("The input must be an ArrayBuffer or a view of one");
  }
  if (buffer.byteLength === 0) return noBytes; // it may be detached
  return new Uint8Array(buffer, isView ? input.byteOffset : 0, input.byteLength);
}

/** @param {Uint8Array} first @param {Uint8Array} second */
function concatBytes(first, second) {
  if (first.length === 0) return second;
  const both = new Uint8Array(first.length + second.length);
  both.set(first);
  both.set(second, first.length);
  return both;
}

class TextDecoder {
  #encoding;
  #fatal;
  #ignoreBOM;
  /** The incomplete sequence at the end of a stream's last chunk. */
  #pending = noBytes;
  #atStart = true;

  /** @param {unknown} options */
  constructor(label = "utf-8", options = undefined) {
    const { fatal, ignoreBOM } = host.toDictionary(options);
    this.#encoding = findEncoding(`${label}`);
    this.#fatal = Boolean(fatal);
    this.#ignoreBOM = Boolean(ignoreBOM);
  }

  get encoding() {
    return this.#encoding.name;
  }

  get fatal() {
    return this.#fatal;
  }

  get ignoreBOM() {
    return this.#ignoreBOM;
  }

  /** @param {unknown} input @param {unknown} options */
  decode(input = noBytes, options = undefined) {
    const flush = !host.toDictionary(options).stream;
    const dropsBOM = this.#atStart && !this.#ignoreBOM;
    let bytes = concatBytes(this.#pending, toBytes(input));
    this.#pending = noBytes;
    if (flush) this.#atStart = true;
    let text = "";
    while (bytes.length > 0) {
      const [part, read, valid] = this.#encoding.decode(bytes, flush);
      if (this.#fatal && !valid) throw new TypeError(`The data is not valid ${this.encoding}`);
      if (read === 0) break;
      text += part;
      bytes = bytes.subarray(read);
    }
    if (!flush) {
      this.#pending = bytes.slice();
      this.#atStart &&= text === "";
    }
    return dropsBOM && text.startsWith("\ufeff") ? text.slice(1) : text;
  }
}
