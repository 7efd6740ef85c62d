// The random values of the Web Cryptography API.

/** @type {import("./install.js").Host} */
let host;

/** @param {typeof host} given */
export function connect(given) {
  host = given;
  host.defineInterface(Crypto);
  return { crypto: new Crypto() };
}

class Crypto {
  /** @param {unknown} array */
  getRandomValues(array) {
    if (!ArrayBuffer.isView(array) || host.className(array.buffer) !== "ArrayBuffer") {
      throw new TypeError("The argument must be a typed array that is not shared");
    }
    if (!/^(Big|Int|Uint)/.test(`${host.className(array)}`)) {
      throw host.newException("TypeMismatchError", "The array must hold integers");
    }
    const filled = host.fillRandom(array);
    if (!filled) throw host.newException("QuotaExceededError", "The array exceeds 65536 bytes");
    return array;
  }

  randomUUID() {
    /** @type {any} TypeScript does not know toHex yet. */
    const bytes = new Uint8Array(16);
    host.fillRandom(bytes);
    bytes[6] = (bytes[6] & 0x0f) | 0x40; // the version
    bytes[8] = (bytes[8] & 0x3f) | 0x80; // the variant
    return bytes.toHex().replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  }
}
