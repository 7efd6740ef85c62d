// The assertions of "concordat:test".

import { findDifference } from "concordat:harness";

/** @import {Observer, Scenario} from "concordat:test" */

class AssertionError extends Error {
  /** @override */
  name = "AssertionError";
}

/** @param {string} finding @param {string} [message] @returns {never} */
function fail(finding, message) {
  throw new AssertionError(message === undefined ? finding : `${message}: ${finding}`);
}

/** @type {Map<unknown, number>} Numbers for values whose content cannot be compared. */
const identities = new Map();

/** @param {unknown} value */
function identify(value) {
  if (!identities.has(value)) identities.set(value, identities.size + 1);
  return `#${identities.get(value)}`;
}

/** Returns the same text for two values if their content is equal. @type {(value: any) => string} */
function render(value) {
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "symbol") return `${String(value)} ${identify(value)}`;
  if (Object(value) !== value) return Object.is(value, -0) ? "-0" : String(value);
  if (Array.isArray(value)) return `[${Array.from(value, render).join(", ")}]`;
  const type = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (type !== "Object") return `${type}(${renderContent(value)})`;
  const members = Object.entries(value).map(([key, item]) => `${render(key)}: ${render(item)}`);
  return `{${members.sort().join(", ")}}`;
}

/** @param {object} value */
function renderContent(value) {
  if (value instanceof Map || value instanceof Set) return [...value].map(render).sort().join(", ");
  if (value instanceof ArrayBuffer) return new Uint8Array(value).join(" ");
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).join(" ");
  }
  if (value instanceof Date) return value.toJSON();
  const hasText = [Error, RegExp, URL, URLSearchParams].some((type) => value instanceof type);
  return hasText ? render(String(value)) : identify(value);
}

/** @param {unknown} value @param {string} [message] */
export function ok(value, message) {
  if (!value) fail(`got ${render(value)}`, message);
}

/** @param {unknown} actual @param {unknown} expected @param {string} [message] */
export function equal(actual, expected, message) {
  if (Object.is(actual, expected)) return;
  deepEqual(actual, expected, message);
  fail("these are two objects with equal content: compare them with deepEqual", message);
}

/** @param {unknown} actual @param {unknown} other @param {string} [message] */
export function notEqual(actual, other, message) {
  if (Object.is(actual, other)) fail(`got ${render(actual)}, want another value`, message);
}

/** @param {unknown} actual @param {unknown} expected @param {string} [message] */
export function deepEqual(actual, expected, message) {
  const [got, want] = [render(actual), render(expected)];
  if (got !== want) fail(`got ${got}, want ${want}`, message);
}

/** @param {unknown} text @param {RegExp} pattern @param {string} [message] */
export function match(text, pattern, message) {
  const matches = typeof text === "string" && pattern.test(text);
  if (!matches) fail(`got ${render(text)}, want a match of ${pattern}`, message);
}

/** @param {() => unknown} run @param {RegExp} [pattern] @param {string} [message] */
export function throws(run, pattern = /^/, message = undefined) {
  if (typeof run !== "function") throw new TypeError("throws needs a function");
  try {
    run();
  } catch (error) {
    match(String(error), pattern, message);
    return;
  }
  fail("nothing was thrown", message);
}

/**
 * @param {Scenario} first @param {Scenario} second @param {{observer: Observer}} options
 * @param {string} [message]
 */
export function alike(first, second, options, message) {
  const observer = options?.observer;
  const caller = typeof observer === "object" ? observer?.caller : undefined;
  if (observer !== "ledger" && observer !== "host" && !caller) {
    throw new TypeError('alike needs {observer}, which is "ledger", "host" or {caller: NAME}');
  }
  const difference = findDifference(first, second, { host: observer !== "ledger", caller });
  if (difference) fail(difference, message);
}
