// @ts-check
// How the service is doing, in words: the headline, what is known, and what to do.

import {
  Banner,
  Card,
  Line,
  Notice,
  Time,
  html,
  useCall,
  useEffect,
  useRef,
  useState,
} from "./shared/ui.js";

/**
 * @typedef {{trusted: number, alive: number, failures_left: number, vacant_seats: number}} Counts
 * @typedef {{at: string, counts: Counts | null, quorum: number, nodes: any[], expires: string | null}} Seen
 * @typedef {{state: string, kind: string, title: string, summary?: any, reason?: string,
 *   seen?: Seen | null, current: boolean, member?: string}} Verdict
 */

const pollSeconds = 5;

/** A verdict that is older says nothing about now. The program needs at most 16 s for one. */
const maxAgeMillis = 25_000;

const checkNodes = "Ask the operators whether the nodes run. `concordat doctor` checks a machine.";
const recover =
  "If a majority of the nodes has stopped, the service needs a recovery: keep their files, and run `concordat recover plan` on them.";

/**
 * The states of verdict.go, and two of this page. Where says is missing, the summary speaks.
 * @type {Record<string, {kind: string, title: string, says?: string, advice?: string[]}>}
 */
const states = {
  asking: { kind: "", title: "Checking the service…", says: "" },
  stale: {
    kind: "care",
    title: "Status unknown",
    says: "This page has no current answer from the console in your terminal.",
  },
  healthy: { kind: "good", title: "Healthy" },
  attention: { kind: "care", title: "Needs attention" },
  stuck: { kind: "bad", title: "A node does not keep up" },
  diskFull: {
    kind: "care",
    title: "Needs attention",
    says: "The disk of a node is full. Writes are refused once that is so for a majority.",
    advice: ["Have its operator make room, or replace the node by one with a larger disk."],
  },
  diskLow: {
    kind: "care",
    title: "Needs attention",
    says: "The disk of a node is running low.",
    advice: ["Have its operator make room, or replace the node by one with a larger disk."],
  },
  untold: { kind: "", title: "Open", says: "Its nodes do not report their health, as with CCF." },
  opening: { kind: "", title: "Not open yet" },
  recovering: { kind: "care", title: "In recovery" },
  alert: {
    kind: "bad",
    title: "Your follower raised an alert",
    advice: ["Read what it found on the page Follower, and sign nothing until it is explained."],
  },
  untrusted: {
    kind: "bad",
    title: "Certificate not trusted",
    says: "A node answers, but your service certificate does not vouch for it.",
    advice: [
      "After a recovery, get the new service certificate from a source that you trust, and name it with `--service-cert`.",
      "If a certificate has expired, start the console with `--expired`, and propose its renewal.",
    ],
  },
  failing: {
    kind: "bad",
    title: "Requests fail",
    says: "A node answers, but could not serve a request.",
    advice: ["Wait a few seconds: the nodes may be electing a primary.", checkNodes, recover],
  },
  noQuorum: {
    kind: "bad",
    title: "No quorum",
    says: "A node answers, but too few are connected to commit anything.",
    advice: ["Wait a few seconds: the nodes may be electing a primary.", checkNodes, recover],
  },
  waiting: {
    kind: "bad",
    title: "Service down",
    says: "A node runs, but is not part of a service. What it says is not verified.",
    advice: ["Start the other nodes: they may come back together by themselves.", recover],
  },
  unreachable: {
    kind: "bad",
    title: "Service unreachable",
    says: "No node answers. The service is down, or this machine cannot reach it.",
    advice: ["Check your own network, and the address in `--url`.", checkNodes, recover],
  },
};

/** The newest verdict, while it is new. @returns {Verdict} */
export function useVerdict() {
  const { data, error } = useCall("verdict", null, pollSeconds);
  const received = useRef({ data, at: Date.now() });
  if (received.current.data !== data) received.current = { data, at: Date.now() };
  const [, tick] = useState(0);
  useEffect(() => {
    const age = () => tick((n) => n + 1);
    const timer = setInterval(age, 1000);
    document.addEventListener("visibilitychange", age); // hidden tabs get few timers
    return () => {
      clearInterval(timer);
      document.removeEventListener("visibilitychange", age);
    };
  }, []);
  /** @type {Verdict} */
  let v = data ?? { state: "asking", current: false };
  if (error || Date.now() - received.current.at > maxAgeMillis)
    v = { ...v, state: "stale", current: false, summary: undefined, reason: error };
  return { ...v, kind: states[v.state].kind, title: states[v.state].title };
}

