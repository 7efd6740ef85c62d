// @ts-check
// What several of the explorer's pages show: a verdict, a time, and what a member did.

import { Badge, Code, Line, Text, Time, html } from "./shared/ui.js";

/** The verdicts on a transaction. @type {Record<string, {kind: string, text: string}>} */
export const verdicts = {
  proven: { kind: "good", text: "signed" },
  consistent: { kind: "care", text: "signer not verified" },
  altered: { kind: "bad", text: "altered" },
  unsigned: { kind: "care", text: "not signed yet" },
  unknown: { kind: "care", text: "unknown" },
};

/** @param {{of: string}} p */
export const Sign = ({ of }) =>
  html`<${Badge} kind=${verdicts[of]?.kind ?? "care"}>${verdicts[of]?.text ?? of}<//>`;

/** The time in the signature that covers a transaction. @param {{at?: string}} p */
export const When = ({ at }) =>
  at ? html`<${Time} at=${at} />` : html`<span class="soft nowrap">no signed time</span>`;

export const aboutTime =
  "Times are those in the signature that covers a transaction, by the hosts' clocks. " +
  "The ledger proves the order, not that the clock was right.";

/** Title and reason of a proposal, set apart from what it does. @param {{of: any}} p */
const Words = ({ of: e }) =>
  html`<blockquote class="words">
    <p class="soft small">The proposer's words, which nothing checks</p>
    ${
      e.proposer_title &&
      html`<p>
        <strong>“<${Line} text=${e.proposer_title} />”</strong>
      </p>`
    }
    ${e.proposer_reason && html`<p><${Text} text=${e.proposer_reason} /></p>`}
  </blockquote>`;

/** A run of equal lines once, with its length. The order counts. @param {string[]} lines */
function folded(lines) {
  const runs = /** @type {{line: string, n: number}[]} */ ([]);
  for (const line of lines) {
    const last = runs.at(-1);
    if (last?.line === line) last.n++;
    else runs.push({ line, n: 1 });
  }
  return runs.map(
    ({ line, n }) =>
      html`<li>${n > 1 && html`<strong>${n} times: </strong>`}<${Line} text=${line} /></li>`,
  );
}

/** What a member did. level is that of its headings. @param {{of: any, level: number}} p */
export function Did({ of: e, level }) {
  /** @type {[string, string[] | undefined][]} */
  const lists = [
    ["What it does", e.actions],
    ["Votes", e.voters],
    ["What followed", e.effects],
    ["Remarks", e.remarks],
    ["✗ What is wrong", e.discrepancies],
  ];
  const kind = e.title ?? e.kind[0].toUpperCase() + e.kind.slice(1).replaceAll("_", " ");
  return html`<div class="event">
    <p>
      <strong>${kind}</strong
      >${e.member_id && html` by <${Line} text=${e.member || e.member_id.slice(0, 8)} />`}${e.vote && `: ${e.vote}`}.
      ${e.proposal_id && html`<a href="#/members/${e.proposal_id}">Proposal ${e.proposal_id.slice(0, 8)}</a>`}
      ${e.state && ` was then ${e.state}.`}
      ${e.signed_at && html`<span class="soft">Signed <${Time} at=${e.signed_at} /> by the member's clock.</span>`}
    </p>
    ${e.ballot && !e.vote && html`<${Code} text=${e.ballot} />`}
    ${lists.map(
      ([title, list]) =>
        list &&
        html`<div>
          <h3 aria-level=${level}>${title}</h3>
          <ul class="points">
            ${folded(list)}
          </ul>
        </div>`,
    )}
    ${(e.proposer_title || e.proposer_reason) && html`<${Words} of=${e} />`}
  </div>`;
}
