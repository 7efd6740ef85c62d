// @ts-check
// What a proposal would change, and what is different since somebody looked.

import { Code, Id, Incomplete, Line, Notice, html } from "./shared/ui.js";

/** The classes of lines, by their first character. */
const lineKinds = /** @type {Record<string, string>} */ ({
  "+": "added",
  "-": "removed",
  "@": "skipped",
  "\\": "skipped",
});

/** One file or row, with the numbers of a file's old and new lines. @param {{of: any}} p */
function RowDiff({ of: r }) {
  const count = (/** @type {string} */ sign) =>
    r.lines.filter((/** @type {any} */ l) => l.text[0] === sign && (l.old || l.new)).length;
  return html`<div class="file">
    <div class="row apart">
      <h3>
        ${r.title ?? html`<code><${Line} text=${r.table} /></code>`}
        ${r.key && html`<code><${Line} text=${r.key} /></code>`} is ${r.change}
      </h3>
      <span class="small nowrap"
        ><span class="good">+${count("+")}</span> <span class="bad">−${count("-")}</span></span
      >
    </div>
    ${r.omitted > 0 && html`<${Incomplete}>the last ${r.omitted} lines of this row are not shown.<//>`}
    <div class="lines">
      ${r.lines.map(
        (/** @type {any} */ l) =>
          html`<div class=${lineKinds[l.text[0]] ?? ""}>
            ${r.isFile && html`<div class="at" data-old=${l.old} data-new=${l.new}></div>`}
            <div class="line">${l.text}</div>
          </div>`,
      )}
    </div>
  </div>`;
}

/** What would be different. Nothing of it is folded away. @param {{of: any, diffs: any[] | null}} p */
export const Effects = ({ of: p, diffs }) =>
  html`<section>
    <h2>What it would change</h2>
    <p class="soft">From a dry run on the state of transaction ${p.transactionId}.</p>
    ${p.effects.map((/** @type {any} */ e) => html`<${Notice}><${Line} text=${e.text} /><//>`)}
    ${p.drops.length > 0 && html`<${Notice} kind="care">⚠ Open proposals that would be dropped: ${p.drops.map((/** @type {string} */ id) => html`<${Id} id=${id} /> `)}<//>`}
    ${p.applies && !diffs && !p.truncated && html`<p>No table would be different.</p>`}
    ${diffs?.map((r) => html`<${RowDiff} of=${r} />`)}
  </section>`;

/** The warnings of a preview. @param {{of: any}} p */
export const Warnings = ({ of: p }) =>
  html`<div>
    ${p?.warnings.map((/** @type {any} */ w) => html`<${Notice} kind="care">⚠ <${Line} text=${w.text} /><//>`)}
  </div>`;

/** What a member agrees to by becoming active, or by opening the service. @param {{text: string}} p */
export const Summary = ({ text }) =>
  html`<section>
    <h2>The service that you agree to</h2>
    <${Code} text=${text.trimEnd()} />
  </section>`;

/**
 * What a voter should know about a proposal: sentences, each with all that it stands for. New lines
 * of rows are left out. They follow from the proposal's text, except for the keys of certificates
 * that are made for each preview.
 * @param {any} d
 * @returns {Map<string, string>}
 */
function facts(d) {
  const p = d.preview;
  const all = new Map([[`the proposal is ${d.state}`, ""]]);
  const add = (/** @type {string} */ sentence, more = "") => all.set(sentence, more);
  add(`its text has the digest ${d.digest}`);
  if (d.decides) add(`with your yes it would be ${d.decides}`);
  if (d.incomplete) add(`this page is incomplete: ${d.incomplete}`);
  if (d.unverified) add(d.unverified);
  if (d.opens) add("it opens the service that is described below", d.opens);
  if (!p) return all;
  if (!p.valid) add(`it is not valid: ${p.refusal}`);
  if (p.failure) add(`it would fail: ${p.failure}`);
  for (const { text } of [...p.warnings, ...p.effects]) add(text);
  for (const id of p.drops) add(`it would drop proposal ${id}`);
  for (const r of d.diffs ?? [])
    add(
      `${r.title ?? r.table} ${r.key} is ${r.change}`,
      r.lines.flatMap((/** @type {any} */ l) => (l.text[0] === "+" ? [] : l.text)).join("\n"),
    );
  return all;
}

/**
 * What is different between two looks at a proposal, as sentences.
 * @param {any} before
 * @param {any} now
 */
export function differences(before, now) {
  const [old, all] = [facts(before), facts(now)];
  return [
    ...[...all].filter(([s]) => !old.has(s)).map(([s]) => "Now: " + s),
    ...[...all]
      .filter(([s, more]) => old.has(s) && old.get(s) !== more)
      .map(([s]) => s + ", but from another state than before"),
    ...[...old.keys()].filter((s) => !all.has(s)).map((s) => "No longer: " + s),
  ];
}
