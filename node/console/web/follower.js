// @ts-check
// What this organisation's follower has verified, and its alerts.

import { Command, Fault, Id, Notice, Table, Text, html, useCall } from "./shared/ui.js";

/**
 * @typedef {{kind: string, text: string, since: string}} Alert
 * @typedef {{from: string, member_id?: string, transaction_id?: string, finding: string, text: string}} Root
 * @typedef {{name: string, commit?: string, fault?: string}} Source
 * @typedef {{at: string, verified: string, remembered: string, recorded_on_ledger: number, lag: number,
 *   alerts: Alert[] | null, roots: Root[] | null, sources: Source[] | null}} Status
 * @typedef {{memory: string, status: Status | null, stale: boolean, fault?: string}} Watched
 */

/** @type {Record<string, string>} */
const titles = {
  fork: "Fork",
  turned_back: "Turned back",
  evidence_weaker: "Weaker evidence",
  stands_still: "Stands still",
  lag: "Lag",
  trouble: "Trouble",
  other_root: "Another root",
  code_changed: "New code",
  certificate: "Certificate",
  vote: "Your vote",
  clock: "Clock",
};

/** @param {Alert} a */
const grave = (a) => ["fork", "turned_back", "evidence_weaker"].includes(a.kind);

/** @param {string} date */
const time = (date) => new Date(date).toLocaleString();

/**
 * Points to the follower's page from all others, if the ledger cannot be trusted as before.
 * @param {{of: Watched[] | null}} p
 */
export function Alarm({ of }) {
  const first = of?.flatMap((w) => w.status?.alerts ?? []).find(grave);
  return (
    first &&
    html`<${Notice} kind="bad"
      >✗ ${titles[first.kind]}: <a href="#/follower">see what your follower found</a><//
    >`
  );
}

export function Followers() {
  const { data, error } = useCall("followers", null, 2);
  return html`<section>
    <h1>Follower</h1>
    <${Fault} text=${error} />
    ${
      data?.length === 0 &&
      html`<div>
        <p>
          No follower of yours is known on this machine. A follower verifies the ledger while it
          grows, and remembers how far it had come. Start one, or name its folder with --memory.
        </p>
        <${Command} line="concordat follow --help" />
      </div>`
    }
    ${data?.map((/** @type {Watched} */ w) => html`<${Follower} of=${w} />`)}
  </section>`;
}

/** @param {Alert} a */
const alertRow = (a) => [
  html`<span class=${grave(a) ? "bad" : "care"}
    >${grave(a) ? "✗" : "⚠"}${"\u00a0"}${titles[a.kind] ?? a.kind}</span
  >`,
  html`<${Text} text=${a.text} />`,
  time(a.since),
];

/** @param {Root} r */
const rootRow = (r) => [
  r.member_id && r.finding !== "stranger"
    ? html`<${Id} id=${r.member_id} />`
    : html`<${Text} text=${r.from} />`,
  r.transaction_id ?? "–",
  r.finding === "agrees"
    ? html`<span class="good">✓ on this ledger</span>`
    : html`<span class=${r.finding === "fork" ? "bad" : ""}
        ><${Text} text=${`${r.finding.replace("_", " ")}: ${r.text}`}
      /></span>`,
];

/** @param {Source} s */
const sourceRow = (s) => [
  html`<${Text} text=${s.name} />`,
  s.commit ?? "–",
  s.fault ? html`<${Text} text=${s.fault} />` : html`<span class="good">✓ agrees</span>`,
];

/** @param {{of: Watched}} p */
function Follower({ of: { memory, status: s, stale, fault } }) {
  if (!s) return html`<${Fault} text=${fault ?? ""} />`;
  return html`<div>
    ${stale && html`<${Notice} kind="bad">✗ The follower does not run. This is what it knew at ${time(s.at)}.<//>`}
    <p>
      It has verified the ledger up to <strong>${s.verified || "nothing"}</strong>, and lacks
      ${s.lag} committed transactions. It remembers <strong>${s.remembered || "nothing"}</strong>: a
      recovered service that lacks this gets no vote from you.
      ${s.recorded_on_ledger > 0 && `Your root of ${s.recorded_on_ledger} is recorded on the ledger.`}
    </p>
    <p class="soft"><${Text} text=${memory} /></p>
    <h2>Alerts</h2>
    ${s.alerts?.length ? html`<${Table} label="Alerts" head=${["Kind", "What happened", "Since"]} rows=${s.alerts.map(alertRow)} />` : html`<p class="good">✓ No alerts.</p>`}
    <h2>Roots of other followers</h2>
    ${s.roots?.length ? html`<${Table} label="Roots of other followers" head=${["From", "Up to", "Finding"]} rows=${s.roots.map(rootRow)} />` : html`<p>It has none. With --roots, followers find a fork at once.</p>`}
    <h2>Sources</h2>
    <${Table}
      label="Sources"
      head=${["Source", "Committed", "State"]}
      rows=${(s.sources ?? []).map(sourceRow)}
    />
  </div>`;
}
