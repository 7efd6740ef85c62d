// @ts-check
// The verdict on the whole ledger; below it what is wrong, and what nothing proves.

import { Badge, Banner, Card, Facts, Stats, Text, html } from "./shared/ui.js";
import { Sign, When } from "./parts.js";

const looks = /** @type {Record<string, {kind: string, title: string}>} */ ({
  valid: { kind: "good", title: "Verified" },
  consistent: { kind: "care", title: "Consistent, but its origin is not verified" },
  unproven: { kind: "care", title: "Not proven" },
  contradictory: { kind: "bad", title: "It contradicts itself" },
  altered: { kind: "bad", title: "Altered" },
});

/** A ledger is green only if it names hardware for all its nodes. @param {any} l */
function lookOf(l) {
  if (l.verdict !== "valid" || !l.unprotected) return looks[l.verdict] ?? looks.unproven;
  const other = l.platforms.includes("firmware-only SEV-SNP") ? "a firmware-only" : "an unknown";
  const platform = l.platforms.includes("virtual") ? "the virtual" : other;
  return { kind: "care", title: `Verified, but written on ${platform} platform` };
}

/** @param {any} l */
const platforms = (l) => l.platforms.join(", ") || "unknown";

/** Keeps the verdict and the platform in sight on the other pages. @param {{ledger: any}} p */
export function Reminder({ ledger: l }) {
  const look = lookOf(l);
  return html`<a href="#/"><${Badge} kind=${look.kind}>${look.title}<//></a>`;
}

/** @param {{ledger: any}} p */
export function Verdict({ ledger: l }) {
  const look = lookOf(l);
  return html`<section>
    <${Banner} kind=${look.kind} title=${look.title}>
      <p><${Text} text=${l.sentence} /></p>
      ${l.unprotected && html`<p>${l.unprotected}</p>`}
      ${look.kind === "good" && html`<p>That its nodes ran on hardware is not verified here.</p>`}
    <//>
    ${
      l.causes.length > 0 &&
      html`<${Card} title="Findings">
        <ul class="points">
          ${l.causes.map((/** @type {any} */ c) => html`<${Cause} of=${c} />`)}
        </ul>
        ${l.more_findings > 0 && html`<p>There are ${l.more_findings} more findings.</p>`}
      <//>`
    }
    <${Stats} of=${figures(l)} />
    <${Card} title="The ledger"><${Facts} of=${facts(l)} /><//>
    <${Card} title="What this does not prove">
      <ul class="points">
        ${l.not_proven.map((/** @type {string} */ t) => html`<li>${t}</li>`)}
      </ul>
    <//>
  </section>`;
}

/** @param {{of: any}} p */
const Cause = ({ of: c }) =>
  html`<li>
    <${Finding} of=${c} />
    ${
      c.consequences &&
      html`<details>
        <summary>What follows from it: ${c.consequences.length}</summary>
        <ul class="points">
          ${c.consequences.map((/** @type {any} */ f) => html`<li><${Finding} of=${f} /></li>`)}
        </ul>
      </details>`
    }
  </li>`;

/** @param {{of: any}} p */
const Finding = ({ of: f }) =>
  html`<div>
    <strong>${f.severity}</strong>:
    ${f.transaction_id && html`<a href="#/tx/${f.transaction_id}">${f.transaction_id}</a> `}
    <${Text} text=${f.text} />
    <div class="soft small">${f.file}${f.offset ? `, byte ${f.offset}` : ""}</div>
  </div>`;

/** @param {any} l */
const figures = (l) => [
  { name: "Transactions", value: l.entries.toLocaleString(), note: `${l.first} to ${l.last}` },
  {
    name: "Signatures",
    value: l.signatures.toLocaleString(),
    note: l.last_signed && `the last one in ${l.last_signed}`,
  },
  { name: "Service", value: l.service_id.slice(0, 8) || "unknown", note: l.service_status },
  {
    name: "Platform",
    value: platforms(l),
    note: l.platforms.includes("virtual") ? "protects nothing" : "as the ledger says",
  },
];

/** @param {any} l */
const facts = (l) => [
  ["Service fingerprint", html`<code>${l.service_id}</code>`],
  ["First signed", html`<${When} at=${l.first_time} />`],
  ["Last signed", html`<${When} at=${l.last_time} />`],
  [
    "Proof",
    l.verdicts.map(
      (/** @type {any} */ s) =>
        html`<div>
          <${Sign} of=${s.verdict} /> ${s.first}${s.last > s.first && ` to ${s.last}`}
        </div>`,
    ),
  ],
];
