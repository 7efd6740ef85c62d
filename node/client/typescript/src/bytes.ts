// Bytes, text and digests.
import { hex } from "@scure/base";

/** Bytes, or text that stands for its UTF-8. */
export type Data = string | Uint8Array;

export function toBytes(data: Data): Uint8Array {
  return typeof data === "string" ? new TextEncoder().encode(data) : data;
}

export function toText(data: Data): string {
  return typeof data === "string" ? data : new TextDecoder("utf-8", { fatal: true }).decode(data);
}

/** Copies the parts into one new array. */
export function concat(...parts: Data[]): Uint8Array {
  const arrays = parts.map(toBytes);
  const joined = new Uint8Array(arrays.reduce((sum, array) => sum + array.length, 0));
  let offset = 0;
  for (const array of arrays) {
    joined.set(array, offset);
    offset += array.length;
  }
  return joined;
}

/** Copies bytes for a web API, since those refuse views of shared memory. */
export function toBuffer(bytes: Uint8Array): ArrayBuffer {
  return new Uint8Array(bytes).buffer;
}

export function equal(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}

export async function sha256(data: Data): Promise<Uint8Array> {
  return new Uint8Array(await crypto.subtle.digest("SHA-256", toBuffer(toBytes(data))));
}

export async function sha256Hex(data: Data): Promise<string> {
  return hex.encode(await sha256(data));
}
