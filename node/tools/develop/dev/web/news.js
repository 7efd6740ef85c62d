// @ts-check
// The requests as they happen, with what the application printed and threw.

import { Badge, Empty, Text, html } from "./shared/ui.js";
import { named } from "./values.js";

/** @typedef {import("./values.js").Caller} Caller */

/** @param {{of: any[], callers: Caller[]}} p */
export const News = ({ of, callers }) =>
  html`<section class="card">
    <h2>Activity</h2>
    ${!of.length && html`<${Empty} title="No requests yet">Each request to the application appears here.<//>`}
    <ul class="list news" tabindex="0" aria-label="Requests, newest first">
      ${of.map((n) => html`<li key=${n.number}>${n.event ? html`<${Request} of=${n} callers=${callers} />` : html`<span class="soft">${time(n.time)}</span> <${Text} text=${n.remark} />`}</li>`)}
    </ul>
  </section>`;

/** @param {string} at */
const time = (at) => new Date(at).toLocaleTimeString("en-GB");

/** @param {{of: any, callers: Caller[]}} p */
function Request({ of, callers }) {
  const e = of.event;
  const good = e.status < 400;
  return html`<div>
    <div class="row">
      <span class="soft">${time(of.time)}</span>
      <${Badge} kind=${good ? "good" : "bad"}>${e.status}<//>
      <code>${e.method} <bdi>${named(e.path, callers)}</bdi></code>
    </div>
    <div class="row soft small">
      <span>${who(e.caller, callers)}</span>
      ${e.micros > 0 && html`<span>${(e.micros / 1000).toFixed(1)} ms</span>`}
      ${e.runs > 1 && html`<span>ran ${e.runs} times, since it conflicted with others</span>`}
      ${e.transaction_id && html`<a href="#/tx/${e.transaction_id}">Transaction ${e.transaction_id}</a>`}
    </div>
    <${Console} lines=${e.lines} more=${e.more} />
    <${Exception} text=${of.failure} line=${of.line} />
    ${of.refusal && html`<p class="bad"><bdi class="text">${named(of.refusal, callers)}</bdi></p>`}
  </div>`;
}

/**
 * The policy and the beginning of an id, with the name that the sandbox gave.
 * @param {string | undefined} caller
 * @param {Caller[]} callers
 */
export function who(caller, callers) {
  if (!caller) return "anonymous";
  const [policy, id] = caller.split(" ");
  const known = callers.find((c) => id && c.id.startsWith(id));
  return known ? `${known.name} (${policy})` : caller;
}

/** What a script printed. @param {{lines?: any[], more?: number}} p */
export function Console({ lines = [], more = 0 }) {
  if (!lines.length) return "";
  const texts = lines.map((l) => `${l.level.padEnd(5)} ${l.text}`);
  if (more > 0) texts.push(`… and ${more} more lines`);
  return html`<pre tabindex="0" aria-label="Console">${texts.join("\n")}</pre>`;
}

/** An exception, and the source line that threw it. @param {{text?: string, line?: string}} p */
export const Exception = ({ text, line }) =>
  text &&
  html`<div class="notice bad">
    <pre tabindex="0" aria-label="Exception">${text}</pre>
    ${line && html`The line: <code>${line}</code>`}
  </div>`;
