// SHA-256 of 16 KB in JavaScript.
import { sha256 } from "@noble/hashes/sha2";

const data = Uint8Array.from({ length: 16384 }, (_, i) => i * 7);

export function run() {
  return { body: { digest: Array.from(sha256(data).slice(0, 8)) } };
}
