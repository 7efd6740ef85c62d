// @ts-check
// What a proposal would change, and what is different since somebody looked.

import { Card, Code, Id, Incomplete, Line, Notice, html, useState } from "./shared/ui.js";

const constitutionTable = "public:ccf.gov.constitution";

/** The tables that list code, and that of the upgrade. */
const upgradeTables =
  /^public:ccf\.gov\.nodes\.(upgrade|code_ids|(virtual|snp)\.(host_data|measurements))$/;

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

/** An effect. Majority and threshold are what a voter must not miss. @param {any} e */
const effect = (e) =>
  e.name === "numbers"
    ? html`<li>
        <strong><${Line} text=${e.text} /></strong>
      </li>`
    : html`<li><${Line} text=${e.text} /></li>`;

/** What follows from the actions, by a dry run. @param {{of: any}} p */
export const Consequences = ({ of: p }) =>
  p.effects.length + p.drops.length + (p.assumedYes?.length ?? 0) > 0 &&
  html`<ul class="points">
    ${p.effects.map(effect)}
    ${p.drops.length > 0 && html`<li>Open proposals that would be dropped: ${p.drops.map((/** @type {string} */ id) => html`<${Id} id=${id} /> `)}</li>`}
    ${p.assumedYes && html`<li>This preview assumes a yes of ${p.assumedYes.map((/** @type {string} */ id) => html`<${Id} id=${id} /> `)}</li>`}
  </ul>`;

/** Rows that are drawn once somebody asks for them. @param {{title: string, of: any[]}} p */
function Folded({ title, of }) {
  const [open, set] = useState(false);
  return (
    of.length > 0 &&
    html`<details onToggle=${(/** @type {any} */ e) => set(e.target.open)}>
      <summary>${title}</summary>
      ${open && of.map((r) => html`<${RowDiff} of=${r} />`)}
    </details>`
  );
}

/**
 * The rows that would be different. Two things are folded away: the changes of a constitution that
 * the verdict on it accounts for, and the rows that only repeat what the page says of an upgrade.
 * @param {{of: any, diffs: any[] | null, constitution: any, upgrade?: boolean}} p
 */
export function Changes({ of: p, diffs, constitution: c, upgrade = false }) {
  const all = diffs ?? [];
  const judged = all.filter((r) => r.table === constitutionTable && (c?.genuine || c?.deviation));
  const said = all.filter((r) => upgrade && upgradeTables.test(r.table));
  const shown = all.filter((r) => !judged.includes(r) && !said.includes(r));
  return html`<section>
    <h2>What it would change</h2>
    <p class="soft">From a dry run on the state of transaction ${p.transactionId}.</p>
    ${p.applies && !diffs && !p.truncated && html`<p>No table would be different.</p>`}
    ${c?.deviation && html`<${RowDiff} of=${c.deviation} />`}
    ${shown.map((r) => html`<${RowDiff} of=${r} />`)}
    <${Folded} title="The rows of the upgrade" of=${said} />
    <${Folded} title="All changes from the constitution in force" of=${judged} />
  </section>`;
}

/** The warnings of a preview that have a rank. @param {any} p @param {string} rank @returns {any[]} */
const ranked = (p, rank) => p?.warnings.filter((/** @type {any} */ w) => w.rank === rank) ?? [];

/** The serious warnings of a preview. @param {{of: any}} p */
export const Dangers = ({ of: p }) =>
  html`<div>
    ${ranked(p, "danger").map((w) => html`<${Notice} kind="bad"><strong>✗ Serious:</strong> <${Line} text=${w.text} /><//>`)}
  </div>`;

/** The warnings of a preview, the weightiest first. @param {{of: any}} p */
export function Warnings({ of: p }) {
  const notes = ranked(p, "note");
  return html`<div class="warnings">
    <${Dangers} of=${p} />
    ${ranked(p, "caution").map((w) => html`<${Notice} kind="care"><strong>⚠ To check:</strong> <${Line} text=${w.text} /><//>`)}
    ${
      notes.length > 0 &&
      html`<${Card} title="To know">
        <ul class="points">
          ${notes.map((w) => html`<li><${Line} text=${w.text} /></li>`)}
        </ul>
      <//>`
    }
  </div>`;
}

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

/**
 * Returns the names that the member has typed, and a field that asks for those of the dangers.
 * @param {string[] | null | undefined} dangers
 */
export function useAcceptance(dangers) {
  const [typed, setTyped] = useState("");
  const accepted = typed.split(/[\s,]+/).filter(Boolean);
  const missing = (dangers ?? []).filter((name) => !accepted.includes(name));
  const field = dangers?.length
    ? html`<p>
        <label for="accepted">
          This may let more parties read, or lose data. To accept that, type
          ${" "}<code>${dangers.join(" ")}</code>
        </label>
        <input
          id="accepted"
          type="text"
          autocomplete="off"
          spellcheck="false"
          value=${typed}
          onInput=${(/** @type {any} */ e) => setTyped(e.target.value)}
        />
      </p>`
    : null;
  return { accepted, isMissing: missing.length > 0, field };
}
