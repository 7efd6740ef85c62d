// The one place that touches the globals of the ledger. Only the types
// of @microsoft/ccf-app are used: they vanish in the build, so the bundle is
// this application's code and nothing else.
import type { CCF } from "@microsoft/ccf-app/global.js";

export const ccf = (globalThis as unknown as { ccf: CCF }).ccf;

// Table is a map of JSON values under text keys. It looks its map up on every
// call, so that it can be a constant of a module: interpreters may be reused.
// A host sees the length of each row, so rows take a multiple of rowBytes.
export class Table<T> {
  constructor(private readonly name: string, private readonly rowBytes = 512) {}

  get(key: string): T | undefined {
    const value = ccf.kv[this.name]!.get(ccf.strToBuf(key));
    return value === undefined ? undefined : ccf.bufToJsonCompatible(value);
  }

  has(key: string): boolean {
    return ccf.kv[this.name]!.has(ccf.strToBuf(key));
  }

  set(key: string, value: T): void {
    ccf.kv[this.name]!.set(ccf.strToBuf(key), concordat.paddedJson(value, this.rowBytes));
  }

  // range lists rows in the order of their keys. It costs as much as the rows
  // that it returns, however many the table has.
  range({ prefix, after, limit }: { prefix?: string; after?: string; limit?: number } = {}): [string, T][] {
    const bytes = (text?: string) => (text === undefined ? undefined : ccf.strToBuf(text));
    return concordat.kv
      .range(this.name, { prefix: bytes(prefix), after: bytes(after), limit })
      .map(([key, value]) => [ccf.bufToStr(key), ccf.bufToJsonCompatible(value)]);
  }
}

// sha256 is the digest that receipts carry as claims digest.
export function sha256(text: string): ArrayBuffer {
  return ccf.crypto.digest("SHA-256", ccf.strToBuf(text));
}

export function hex(buffer: ArrayBuffer): string {
  return Array.from(new Uint8Array(buffer), (b) => b.toString(16).padStart(2, "0")).join("");
}

// An endpoint with "web_globals" has this.
declare const crypto: { getRandomValues(bytes: Uint8Array): Uint8Array<ArrayBuffer> };

// newSalt returns 128 random bits in hex.
export function newSalt(): string {
  return hex(crypto.getRandomValues(new Uint8Array(16)).buffer);
}
