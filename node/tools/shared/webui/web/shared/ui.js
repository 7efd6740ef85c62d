// @ts-check
// What all pages share: calls to the program that serves them, the address, and components.

import { html as build, render, useEffect, useRef, useState } from "./vendor/preact.js";

export { useEffect, useRef, useState };

/** @type {WeakMap<TemplateStringsArray, any>} */
const joined = new WeakMap();

/**
 * Markup as in HTML, where the end of a line is a space. The library would drop it. All text in it
 * is made plain, so that no page has to remember which text is from others.
 * @param {TemplateStringsArray} strings
 * @param {unknown[]} values
 */
export function html(strings, ...values) {
  let parts = joined.get(strings);
  if (!parts) joined.set(strings, (parts = strings.map((s) => s.replace(/\s*\n\s*/g, " "))));
  return cleaned(build(parts, ...values));
}

/** @param {any} node @returns {unknown} */
function cleaned(node) {
  if (typeof node === "string") return plain(node);
  if (Array.isArray(node)) return node.map(cleaned);
  if (node?.props?.children) node.props.children = cleaned(node.props.children);
  return node;
}

/** The person did nothing since the last call. Such calls do not keep the key of a member. */
let alone = false;
for (const input of ["keydown", "pointerdown", "wheel"])
  addEventListener(input, () => (alone = false), { capture: true, passive: true });

/** The key lives as long as the tab, so that a page can be loaded again. */
let key = sessionStorage.getItem("key") ?? "";

/**
 * Sends one request to the program. Its refusals are errors with its own sentence.
 * @param {string} name
 * @param {unknown} [args]
 * @returns {Promise<any>}
 */
export const call = (name, args = null) => answer(name, args);

/**
 * Lets something else than this program answer, such as an engine in the page.
 * @param {(name: string, args: unknown) => Promise<any>} by
 */
export function answerWith(by) {
  answer = by;
}

let answer = async (/** @type {string} */ name, /** @type {unknown} */ args) => {
  const headers = { authorization: "Bearer " + key, ...(alone && { "x-alone": "1" }) };
  alone = true;
  const response = await fetch("/api/" + name, {
    method: "POST",
    headers,
    body: JSON.stringify(args),
  }).catch(() => {
    throw new Error(
      "The program that serves this page has exited. Start it again, and open the new address.",
    );
  });
  const body = await response.json();
  if (!response.ok) throw new Error(body.error);
  return body;
};

/** Exchanges the code in the address for a key. The code works once, so it leaves the address. */
async function enter() {
  const find = () => new URLSearchParams(location.hash.slice(1)).get("enter");
  // a new address in the same tab differs only after #, and so loads nothing
  addEventListener("hashchange", () => find() !== null && location.reload());
  const code = find();
  if (code === null) return;
  history.replaceState(null, "", "#/");
  key = (await call("enter", { code })).key;
  sessionStorage.setItem("key", key);
}

/**
 * Shows a page once it has access. Every component has one root element: the library moves
 * fragments that grow.
 * @param {unknown} page
 */
export async function begin(page) {
  const problem = await enter().then(
    () => "",
    (/** @type {Error} */ e) => e.message,
  );
  show(
    problem
      ? html`<main>
          <h1>Concordat</h1>
          <${Fault} text=${problem} />
        </main>`
      : page,
  );
}

/** Shows a page at once. @param {unknown} page */
export function show(page) {
  const root = /** @type {HTMLElement} */ (document.getElementById("page"));
  root.replaceChildren();
  render(page, root);
}

/**
 * The part of the address after #, as its words: #/proposals/12 is ["proposals", "12"].
 * @returns {string[]}
 */
