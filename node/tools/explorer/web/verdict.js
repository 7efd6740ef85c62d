// @ts-check
// One sentence about the whole ledger; below it what is wrong, and what nothing proves.

import { Id, Notice, Text, html } from "./shared/ui.js";
import { Sign } from "./transactions.js";

const looks = /** @type {Record<string, {kind: string, sign: string}>} */ ({
  valid: { kind: "good", sign: "✓ Verified" },
  consistent: { kind: "care", sign: "… It agrees with itself" },
  unproven: { kind: "care", sign: "… Not proven" },
  contradictory: { kind: "bad", sign: "✗ It contradicts itself" },
  altered: { kind: "bad", sign: "✗ Altered" },
});

/** @param {{ledger: any}} p */
export function Verdict({ ledger: l }) {
  const look = looks[l.verdict] ?? looks.unproven;
  return html`<section>
    <h1 class=${look.kind}>${look.sign}</h1>
    <${Notice} kind=${look.kind}><${Text} text=${l.sentence} /><//>
    ${
      l.causes?.length > 0 &&
      html`<div>
        <h2>What was found</h2>
        <ul>
          ${l.causes.map(
            (/** @type {any} */ c) =>
              html`<li>
                <${Place} of=${c} /> ${
                  c.consequences &&
                  html`<details>
                    <summary>What follows from it: ${c.consequences.length}</summary>
                    <ul>
                      ${c.consequences.map((/** @type {any} */ f) => html`<li><${Place} of=${f} /></li>`)}
                    </ul>
                  </details>`
                }
              </li>`,
          )}
        </ul>
        ${l.more_findings > 0 && html`<p>There are ${l.more_findings} more findings.</p>`}
      </div>`
    }
    <h2>The ledger</h2>
    <dl>
      ${facts(l).map(
        ([name, value]) =>
          html`<div>
            <dt>${name}</dt>
            <dd>${value}</dd>
          </div>`,
      )}
    </dl>
    ${
      l.not_proven?.length > 0 &&
      html`<div>
        <h2>What this does not prove</h2>
        <ul>
          ${l.not_proven.map((/** @type {string} */ t) => html`<li>${t}</li>`)}
        </ul>
      </div>`
    }
  </section>`;
}

/** @param {{of: any}} p */
const Place = ({ of: f }) =>
  html`<span
    ><strong>${f.severity}</strong>:
    ${f.transaction_id && html`<a href="#/tx/${f.transaction_id}">${f.transaction_id}</a> `}
    <${Text} text=${f.text} />
    <span class="soft">${f.file}${f.offset ? `, byte ${f.offset}` : ""}</span></span
  >`;

/** @param {any} l @returns {[string, unknown][]} */
const facts = (l) => [
  ["Service", html`<${Id} id=${l.service_id} /> ${l.service_status}`],
  [
    "Transactions",
    html`${l.entries.toLocaleString()}, from <a href="#/tx/${l.first}">${l.first}</a> to
      <a href="#/tx/${l.last}">${l.last}</a>`,
  ],
  [
    "Proof",
    l.verdicts.map(
      (/** @type {any} */ s) =>
        html`<div>
          <${Sign} of=${s.verdict} />: ${s.first}${s.last > s.first && ` to ${s.last}`}
        </div>`,
    ),
  ],
  ["Signatures", html`${l.signatures.toLocaleString()}, the last one in ${l.last_signed}`],
];
