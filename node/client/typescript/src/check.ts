// Checks that give types to decoded JSON and CBOR. Each throws a VerificationError.
import { hex } from "@scure/base";
import { VerificationError } from "./errors.js";

export function check(condition: unknown, otherwise: string): asserts condition {
  if (!condition) throw new VerificationError(otherwise);
}

export function asString(value: unknown): string {
  check(typeof value === "string", "a text is missing");
  return value;
}

export function asBytes(value: unknown): Uint8Array {
  check(value instanceof Uint8Array, "a byte string is missing");
  return value;
}

export function asDigest(value: unknown): Uint8Array {
  check(value instanceof Uint8Array && value.length === 32, "a digest must have 32 bytes");
  return value;
}

export function asHexDigest(value: unknown): Uint8Array {
  return asDigest(hex.decode(asString(value)));
}

export function asArray(value: unknown, min: number, max = min): unknown[] {
  check(Array.isArray(value), "a list is missing");
  check(value.length >= min && value.length <= max, "a list has too many or too few items");
  return value;
}

export function asObject(value: unknown): Record<string, unknown> {
  check(value && typeof value === "object" && !Array.isArray(value), "an object is missing");
  return value as Record<string, unknown>;
}

export function asMap(value: unknown): Map<unknown, unknown> {
  check(value instanceof Map, "a map is missing");
  return value;
}
