// @ts-check
// What this organisation's follower has verified, and its alerts.

import {
  Empty,
  Fault,
  Heading,
  Id,
  Notice,
  Stats,
  Text,
  Time,
  html,
  useCall,
} from "./shared/ui.js";

/**
 * @typedef {{kind: string, text: string, since: string}} Alert
 * @typedef {{from: string, member_id?: string, transaction_id?: string, finding: string, text: string}} Root
 * @typedef {{name: string, commit?: string, fault?: string}} Source
 * @typedef {{at: string, verified: string, remembered: string, recorded_on_ledger: number, lag: number,
 *   alerts: Alert[] | null, roots: Root[] | null, sources: Source[] | null,
 *   recovered?: {alert?: Alert}}} Status
 * @typedef {{memory: string, status: Status | null, stale: boolean, fault?: string}} Watched
 */

/** @type {Record<string, string>} */
const titles = {
  fork: "Fork",
  turned_back: "Rollback detected",
  evidence_weaker: "Weaker evidence",
  stands_still: "Stalled",
  lag: "Lag",
  trouble: "Trouble",
  other_root: "Another root",
  code_changed: "New code",
  certificate: "Certificate",
  vote: "Your vote",
  clock: "Clock",
  recovered: "Recovered",
};

/** @param {Alert} a */
const grave = (a) => ["fork", "turned_back", "evidence_weaker"].includes(a.kind);

/** @param {string} date */
const time = (date) => html`<${Time} at=${date} />`;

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
    <${Heading}
      title="Follower"
      about="It verifies the ledger as it grows, and detects forks and rollbacks."
    />
    <${Fault} text=${error} />
    ${
      data?.length === 0 &&
      html`<${Empty} title="No follower of yours is known on this machine">
        Start one with <code>concordat follow</code>, or name its folder with --memory.
      <//>`
    }
    ${data?.map((/** @type {Watched} */ w) => html`<${Follower} of=${w} />`)}
  </section>`;
}

/** @param {Alert} a */
const alertNotice = (a) =>
  html`<${Notice} kind=${grave(a) ? "bad" : "care"}
    ><strong>${grave(a) ? "✗" : "⚠"} ${titles[a.kind] ?? a.kind}</strong>
    <span class="soft">since ${time(a.since)}</span><br /><${Text} text=${a.text}
  /><//>`;

/** @param {Root} r */
const rootItem = (r) =>
  html`<li>
    ${r.member_id && r.finding !== "stranger" ? html`<span>Member <${Id} id=${r.member_id} />, up to ${r.transaction_id}</span>` : html`<${Text} text=${r.from} />`}<br />
    ${r.finding === "agrees" ? html`<span class="good">✓ on this ledger</span>` : html`<span class=${r.finding === "fork" ? "bad" : "soft"}><${Text} text=${`${r.finding.replace("_", " ")}: ${r.text}`} /></span>`}
  </li>`;

/** @param {Source} s */
const sourceItem = (s) =>
  html`<li>
    <${Text} text=${s.name} /><br />
    ${s.fault ? html`<span class="care">⚠ <${Text} text=${s.fault} /></span>` : html`<span class="good">✓ has committed ${s.commit ?? "nothing"}</span>`}
  </li>`;

/** @param {{of: Watched}} p */
function Follower({ of: { memory, status: s, stale, fault } }) {
  if (!s) return html`<${Fault} text=${fault ?? ""} />`;
  const alerts = (s.alerts ?? []).concat(s.recovered?.alert ?? []);
  const figures = [
    { name: "Verified up to", value: s.verified || "–" },
    { name: "Lag", value: s.lag.toLocaleString(), note: "committed transactions" },
    {
      name: "Rollback detection up to",
      value: s.remembered || "–",
      note: "a recovered service that lacks this gets no vote from you",
    },
  ];
  return html`<div>
    ${stale && html`<${Notice} kind="bad">✗ The follower does not run. This is what it knew at ${time(s.at)}.<//>`}
    <${Stats} of=${figures} />
    <p class="soft small">
      <${Text} text=${memory} /><br />
      ${s.recorded_on_ledger > 0 && `Your root of ${s.recorded_on_ledger} is recorded on the ledger.`}
    </p>
    <h2>Alerts</h2>
    ${alerts.length ? alerts.map(alertNotice) : html`<${Empty} title="No alerts" />`}
    <h2>Roots of other followers</h2>
    ${
      s.roots?.length
        ? html`<ul class="list">
            ${s.roots.map(rootItem)}
          </ul>`
        : html`<${Empty} title="No roots">With --roots, followers find a fork at once.<//>`
    }
    <h2>Sources</h2>
    <ul class="list">
      ${s.sources?.map(sourceItem)}
    </ul>
  </div>`;
}
