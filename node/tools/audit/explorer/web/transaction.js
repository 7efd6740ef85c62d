// @ts-check
// One transaction, with its rows and its proof.

import {
  Card,
  Code,
  Facts,
  Fault,
  Heading,
  Incomplete,
  Line,
  html,
  useCall,
  useState,
} from "./shared/ui.js";
import { Did, Sign, When, aboutTime } from "./parts.js";
import { Reminder } from "./verdict.js";

/** @type {Record<string, string>} */
const lineClasses = { "+": "added", "-": "removed" };

/** @param {string} line */
const diffLine = (line) => html`<div class=${lineClasses[line[0]] ?? ""}>${line}</div>`;

/** The difference of two texts. A line that wraps continues indented. @param {{lines: string[]}} p */
const Diff = ({ lines }) => html`<pre class="code">${lines.map(diffLine)}</pre>`;

/** @param {{id: string, ledger: any}} p */
export function Transaction({ id, ledger }) {
  const [full, setFull] = useState(false);
  const { data: t, error } = useCall(full ? "full_transaction" : "transaction", id);
  return html`<section>
    <${Heading} title="Transaction ${t?.transaction_id ?? id}"><${Reminder} ledger=${ledger} /><//>
    <${Fault} text=${error} />
    ${t?.incomplete && html`<${Incomplete}>${t.incomplete}. <button onClick=${() => setFull(true)}>Show all</button><//>`}
    ${t && html`<${Card}><${Facts} of=${facts(t)} /><//>`}
    ${t?.event && html`<${Card} title="Governance"><${Did} of=${t.event} level=${3} /><//>`}
    ${t?.changes.length > 0 && html`<${Changes} of=${t} />`}
    ${t?.proof && html`<${Proof} of=${t} />`}
  </section>`;
}

/** @param {any} t */
const facts = (t) => [
  [
    "Time",
    html`<div>
      <${When} at=${t.time} />
      <div class="soft small">${aboutTime}</div>
    </div>`,
  ],
  ["Proof", html`<${Sign} of=${t.verdict} />`],
  t.verdict === "proven" && ["Commit", "Not proven by the ledger alone: check a receipt."],
  ["What happened", html`<${Line} text=${t.sentence} />`],
  ["Size", `${t.size.toLocaleString()} bytes`],
  t.private_bytes > 0 && [
    "Private part",
    html`<span
      >${t.private_bytes.toLocaleString()} bytes, encrypted.
      <code>concordat ledger show</code> opens it with members' recovery keys.</span
    >`,
  ],
  t.claims_digest && ["Claims digest", html`<code>${t.claims_digest}</code>`],
];

/** @param {{of: any}} p */
function Proof({ of: t }) {
  const { leaf, path, root, signed_in: signature } = t.proof;
  const steps = path.map((/** @type {any} */ s) => `${s.left ? "left " : "right"} ${s.hash}`);
  return html`<${Card} title="Merkle proof">
    <p>
      ${t.verdict === "proven" ? "The service signed the root below" : "The root below is signed"}
      in transaction <a href="#/tx/${signature}">${signature}</a>.
    </p>
    <p><code>${root}</code></p>
    <details>
      <summary>The path to the root, ${path.length} steps</summary>
      <pre>${[`leaf  ${leaf}`, ...steps, `root  ${root}`].join("\n")}</pre>
    </details>
  <//>`;
}

/** Tables that record requests and secrets, and not what a vote changes. */
const records =
  /^public:ccf\.(internal\.|gov\.(cose_history|cose_recent_proposals|history|members\.acks)$)/;

/** @param {string} title @param {string | undefined} text */
const value = (title, text) =>
  text !== undefined &&
  html`<h3>${title}</h3>
    <${Code} text=${text} />`;

/** @param {{of: any}} p */
const Changes = ({ of: t }) =>
  html`<${Card} title="What changed">
    ${t.changes.map(
      (/** @type {any} */ c) =>
        html`<details
          open=${Boolean(c.lines || ((t.event || t.changes.length <= 3) && !records.test(c.table)))}
        >
          <summary>
            <code>${c.table}</code>
            <${Line} text=${c.key} /> ${c.now === undefined ? "was removed" : ""}
          </summary>
          ${c.lines ? html`<${Diff} lines=${c.lines} />` : [value("Before", c.before), value("Now", c.now)]}
          ${c.before_unknown && html`<p class="soft">What was there before is too far back, or not proven.</p>`}
        </details>`,
    )}
  <//>`;
