// @ts-check
// What a proposal would change, and what is different since somebody looked.

import { Code, Diff, Id, Incomplete, Line, Notice, html } from "./shared/ui.js";

/** Tables whose rows people read: what a row is. All others go by their names. */
const known = /** @type {Record<string, string>} */ ({
  "public:ccf.gov.modules": "File of the application",
  "public:ccf.gov.endpoints": "Endpoint of the application",
  "public:ccf.gov.members.certs": "Certificate of a member",
  "public:ccf.gov.users.certs": "Certificate of a user",
  "public:ccf.gov.nodes.endorsed_certificates": "Certificate of a node",
  "public:ccf.gov.tls.ca_cert_bundles": "Certificates of authorities",
  "public:ccf.gov.constitution": "Constitution",
});

/** @param {{of: any, table: string}} p */
const Row = ({ of: r, table }) =>
  html`<div>
    <h3>
      ${known[table] ?? html`<code><${Line} text=${table} /></code>`} <${Line} text=${r.key} /> is
      ${r.change}
    </h3>
    ${r.omitted > 0 && html`<${Incomplete}>the last ${r.omitted} lines of this row are not shown.<//>`}
    <${Diff} lines=${r.lines ?? []} />
  </div>`;

/** Code comes last, so that a long file cannot push a short row out of sight. @param {any} t */
const rank = (t) => Number(/^public:ccf\.gov\.(modules|constitution)$/.test(t.table));

/** What would be different. Nothing of it is folded away. @param {{of: any}} p */
export function Effects({ of: p }) {
  const tables = [...p.changes].sort((a, b) => rank(a) - rank(b));
  return html`<section>
    <h2>What it would change</h2>
    <p class="soft">As tried on the state of transaction ${p.transactionId}.</p>
    ${p.effects.map((/** @type {any} */ e) => html`<p><${Line} text=${e.text} /></p>`)}
    ${p.drops.length > 0 && html`<${Notice} kind="care">Open proposals that would be dropped: ${p.drops.map((/** @type {string} */ id) => html`<${Id} id=${id} /> `)}<//>`}
    ${p.applies && !p.changes.length && !p.truncated && html`<p>No table would be different.</p>`}
    ${tables.map((t) => t.rows.map((/** @type {any} */ r) => html`<${Row} of=${r} table=${t.table} />`))}
  </section>`;
}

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
  if (d.summary) add("it opens the service that is described below", d.summary);
  if (!p) return all;
  if (!p.valid) add(`it is not valid: ${p.refusal}`);
  if (p.failure) add(`it would fail: ${p.failure}`);
  for (const { text } of [...p.warnings, ...p.effects]) add(text);
  for (const id of p.drops) add(`it would drop proposal ${id}`);
  for (const t of p.changes)
    for (const r of t.rows)
      add(
        `${known[t.table] ?? t.table} ${r.key} is ${r.change}`,
        (r.lines ?? []).filter((/** @type {string} */ l) => l[0] !== "+").join("\n"),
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
