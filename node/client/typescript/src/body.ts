// The bytes of a request's body. A value that would not arrive as it is throws.
import { toBytes } from "./bytes.js";

/** Bytes are copied, so that all attempts send the same, whatever the program does meanwhile. */
export async function encodeBody(body: unknown): Promise<{ type?: string; bytes: Uint8Array }> {
  if (body === undefined) return { bytes: new Uint8Array() };
  if (typeof body === "string") {
    if (/\p{Surrogate}/u.test(body)) throw new TypeError("the body has half a surrogate pair");
    return { type: "text/plain", bytes: toBytes(body) };
  }
  if (ArrayBuffer.isView(body) || body instanceof ArrayBuffer || body instanceof Blob) {
    const copy = await new Blob([body as BlobPart]).arrayBuffer();
    return { type: "application/octet-stream", bytes: new Uint8Array(copy) };
  }
  return { type: "application/json", bytes: toBytes(JSON.stringify(body, refuseLoss)) };
}

/** `value` is what `toJSON` has made of the member, if it has that method. */
function refuseLoss(this: Record<string, unknown>, name: string, value: unknown): unknown {
  const given = this[name];
  const isOmitted = given === undefined && !Array.isArray(this); // as an optional member is
  const lost = given instanceof Date && value === null ? "an invalid Date" : describeLoss(value);
  if (isOmitted || !lost) return value;
  const place = name ? `the member ${JSON.stringify(name)}` : "the body";
  throw new TypeError(`JSON would lose ${place}, which is ${lost}: convert it first`);
}

function describeLoss(value: unknown): string | undefined {
  if (value === null || typeof value === "string" || typeof value === "boolean") return undefined;
  if (typeof value === "number") return Number.isFinite(value) ? undefined : String(value);
  if (typeof value !== "object") return `of type ${typeof value}`;
  if (Array.isArray(value)) return undefined;
  if (typeof (value as PromiseLike<unknown>).then === "function") return "a promise without await";
  const tag = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (tag !== "Object") return `of type ${tag}`;
  if (Symbol.iterator in value || Symbol.asyncIterator in value) return "a collection or stream";
  const prototype: unknown = Object.getPrototypeOf(value);
  const isPlain = !prototype || !Object.getPrototypeOf(prototype); // also of another realm
  return isPlain || Object.keys(value).length > 0 ? undefined : "an object without public fields";
}
