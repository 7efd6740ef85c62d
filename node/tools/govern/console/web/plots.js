// @ts-check
// What the nodes counted in the last day. uPlot draws; the pointer, the keys and the text are ours.
/// <reference path="./vendor/uplot.d.ts" />
/* global uPlot */

import {
  Empty,
  Fault,
  Line,
  Table,
  html,
  useCall,
  useEffect,
  useRef,
  useState,
} from "./shared/ui.js";

/**
 * @typedef {(number | null | undefined)[]} Values null is a gap, undefined a point that a line spans
 * @typedef {{name: string, values: Values}} Series
 * @typedef {{title: string, field: string, series?: string, scale?: number, brief?: boolean}} Kind
 */

/**
 * The plots, in the order of the values in an answer. field is that of the nodes' own history, series
 * that of their metrics: nodes without a history have only those. brief ones are on the overview.
 * @type {Kind[]}
 */
const kinds = [
  {
    title: "Throughput (tx/s)",
    field: "committed_seqno",
    series: "concordat_ledger_committed_seqno",
    brief: true,
  },
  { title: "Uncommitted transactions", field: "uncommitted_transactions" },
  { title: "Requests (per s)", field: "requests", series: "concordat_http_requests_total" },
  {
    title: "Server errors, 5xx (per s)",
    field: "requests, 5xx",
    series: "concordat_http_requests_total, code 5xx",
  },
  { title: "Latency p50 (ms)", field: "request_seconds_50", scale: 1e3 },
  { title: "Latency p99 (ms)", field: "request_seconds_99", scale: 1e3, brief: true },
  { title: "Connections", field: "sessions", series: "concordat_http_sessions" },
  {
    title: "Memory (MB)",
    field: "memory_bytes",
    series: "process_resident_memory_bytes",
    scale: 1e-6,
  },
];

/** The dashes of the lines. console.css has as many colours. */
const dashes = [[], [6, 3], [2, 3], [8, 3, 2, 3], [12, 5]];