/** @param {number} n @param {string} one @param {string} many */
export const plural = (n, one, many) => `${n} ${n === 1 ? one : many}`;

/** A line of the program as a sentence, with its commands as code. @param {{text: string}} p */
export function Sentence({ text }) {
  const whole = text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");
  return html`<span
    >${whole.split("`").map((part, i) => (i % 2 ? html`<code>${part}</code>` : part))}</span
  >`;
}

/** What the quorum means now. @param {Counts} c */
const margin = (c) =>
  c.failures_left > 0
    ? `It keeps its quorum if ${plural(c.failures_left, "node fails", "nodes fail")}.`
    : "If one more node fails, it loses its quorum and needs a recovery.";

/** @param {Verdict} v */
function describe(v) {
  const { says } = states[v.state];
  if (says !== undefined) return says;
  const { service, counts, problem } = v.summary;
  if (v.state === "alert") return problem;
  if (!counts || v.summary.service_status !== "Open" || v.state === "stuck")
    return `The service is ${service}`;
  return `The service is ${service}. ${margin(counts)}`;
}

/** When the nodes were last seen, if that is not now. @param {{of: Verdict}} p */
function LastSeen({ of: { current, seen, kind, state } }) {
  if (current || (kind !== "bad" && state !== "stale")) return null;
  if (!seen) return html`<p>This console has not seen the service working since it started.</p>`;
  const c = seen.counts;
  return html`<p>
    Last seen <${Time} ago at=${seen.at} />, at${" "}
    <${Time} at=${seen.at} />${c && `, with ${c.alive} of ${c.trusted} nodes alive`}.
  </p>`;
}

/** The verdict with which the console opens. @param {{of: Verdict}} p */
export function Headline({ of: v }) {
  const text = describe(v);
  return html`<div>
    <span class="unseen" role="status">${v.title}</span>
    <${Banner} kind=${v.kind} title=${v.title}>
      ${text && html`<p><${Sentence} text=${text} /></p>`}
      <${LastSeen} of=${v} />
      ${v.reason && html`<p class="soft small"><${Line} text=${v.reason} /></p>`}
    <//>
  </div>`;
}

/** What to do about a verdict. @param {{of: Verdict}} p */
export function Advice({ of: v }) {
  const counts = v.state === "attention" && v.summary.counts;
  const general =
    counts && (counts.alive < counts.trusted || counts.vacant_seats > 0)
      ? [
          "Have the operator start the missing node again. It joins as a new node.",
          "Unless automatic node replacement lets it in, propose it: `concordat node replace --vote`.",
        ]
      : states[v.state].advice;
  const { remedy, waiting = [], conditions = [], repairs = [], tasks = [] } = v.summary ?? {};
  const advice = remedy
    ? [remedy, ...waiting]
    : [...waiting, ...conditions, ...tasks, ...(general ?? []), ...repairs];
  return (
    advice.length > 0 &&
    html`<${Card} title="What to do">
      <ol class="advice">
        ${advice.map((text) => html`<li><${Sentence} text=${text} /></li>`)}
      </ol>
    <//>`
  );
}

/**
 * What `concordat status` says of unseen changes and dropped entries. Entries that are harmless, so
 * that all is well, are among the facts of the overview instead.
 * @param {{of: Verdict}} p
 */
export function Cautions({ of: { summary } }) {
  return [summary?.members, !summary?.well && summary?.set_aside]
    .filter(Boolean)
    .map((text) => html`<${Notice} kind="care"><${Sentence} text=${text} /><//>`);
}

/** The verdict on other pages, unless all is well or the follower's alarm says it. @param {{of: Verdict}} p */
export function Trouble({ of: v }) {
  if (["asking", "healthy", "untold", "alert"].includes(v.state)) return null;
  return html`<${Notice} kind=${v.kind}>
    <strong>${v.title}.</strong> <${Sentence} text=${describe(v)} />${" "}
    <a href="#/">See the overview</a>
  <//>`;
}
