// @ts-check
// The nodes of the service: who runs what where, and how each is doing.

import {
  Badge,
  Empty,
  Heading,
  Id,
  Line,
  Notice,
  Table,
  Time,
  duration,
  html,
} from "./shared/ui.js";
import { Plots } from "./plots.js";
import { plural } from "./verdict.js";

/** @typedef {import("./verdict.js").Verdict} Verdict */

/** Certificates that expire sooner are marked. */
const soonMillis = 30 * 86_400_000;

/**
 * When a certificate expires.
 * @param {{at: string | null, calm: boolean}} p calm: the verdict knows that no renewal is due
 */
export function Expiry({ at, calm }) {
  if (!at) return html`<span>–</span>`;
  const left = Date.parse(at) - Date.now();
  if (left <= 0) return html`<span class="bad nowrap" title=${at}>✗ expired</span>`;
  const soon = !calm && left < soonMillis;
  return html`<span class="nowrap ${soon ? "care" : ""}" title=${at}
    >${soon && "⚠ "}in ${duration(left)}</span
  >`;
}

/** Says on every page that the ledger is not confidential. @param {{virtual?: boolean, nodes: any[]}} p */
export const WeakPlatforms = ({ virtual, nodes }) =>
  html`<div>
    ${(virtual || nodes.some((n) => n.platform === "virtual")) && html`<${Notice} kind="care">⚠ This service runs on the virtual platform: its machines can read and change everything.<//>`}
    ${nodes.some((n) => n.firmwareOnly) && html`<${Notice} kind="care">⚠ The attestation of a node covers only a cloud's firmware, not the program: anybody who rents such a machine could pass for it.<//>`}
  </div>`;

/** A second line in a cell. @param {unknown} text */
const below = (text) => html`<div class="soft small">${text}</div>`;

/** @param {any} n */
function state(n) {
  if (n.status === "Pending")
    return html`<div>
      <${Badge} kind="info">Pending<//>
      ${n.alive === false && below("not heard from lately")}
      ${n.waitsBecause && below(html`<${Line} text=${n.waitsBecause} />`)}
    </div>`;
  if (n.stuck)
    return html`<div>
      <${Badge} kind="bad">Stuck<//>${below(html`<${Line} text=${n.stuck} />`)}
      ${n.primary && below("primary")}
    </div>`;
  if (n.primary) return html`<${Badge} kind="good">Primary<//>`;
  if (n.alive === null) return html`<${Badge}>Trusted<//>`;
  if (!n.alive)
    return html`<${Badge} kind="bad"
      >Silent${n.silentMillis !== null && ` for ${duration(n.silentMillis)}`}<//
    >`;
  return html`<div>
    <${Badge} kind="good">Backup<//>${n.lag !== null && below(`lag ${n.lag.toLocaleString()} tx`)}
    ${n.standby && below("on standby")}
  </div>`;
}

/** What a node was when it last answered. It has no colour: it may be over. @param {any} n */
function formerState(n) {
  let was = n.status.toLowerCase();
  if (n.status === "Trusted" && n.alive !== null) was = n.alive ? "backup" : "silent";
  if (n.stuck) was = "stuck";
  return html`<${Badge}>was ${n.primary ? "primary" : was}<//>`;
}

/** The warning about it is at the top of the page. @param {any} n */
function platform(n) {
  if (n.platform === "virtual")
    return html`<div><${Badge}>virtual<//>${below("not\u00a0confidential")}</div>`;
  if (n.firmwareOnly)
    return html`<div><${Badge}>${n.platform}<//>${below("firmware\u00a0only")}</div>`;
  return n.platform || "–";
}

/** @param {{id: string, name: string}} o */
function operator(o) {
  const id = html`<${Id} id=${o.id} />`;
  return o.name ? html`<div><${Line} text=${o.name} />${below(id)}</div>` : id;
}

/** @param {number} bytes */
const size = (bytes) =>
  bytes < 1e9
    ? `${Math.round(bytes / 1e6)} MB`
    : `${(bytes / 1e9).toFixed(bytes < 1e10 ? 1 : 0)} GB`;