/** The pointer or the keys on one plot show the values of that time in all. @param {{brief?: boolean}} p */
export function Plots({ brief = false }) {
  const { data, error } = useCall("plots", null, 10);
  const [chosen, choose] = useState(/** @type {number | null} */ (null));
  const shown = kinds.filter((k) => (data?.recorded || k.series) && (k.brief || !brief));
  return html`<section>
    <h2>Metrics</h2>
    <${Fault} text=${error} />
    ${data?.at.length < 2 && html`<${Empty} title="No metrics yet">The plots begin in half a minute.<//>`}
    ${
      data?.at.length >= 2 &&
      html`<div class="columns">
        ${shown.map((k) => html`<${Plot} key=${k.title} of=${data} kind=${k} chosen=${chosen} choose=${choose} brief=${brief} />`)}
      </div>`
    }
  </section>`;
}

/**
 * The lines of one plot. Nodes count at times of their own, so one missing point is no gap.
 * @param {any} data
 * @param {Kind} kind
 * @returns {Series[]}
 */
function seriesOf(data, kind) {
  return data.nodes.map((/** @type {any} */ node) => {
    /** @type {(number | null)[]} */
    const raw = node.values[kinds.indexOf(kind)];
    /** @param {number | null} v @param {number} i */
    const scaled = (v, i) => {
      if (v !== null) return v * (kind.scale ?? 1);
      return raw[i - 1] === null ? null : undefined;
    };
    return { name: node.name, values: raw.map(scaled) };
  });
}

/** @param {Values} values @param {number} i */
const valueAt = (values, i) => formatNumber(values[i] === undefined ? values[i - 1] : values[i]);

/** @param {number | null | undefined} n */
const formatNumber = (n) =>
  n?.toLocaleString(undefined, { maximumFractionDigits: n < 1 ? 2 : Number(n < 10) }) ?? "–";

/** @param {number} seconds since 1970 @param {"short" | "medium"} [timeStyle] */
const formatTime = (seconds, timeStyle = "medium") =>
  new Date(seconds * 1000).toLocaleTimeString(undefined, { timeStyle, hourCycle: "h23" });

/** The same with its zone. @param {number} seconds since 1970 */
const formatMoment = (seconds) =>
  new Date(seconds * 1000).toLocaleTimeString(undefined, { timeStyle: "long", hourCycle: "h23" });

/** How far a key moves in time, in points. @type {Record<string, number>} */
const moves = {
  ArrowLeft: -1,
  ArrowDown: -1,
  ArrowRight: 1,
  ArrowUp: 1,
  Home: -Infinity,
  End: Infinity,
};

/**
 * chosen is the time under the pointer, or null for the newest.
 * @param {{of: any, kind: Kind, chosen: number | null, choose: (at: number | null) => void, brief: boolean}} p
 */
function Plot({ of: data, kind, chosen, choose, brief }) {
  const series = seriesOf(data, kind);
  const last = data.at.length - 1;
  const i = data.at.includes(chosen) ? data.at.indexOf(chosen) : last;
  const { box, chart } = useChart(data, series, chosen === null ? null : data.at[i]);
  const goTo = (/** @type {number} */ to) => choose(data.at[Math.max(0, Math.min(last, to))]);
  const point = (/** @type {PointerEvent} */ e) => {
    const c = chart.current;
    if (c) goTo(c.posToIdx(e.clientX - c.over.getBoundingClientRect().left));
  };
  const step = (/** @type {KeyboardEvent} */ e) => {
    if (!(e.key in moves) || e.altKey) return;
    e.preventDefault();
    goTo(i + moves[e.key]);
  };
  const time = formatMoment(data.at[i]);
  return html`<div class="card plot">
    <div class="row apart">
      <h3>${kind.title}</h3>
      <span class="soft small">at ${time}<span class="grid"></span></span>
    </div>
    <div
      class="canvas"
      ref=${box}
      tabindex="0"
      role="slider"
      aria-label=${kind.title}
      aria-valuemin="0"
      aria-valuemax=${last}
      aria-valuenow=${i}
      aria-valuetext="${time}: ${series.map((s) => `${s.name} ${valueAt(s.values, i)}`).join(", ")}"
      onPointerMove=${point}
      onPointerLeave=${() => choose(null)}
      onKeyDown=${step}
      onBlur=${() => choose(null)}
    ></div>
    <ul class="key">
      ${series.map((s, j) => keyItem(s, j % dashes.length, i))}
    </ul>
    ${!brief && html`<${Numbers} of=${data} kind=${kind} series=${series} />`}
  </div>`;
}

/** @param {Series} s @param {number} style @param {number} i */
const keyItem = (s, style, i) =>
  html`<li>
    <svg class="line${style}" viewBox="0 0 18 10" aria-hidden="true">
      <path d="M0 5H18" stroke-dasharray=${dashes[style].join(" ") || "none"} />
    </svg>
    <span class="soft"><${Line} text=${s.name} /></span> <strong>${valueAt(s.values, i)}</strong>
  </li>`;

/** A plot as text. @param {{of: any, kind: Kind, series: Series[]}} p */
function Numbers({ of: data, kind, series }) {
  const [open, show] = useState(false);
  const row = (/** @type {number} */ at, /** @type {number} */ i) => [
    formatMoment(at),
    ...series.map((s) => formatNumber(s.values[i])),
  ];
  return html`<details onToggle=${(/** @type {any} */ e) => show(e.currentTarget.open)}>
    <summary>Values as a table</summary>
    <p class="soft">
      Each is the highest in ${data.step} s. From${" "}
      <code>${data.recorded ? "/node/metrics/history" : "/node/metrics"}</code>,${" "}
      <code>${data.recorded ? kind.field : kind.series}</code>.
    </p>
    ${open && html`<${Table} label="Values of ${kind.title}" head=${["Time", ...series.map((s) => s.name)]} rows=${data.at.map(row).reverse()} />`}
  </details>`;
}

/**
 * Draws into box, again for new data, another width or another theme.
 * @param {any} data
 * @param {Series[]} series
 * @param {number | null} cursor the time to mark
 */
function useChart(data, series, cursor) {
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  const chart = useRef(/** @type {uPlot | null} */ (null));
  useEffect(() => {
    const parent = /** @type {HTMLElement} */ (box.current);
    const size = () => ({ width: parent.clientWidth, height: parent.clientHeight });
    const options = chartOptions(/** @type {HTMLElement} */ (parent.parentElement), series);
    const c = new uPlot(
      { ...size(), ...options },
      [data.at, ...series.map((s) => s.values)],
      parent,
    );
    chart.current = c;
    const resized = new ResizeObserver(() => c.setSize(size()));
    resized.observe(parent);
    const theme = matchMedia("(prefers-color-scheme: dark)");
    theme.onchange = () => c.redraw();
    return () => {
      resized.disconnect();
      theme.onchange = null;
      c.destroy();
    };
  }, [data]);
  useEffect(() => {
    // A new chart has its scales only after this task.
    const frame = requestAnimationFrame(() => {
      const c = /** @type {uPlot} */ (chart.current);
      c.setCursor(
        cursor === null ? { left: -10, top: -10 } : { left: c.valToPos(cursor, "x"), top: 0 },
      );
    });
    return () => cancelAnimationFrame(frame);
  }, [data, cursor]);
  return { box, chart };
}

/** @param {HTMLElement} card has elements in the colours to draw with @param {Series[]} series */
function chartOptions(card, series) {
  const colourOf = (/** @type {string} */ selector) => () =>
    getComputedStyle(card.querySelector(selector) ?? card).color;
  const grid = { stroke: colourOf(".grid"), width: 1 };
  const axis = { stroke: colourOf(".soft"), font: "11px " + getComputedStyle(card).fontFamily };
  /** @param {unknown} _ @param {number[]} ticks */
  const times = (_, ticks) =>
    ticks.map((t) => formatTime(t, ticks.some((at) => at % 60) ? "medium" : "short"));
  /** @param {unknown} _ @param {number[]} ticks */
  const numbers = (_, ticks) =>
    ticks.map((n) =>
      n.toLocaleString(undefined, { notation: "compact", maximumSignificantDigits: 3 }),
    );
  /** @param {unknown} _ @param {unknown} __ @param {number | null} most */
  const fromZero = (_, __, most) => [0, (most || 1) * 1.1];
  return {
    legend: { show: false },
    cursor: { y: false },
    padding: [8, 28, 0, 0],
    scales: { y: { range: fromZero } },
    axes: [
      {
        ...axis,
        values: times,
        space: 80,
        size: 26,
        grid: { show: false },
        ticks: { ...grid, size: 4 },
      },
      { ...axis, values: numbers, space: 26, size: 40, grid, ticks: { show: false } },
    ],
    series: [
      {},
      ...series.map((_, j) => ({
        stroke: colourOf(".line" + (j % dashes.length)),
        dash: dashes[j % dashes.length].map((length) => length * devicePixelRatio),
        width: 2,
        points: { show: false },
      })),
    ],
  };
}
