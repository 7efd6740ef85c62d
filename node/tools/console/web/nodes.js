// @ts-check
// The nodes of the service, and what they counted in the last day.

import { Fault, Id, Table, html, useCall, useState } from "./shared/ui.js";

/** @param {string | null} date */
function ends(date) {
  if (!date) return "–";
  const days = Math.floor((Date.parse(date) - Date.now()) / 86400000);
  return html`<span class=${days < 30 ? "care" : ""}
    >${days < 30 ? "⚠ " : ""}in ${days} days</span
  >`;
}

/** @param {any} n */
function health(n) {
  if (n.status !== "Trusted") return n.status;
  if (n.primary) return html`<span class="good">✓ primary</span>`;
  if (n.silent_ms === null) return "… not told";
  return n.silent_ms > 5000
    ? html`<span class="bad">✗ silent for ${Math.round(n.silent_ms / 1000)} s</span>`
    : html`<span class="good">✓ backup</span>`;
}

export function Nodes() {
  const { data, error } = useCall("nodes", null, 5);
  if (!data)
    return html`<section>
      <h1>Nodes</h1>
      <${Fault} text=${error} />
    </section>`;
  return html`<section>
    <h1>Nodes</h1>
    <${Fault} text=${error} />
    <${Table}
      label="Nodes"
      head=${["Address", "State", "Lag", "Certificate ends", "Id"]}
      rows=${data.nodes.map((/** @type {any} */ n) => [n.address, health(n), n.lag === null ? "–" : `${n.lag} transactions`, ends(n.ends), html`<${Id} id=${n.id} />`])}
    />
    <p>The service's own certificate ends ${ends(data.ends)}.</p>
    <${Plots} />
  </section>`;
}

/**
 * The plots, in the order of the values in an answer. field is that of the nodes' own history, series
 * that of their metrics: nodes without a history have only those.
 * @type {{title: string, field: string, series?: string, scale?: number}[]}
 */
const kinds = [
  {
    title: "Transactions committed a second",
    field: "committed_seqno",
    series: "concordat_ledger_committed_seqno",
  },
  { title: "Transactions that wait for their commit", field: "uncommitted_transactions" },
  { title: "Requests a second", field: "requests", series: "concordat_http_requests_total" },
  {
    title: "Errors of the node a second",
    field: "requests, 5xx",
    series: "concordat_http_requests_total, code 5xx",
  },
  { title: "Half of the requests take up to, ms", field: "request_seconds_50", scale: 1e3 },
  { title: "99 of 100 requests take up to, ms", field: "request_seconds_99", scale: 1e3 },
  { title: "Connections", field: "sessions", series: "concordat_http_sessions" },
  {
    title: "Memory, MB",
    field: "memory_bytes",
    series: "process_resident_memory_bytes",
    scale: 1e-6,
  },
];

/** What the nodes counted. The pointer on one plot shows the values of that time in all. */
function Plots() {
  const { data, error } = useCall("plots", null, 10);
  const [at, point] = useState(/** @type {number | null} */ (null));
  if (!data) return html`<${Fault} text=${error} />`;
  if (data.at.length < 2)
    return html`<h2>Lately</h2>
      <p>The plots begin in half a minute.</p>`;
  const i = at === null || at >= data.at.length ? data.at.length - 1 : at;
  return html`<section>
    <h2>Lately</h2>
    <${Fault} text=${error} />
    <p class="soft">
      From ${time(data.at[0])} to ${time(data.at[data.at.length - 1])}. Each point is the highest
      value in ${data.step} seconds. The numbers are those of ${time(data.at[i])}.
    </p>
    <div class="plots" onPointerLeave=${() => point(null)}>
      ${kinds.map((k, n) => (data.recorded || k.series) && html`<${Plot} of=${data} kind=${k} n=${n} i=${i} point=${point} />`)}
    </div>
  </section>`;
}

/** @param {{of: any, kind: typeof kinds[0], n: number, i: number, point: (i: number) => void}} p */
function Plot({ of: data, kind: k, n, i, point }) {
  /** @type {{name: string, values: (number | null)[]}[]} */
  const nodes = data.nodes.map((/** @type {any} */ c) => ({
    name: c.name,
    values: c.values[n].map((/** @type {number | null} */ v) => v && v * (k.scale ?? 1)),
  }));
  const top = Math.max(0, ...nodes.flatMap((c) => c.values.map((v) => v ?? 0)));
  const last = data.at.length - 1;
  const [open, show] = useState(false);
  const move = (/** @type {any} */ e) => {
    const box = e.currentTarget.getBoundingClientRect();
    point(Math.round(Math.min(1, Math.max(0, (e.clientX - box.left) / box.width)) * last));
  };
  const x = (1000 * i) / last;
  return html`<section class="plot">
    <h3>${k.title}</h3>
    <svg
      viewBox="0 0 1000 100"
      preserveAspectRatio="none"
      role="img"
      aria-label="${k.title}, at most ${round(top)}"
      onPointerMove=${move}
    >
      <path class="at" d="M${x} 0V100" />
      ${nodes.map((c, j) => html`<path class="line${j % 5}" d=${path(c.values, top || 1)} />`)}
    </svg>
    <ul class="key">
      ${nodes.map(
        (c, j) =>
          html`<li>
            <svg viewBox="0 0 30 10" aria-hidden="true">
              <path class="line${j % 5}" d="M0 5H30" />
            </svg>
            ${c.name}: <strong>${round(near(c.values, i))}</strong>
          </li>`,
      )}
    </ul>
    <p class="soft">
      At most ${round(top)}. From
      <code>${data.recorded ? "/node/metrics/history" : "/node/metrics"}</code>,
      <code>${data.recorded ? k.field : k.series}</code>
    </p>
    <details onToggle=${(/** @type {any} */ e) => show(e.currentTarget.open)}>
      <summary>The numbers of this plot</summary>
      ${open && html`<${Table} label=${k.title} head=${["Time", ...nodes.map((c) => c.name)]} rows=${data.at.map((/** @type {number} */ t, /** @type {number} */ j) => [time(t), ...nodes.map((c) => round(c.values[j]))])} />`}
    </details>
  </section>`;
}

/** @param {number} seconds */
const time = (seconds) => new Date(seconds * 1000).toLocaleTimeString();

/** @param {number | null} n */
const round = (n) => {
  if (n === null) return "–";
  return n < 10 && !Number.isInteger(n) ? n.toFixed(1) : Math.round(n).toLocaleString();
};

/**
 * Nodes count at times of their own, so one point may lack a value that the next one has.
 * @param {(number | null)[]} values
 * @param {number} i
 */
const near = (values, i) => values[i] ?? values[i - 1] ?? null;

/**
 * A line with gaps where the node told nothing.
 * @param {(number | null)[]} values
 * @param {number} top
 */
function path(values, top) {
  let last = -9;
  return values
    .map((v, i) => {
      if (v === null) return "";
      const go = i - last > 2 ? "M" : "L";
      last = i;
      return `${go}${(1000 * i) / (values.length - 1)} ${98 - (96 * v) / top}`;
    })
    .join("");
}
