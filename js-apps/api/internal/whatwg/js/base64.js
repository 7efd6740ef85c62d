// atob and btoa, of the HTML Standard.

/** @type {import("./install.js").Host} */
let host;

/** @param {typeof host} given */
export function connect(given) {
  host = given;
  return { atob, btoa };
}

/** @type {any} TypeScript does not know its methods for base64 yet. */
const Bytes = Uint8Array;

/** @param {unknown} data */
function btoa(data) {
  host.requireArguments(arguments.length, 1);
  const text = `${data}`;
  const bytes = new Bytes(text.length);
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index);
    if (code > 0xff) throw host.newException("InvalidCharacterError", "The text is not Latin-1");
    bytes[index] = code;
  }
  return bytes.toBase64();
}

/** @param {unknown} data */
function atob(data) {
  host.requireArguments(arguments.length, 1);
  const bytes = decode(`${data}`);
  const chunkLength = 4096;
  let text = "";
  for (let start = 0; start < bytes.length; start += chunkLength) {
    text += String.fromCharCode.apply(null, bytes.subarray(start, start + chunkLength));
  }
  return text;
}

/** @param {string} text */
function decode(text) {
  try {
    return Bytes.fromBase64(text);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw host.newException("InvalidCharacterError", "The text is not base64");
  }
}
