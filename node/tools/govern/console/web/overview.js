// @ts-check
// The first page: the verdict, the quorum, what waits for me, and the service at a glance.

import { Card, Empty, Facts, Fault, Stats, Time, html, useCall } from "./shared/ui.js";
import { Expiry, NodeTable } from "./nodes.js";
import { Plots } from "./plots.js";
import { List, waitsFor } from "./proposals.js";
import { Advice, Headline, Sentence, plural } from "./verdict.js";

/** @typedef {import("./verdict.js").Verdict} Verdict */

/** @param {{verdict: Verdict, me: any, service: any, notices: unknown}} p */
export function Overview({ verdict: v, me, service, notices }) {
  const proposals = useCall("proposals", null, 10);
  const waiting = proposals.data?.filter((/** @type {any} */ p) =>
    me ? waitsFor(me, p) : p.state === "Open",
  );
  return html`<div>
    <${Headline} of=${v} />
    ${notices}
    <${Advice} of=${v} />
    ${v.current && html`<${Figures} seen=${v.seen} calm=${v.state === "healthy"} me=${me} waiting=${waiting} />`}
    <${Duty} of=${v} />
    ${v.current && service && html`<${Waiting} list=${waiting} error=${proposals.error} me=${me} />`}
    ${v.current && html`<${Plots} brief />`}
    ${
      v.seen &&
      html`<section>
        <h2>${v.current ? "Nodes" : "Nodes, as last seen"}</h2>
        <${NodeTable} verdict=${v} me=${me} />
      </section>`
    }
    ${v.current && service && html`<${About} service=${service} summary=${v.summary} />`}
  </div>`;
}

/** @param {{seen: import("./verdict.js").Seen, calm: boolean, me: any, waiting?: unknown[]}} p */
function Figures({ seen: { counts: c, quorum, nodes, expires }, calm, me, waiting }) {
  const pending = nodes.filter((n) => n.status === "Pending" && n.alive !== false).length;
  const figures = [
    {
      name: "Nodes alive",
      value: c ? `${c.alive} of ${c.trusted}` : "–",
      note: pending > 0 ? `${plural(pending, "more asks", "more ask")} to join` : "none is pending",
    },
    {
      name: "Failures left",
      value: c ? String(c.failures_left) : "–",
      note: c && `the quorum is ${plural(quorum, "node", "nodes")}`,
    },
    {
      name: me ? "Waiting for you" : "Open",
      value: waiting ? String(waiting.length) : "–",
      note: waiting?.length === 1 ? "proposal" : "proposals",
    },
    {
      name: "Service certificate expires",
      value: html`<${Expiry} at=${expires} calm=${calm} />`,
      note: expires && html`<${Time} at=${expires} />`,
    },
  ];
  return html`<${Stats} of=${figures} />`;
}

/** What a recovery needs from this member. @param {{of: Verdict}} p */
function Duty({ of: { member, summary } }) {
  const recovering = ["Recovering", "WaitingForRecoveryShares"].includes(summary?.service_status);
  if (!member || !recovering || !summary.you) return null;
  return html`<${Card} title="Your part in the recovery"><${Sentence} text=${summary.you} /><//>`;
}

/** @param {{list?: unknown[], error: string, me: any}} p */
function Waiting({ list, error, me }) {
  if (!list || error) return html`<${Fault} text=${error} />`;
  if (!list.length)
    return html`<${Empty} title=${me ? "Nothing waits for your vote" : "No proposal is open"}>
      <a href="#/proposals">See all proposals</a>
    <//>`;
  return html`<section>
    <h2>
      ${me ? `${plural(list.length, "proposal waits", "proposals wait")} for your vote` : "Open proposals"}
    </h2>
    <${List} of=${list} />
  </section>`;
}

/** @param {{service: any, summary: any}} p */
function About({ service, summary }) {
  const { power_cut: powerCut, set_aside: setAside, certificates, storage, time, jobs } = summary;
  const facts = [
    ["Service fingerprint", html`<code>${service.fingerprint}</code>`],
    ["Recoveries", String(service.recoveries)],
    summary.shares && ["Shares", html`<${Sentence} text=${summary.shares} />`],
    summary.former_members && [
      "Former members",
      html`<${Sentence} text=${summary.former_members} />`,
    ],
    summary.upgrade && ["Upgrade", html`<${Sentence} text=${summary.upgrade} />`],
    summary.well && setAside && ["Set aside", html`<${Sentence} text=${setAside} />`],
    powerCut && ["After a power cut", html`<${Sentence} text=${powerCut} />`],
    certificates && ["Certificates", html`<${Sentence} text=${certificates} />`],
    storage && ["Storage", html`<${Sentence} text=${storage} />`],
    summary.keyring && ["Keyring", html`<${Sentence} text=${summary.keyring} />`],
    time && ["Time", html`<${Sentence} text=${time} />`],
    jobs && ["Jobs", html`<${Sentence} text=${jobs} />`],
    summary.firmware && ["Firmware", html`<${Sentence} text=${summary.firmware} />`],
  ];
  return html`<section>
    <h2>Service</h2>
    <${Card}><${Facts} of=${facts} /><//>
  </section>`;
}
