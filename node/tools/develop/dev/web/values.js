// @ts-check
// Values as a developer reads and writes them: JSON is indented, and {user0} stands for an id.

import { html } from "./shared/ui.js";

/** @typedef {{name: string, id: string}} Caller */

/** @param {string} text */
export function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Indents JSON token by token: parsing it would round large numbers. @param {string} text */
export function indent(text) {
  if (!/^\s*[[{]/.test(text) || !isJSON(text)) return text;
  let depth = 0;
  const line = () => "\n" + "  ".repeat(Math.min(depth, 20));
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (["{", "[", ","].includes(token)) return token + line();
    if (["}", "]"].includes(token)) return line() + token;
    return token === ":" ? ": " : token.trim();
  });
}

/**
 * Replaces names in braces, as `concordat call` does. Unknown ones stay.
 * @param {string} text
 * @param {Caller[]} names
 */
export const expand = (text, names) =>
  text.replace(
    /\{([\p{L}\p{N}_-]+)\}/gu,
    (all, name) => names.find((c) => c.name === name)?.id ?? all,
  );

/** A text with names in place of known ids. @param {string} text @param {Caller[]} callers */
export const named = (text, callers) =>
  text.split(/\b([0-9a-f]{64})\b/).map((part) => {
    const known = callers.find((c) => c.id === part);
    return known ? html`<span class="name" title=${part}>${`{${known.name}}`}</span>` : part;
  });

/** A body. @param {{text: string, label: string, callers: Caller[]}} p */
export const Body = ({ text, label, callers }) =>
  html`<pre tabindex="0" role="group" aria-label=${label}>${named(indent(text), callers)}</pre>`;

/** A key or value of a table. @param {string | null | undefined} text @param {Caller[]} callers */
export const cell = (text, callers) =>
  text === null || text === undefined
    ? html`<span class="soft">nothing</span>`
    : html`<bdi class="text value">${named(indent(text), callers)}</bdi>`;