/** The levels of a disk that are not ample. @type {Record<string, [kind: string, word: string]>} */
const levels = { low: ["care", "Low"], reserve: ["bad", "Full"], full: ["bad", "Full"] };

/** @param {{free_bytes: number, size_bytes: number, state: string} | null} d */
function disk(d) {
  if (!d) return "–";
  const [kind, word] = levels[d.state] ?? [];
  const used = d.size_bytes - d.free_bytes;
  return html`<div>
    ${kind ? html`<${Badge} kind=${kind}>${word}<//>` : html`<progress aria-label="Disk used" max=${d.size_bytes} value=${used} />`}
    ${below(html`<span class="nowrap">${size(d.free_bytes)} free</span>`)}
  </div>`;
}

/** Opens the form of the proposal that lets a pending node in. @param {any} n */
function trustButton(n) {
  const today = new Date().toISOString().slice(0, 10);
  // Just after midnight, a slow clock has not reached today.
  const hourAgo = new Date(Date.now() - 3_600_000).toISOString().slice(0, 19) + "Z";
  const from = encodeURIComponent(hourAgo < today ? hourAgo : today);
  const form = `#/new/transition_node_to_trusted/node_id=${encodeURIComponent(n.id)}/valid_from=${from}`;
  return html`<a
    class="button small nowrap"
    href=${form}
    aria-label="Propose to trust ${n.id.slice(0, 8)}"
    >Propose to trust</a
  >`;
}

/** @param {any} n */
const identity = (n) =>
  html`<div>
    ${
      n.name &&
      html`<div>
        <strong><${Line} text=${n.name} /></strong>
      </div>`
    }<${Line} text=${n.address} />${below(html`<${Id} id=${n.id} />`)}
  </div>`;

/** Each restart leaves a retired node behind, so they are folded away. @param {{of: any[]}} p */
const Retired = ({ of }) =>
  of.length > 0 &&
  html`<details>
    <summary>${plural(of.length, "retired node", "retired nodes")}</summary>
    <${Table}
      label="Table of retired nodes"
      head=${["Node", "Operator"]}
      rows=${of.map((n) => [identity(n), n.operator ? operator(n.operator) : "–"])}
    />
  </details>`;

/** @param {any} n */
const isRetired = (n) => n.status === "Retired";

/** @param {{verdict: Verdict, me: any}} p */
export function NodeTable({ verdict: { seen, current, kind }, me }) {
  const canPropose = current && me?.status === "Active";
  const nodes = seen?.nodes ?? [];
  const rows = nodes
    .filter((n) => !isRetired(n))
    .map((n) => [
      identity(n),
      current ? state(n) : formerState(n),
      n.operator ? operator(n.operator) : "–",
      html`<${Line} text=${n.version.replace(/^ccf-[\d.]+-concordat-/, "") || "–"} />`,
      platform(n),
      disk(n.disk),
      canPropose && n.status === "Pending"
        ? trustButton(n)
        : html`<${Expiry} at=${n.expires} calm=${kind === "good"} />`,
    ]);
  const head = ["Node", "State", "Operator", "Version", "Platform", "Disk", "Certificate expires"];
  return html`<div>
    <${Table} label="Table of nodes" head=${head} rows=${rows} />
    <${Retired} of=${nodes.filter(isRetired)} />
  </div>`;
}

/** @param {{verdict: Verdict, me: any}} p */
export function Nodes({ verdict: v, me }) {
  const c = v.current && v.seen?.counts;
  const about = c && `${c.alive} of ${c.trusted} alive. The quorum is ${v.seen?.quorum}.`;
  const old = v.seen && !v.current && html`As last seen, <${Time} ago at=${v.seen.at} />.`;
  return html`<div>
    <${Heading} title="Nodes" about=${about || old} />
    ${
      v.seen
        ? html`<div><${NodeTable} verdict=${v} me=${me} /><${Plots} /></div>`
        : html`<${Empty} title="No node is known yet">They appear once the service answers.<//>`
    }
  </div>`;
}