export function useRoute() {
  const read = () => location.hash.replace(/^#\/?/, "").split("/").map(decodeURIComponent);
  const [route, set] = useState(read());
  useEffect(() => {
    const moved = () => set(read());
    addEventListener("hashchange", moved);
    return () => removeEventListener("hashchange", moved);
  }, []);
  return route;
}

/**
 * The answer of a call that only reads. It is asked again when args change, on reload, and every few
 * seconds if wanted; meanwhile the old answer stays. reload returns the new one, or nothing.
 * @param {string} name
 * @param {unknown} [args]
 * @param {number} [seconds]
 * @returns {{data: any, error: string, reload: () => Promise<any>}}
 */
export function useCall(name, args = null, seconds = 0) {
  const [state, set] = useState({ data: /** @type {any} */ (null), error: "", of: "" });
  const of = name + JSON.stringify(args);
  const calls = useRef({ sent: 0, shown: 0 }).current;
  const reload = () => {
    const n = ++calls.sent;
    // A late answer does not replace that of a later call.
    const keep = (/** @type {Parameters<typeof set>[0]} */ next) => {
      if (n < calls.shown) return;
      calls.shown = n;
      set(next);
    };
    return call(name, args).then(
      (data) => {
        keep({ data, error: "", of });
        return data;
      },
      (/** @type {Error} */ e) =>
        keep((old) => ({ data: old.of === of ? old.data : null, error: e.message, of })),
    );
  };
  useEffect(() => {
    // One at a time: calls that wait for a service would use up the browser's connections.
    let busy = false;
    const poll = async () => {
      if (busy) return;
      busy = true;
      await reload();
      busy = false;
    };
    poll();
    if (!seconds) return undefined;
    const timer = setInterval(poll, seconds * 1000);
    return () => clearInterval(timer);
  }, [of, seconds]);
  return state.of === of ? { ...state, reload } : { data: null, error: "", reload };
}

/** A character as its code. @param {string} c */
const escaped = (c) => `\\u{${/** @type {number} */ (c.codePointAt(0)).toString(16)}}`;

/** Characters that turn the direction in which the rest is read, hide it, or leave no ink. */
const unprintable = /[^\p{L}\p{M}\p{N}\p{P}\p{S}\p{Zs}\n\t]|[\p{DI}\u2800]/gu;

/**
 * Text of others with codes for what does not print, as in the terminal. A long run of blanks is
 * counted, so that it cannot push the rest out of sight.
 * @param {string} text
 */
const plain = (text) =>
  text
    .replace(unprintable, escaped)
    .replace(/[\p{Zs}\t]{42,}/gu, (run) => `⟨${run.length} spaces⟩`);

/** Text from others, which may be written from right to left. @param {{text: string}} p */
export const Text = ({ text }) => html`<bdi class="text">${text}</bdi>`;

/** The same for a name or a sentence: it cannot begin a line of its own. @param {{text?: string}} p */
export const Line = ({ text = "" }) => html`<${Text} text=${text.replaceAll("\n", "\\n")} />`;

/** An id, shortened; the whole one is its title, and can be copied. @param {{id: string}} p */
export const Id = ({ id }) => html`<span class="id" title=${id}>${id.slice(0, 8)}</span>`;

/**
 * A member, user or node.
 * @param {{of: {id: string, name?: string}}} p
 */
export const Who = ({ of }) =>
  html`${of.name ? html`<${Line} text=${of.name} /> ` : ""}<${Id} id=${of.id} />`;

/** @param {{kind?: string, children?: unknown}} p */
export const Notice = ({ kind = "", children }) =>
  html`<div class="notice ${kind}">${children}</div>`;

/**
 * The top of every page. children stand at its right end.
 * @param {{name?: string, links: {href: string, title: unknown, current: boolean}[],
 *   children?: unknown}} p
 */
export const Header = ({ name, links, children }) =>
  html`<header>
    <strong>Concordat${name && html` <span>${name}</span>`}</strong>
    <nav aria-label="Pages">
      ${links.map((l) => html`<a href=${l.href} aria-current=${l.current ? "page" : undefined}>${l.title}</a>`)}
    </nav>
    <div class="who">${children}</div>
  </header>`;

/** The title of a page, a line about it, and its buttons. @param {{title: unknown, about?: unknown, children?: unknown}} p */
export const Heading = ({ title, about, children }) =>
  html`<div class="heading">
    <div>
      <h1>${title}</h1>
      ${about && html`<p class="soft">${about}</p>`}
    </div>
    ${children && html`<div class="row">${children}</div>`}
  </div>`;

/** What says the same as the colour of a state. @type {Record<string, string>} */
const signs = { good: "✓ ", care: "⚠ ", bad: "✗ " };

/** A state in a word or two. kind is good, care, bad, info or none. @param {{kind?: string, children?: unknown}} p */
export const Badge = ({ kind = "", children }) =>
  html`<span class="badge ${kind}">${signs[kind]}${children}</span>`;

/** The same signs as drawings. @type {Record<string, string>} */
const drawings = { good: "M4 13l5 5L20 7", care: "M12 4v10m0 6v0", bad: "M5 5l14 14M19 5L5 19" };

/** The verdict with which a page opens, as its h1. @param {{kind?: string, title: unknown, children?: unknown}} p */
export const Banner = ({ kind = "", title, children }) =>
  html`<div class="banner ${kind}">
    <svg viewBox="0 0 24 24" aria-hidden="true">
      <path d=${drawings[kind] ?? "M12 4v0m0 6v10"} />
    </svg>
    <div>
      <h1>${title}</h1>
      ${children}
    </div>
  </div>`;

/** @param {{title?: unknown, children?: unknown}} p */
export const Card = ({ title, children }) =>
  html`<section class="card">${title && html`<h2>${title}</h2>`}${children}</section>`;

/** Figures in tiles. @param {{of: {name: string, value: unknown, note?: unknown}[]}} p */
export const Stats = ({ of }) =>
  html`<dl class="stats">
    ${of.map(
      (s) =>
        html`<div class="stat">
          <dt>${s.name}</dt>
          <dd>${s.value}</dd>
          ${s.note && html`<dd>${s.note}</dd>`}
        </div>`,
    )}
  </dl>`;

/** Names and values in two columns. Pairs that are false are left out. @param {{of: any[]}} p */
export const Facts = ({ of }) =>
  html`<dl class="facts">
    ${of.filter(Boolean).map(
      ([name, value]) =>
        html`<dt>${name}</dt>
          <dd>${value}</dd>`,
    )}
  </dl>`;

/** Stands where a list has nothing, and says how to fill it. @param {{title: string, children?: unknown}} p */
export const Empty = ({ title, children }) =>
  html`<div class="empty"><strong>${title}</strong>${children}</div>`;

/** A duration in its largest unit: 45 s, 3 min, 5 h, 12 days. @param {number} ms */
export function duration(ms) {
  const s = Math.max(0, Math.round(ms / 1000));
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min`;
  return s < 2 * 86400 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} days`;
}

/** The format of a moment. It names the zone, since members sit in several. */
const moments = new Intl.DateTimeFormat(undefined, {
  year: "numeric",
  month: "short",
  day: "numeric",
  hour: "numeric",
  minute: "2-digit",
  second: "2-digit",
  timeZoneName: "short",
});

/**
 * A moment in the reader's time zone, or how long ago it was. Its title is the time in UTC.
 * @param {{at: string | number, ago?: boolean}} p at is RFC 3339, or milliseconds since 1970
 */
export function Time({ at, ago = false }) {
  const date = new Date(at);
  if (Number.isNaN(date.getTime())) return html`<span>–</span>`;
  const past = Date.now() - date.getTime();
  const text = ago && past > -1000 ? `${duration(past)} ago` : moments.format(date);
  const utc = date.toISOString();
  return html`<time datetime=${utc} title=${utc}>${text}</time>`;
}

/** What went wrong, read out when it appears. @param {{text: string}} p */
export const Fault = ({ text }) =>
  html`<div role="alert">${text && html`<${Notice} kind="bad">${text}<//>`}</div>`;

/** Code or data of others, in lines as those of a difference. @param {{text: string}} p */
export const Code = ({ text }) =>
  html`<pre class="code">${text.split("\n").map((l) => html`<div>${l}</div>`)}</pre>`;

/** Says that a view leaves something out. It comes first. @param {{children?: unknown}} p */
export const Incomplete = ({ children }) =>
  html`<${Notice} kind="bad"><strong>⚠ Incomplete:</strong> ${children}<//>`;

/** A word as a shell reads it. @param {string} text */
export const quoted = (text) =>
  /^[\w./:@%+=,-]+$/.test(text) ? text : "'" + text.replaceAll("'", `'\\''`) + "'";

/** The command that does the same as a button. @param {{line: string, as?: string}} p */
export function Command({ line, as = "as a command" }) {
  const [copied, set] = useState(false);
  const copy = () =>
    navigator.clipboard.writeText(line).then(
      () => set(true),
      () => set(false),
    );
  return html`<details>
    <summary>${"The same " + as}</summary>
    <pre>${line}</pre>
    <button onClick=${copy}>${copied ? "Copied" : "Copy"}</button>
  </details>`;
}

/**
 * A table that becomes lines on narrow screens.
 * @param {{head: string[], rows: unknown[][], label: string}} p
 */
export const Table = ({ head, rows, label }) =>
  html`<div class="frame" tabindex="0" role="region" aria-label=${label}>
    <table class="rows">
      <thead>
        <tr>
          ${head.map((h) => html`<th scope="col">${h}</th>`)}
        </tr>
      </thead>
      <tbody>
        ${rows.map(
          (cells) =>
            html`<tr>
              ${cells.map((c, i) => html`<td data-head=${head[i]}><span>${c}</span></td>`)}
            </tr>`,
        )}
      </tbody>
    </table>
  </div>`;

/**
 * A button that does something once at a time, and shows what went wrong.
 * @param {{act: () => Promise<unknown>, main?: boolean, children?: unknown, disabled?: boolean}} p
 */
export function Act({ act, main = false, disabled = false, children }) {
  const [state, set] = useState({ busy: false, error: "" });
  const run = async () => {
    set({ busy: true, error: "" });
    try {
      await act();
      set({ busy: false, error: "" });
    } catch (e) {
      set({ busy: false, error: e instanceof Error ? e.message : String(e) });
    }
  };
  return html`<span
    ><button class=${main ? "main" : ""} disabled=${disabled || state.busy} onClick=${run}>
      ${state.busy ? "…" : children}</button
    ><${Fault} text=${state.error}
  /></span>`;
}
