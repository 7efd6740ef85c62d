// @ts-check
// The list of transactions, and one of them with its proof and its rows.

import {
  Code,
  Diff,
  Fault,
  Incomplete,
  Line,
  Notice,
  Table,
  html,
  useCall,
  useState,
} from "./shared/ui.js";

const signs = /** @type {Record<string, string>} */ ({
  proven: "✓ proven",
  consistent: "… signed, by whom is not checked",
  altered: "✗ altered",
  unsigned: "… not signed yet",
  unknown: "… unknown",
});

/** @param {{of: string}} p */
export const Sign = ({ of }) =>
  html`<span class=${of === "proven" ? "good" : of === "altered" ? "bad" : "care"}
    >${signs[of] ?? of}</span
  >`;

export function Transactions() {
  const [query, set] = useState(/** @type {any} */ ({ newest: true }));
  const [before, setBefore] = useState(/** @type {number[]} */ ([]));
  const { data, error } = useCall("transactions", query);
  /** @param {string} name */
  const filter = (name) => (/** @type {any} */ e) => {
    setBefore([]);
    set({ ...query, at: 0, [name]: e.target.value.trim() });
  };
  /** @param {string} name @param {string[]} of */
  const choice = (name, of) =>
    html`<span
      ><label for=${name}>${name}</label
      ><select id=${name} onChange=${filter(name)}>
        <option value="">all</option>
        ${of.map((o) => html`<option value=${o}>${o}</option>`)}
      </select></span
    >`;
  /** @param {string} name @param {string} example */
  const field = (name, example) =>
    html`<span
      ><label for=${name}>${name}</label
      ><input id=${name} size=${example.length + 2} placeholder=${example} onChange=${filter(name)}
    /></span>`;
  return html`<section>
    <h1>Transactions</h1>
    <div class="acts">
      ${choice("kind", ["governance", "application", "signature", "service", "unreadable"])}
      ${choice("verdict", Object.keys(signs))} ${field("from", "2026-03")}
      ${field("to", "2026-03-31")} ${field("member", "name or id")}
      ${field("table", "public:ccf.gov.constitution")}
    </div>
    <${Fault} text=${error} />
    ${
      data &&
      html`<${Table}
        label="Transactions"
        head=${["Transaction", "What happened", "Proof", "Size"]}
        rows=${(data.items ?? []).map((/** @type {any} */ r) => [
          html`<a href="#/tx/${r.transaction_id}">${r.transaction_id}</a>`,
          html`<${Line} text=${r.sentence} />`,
          html`<${Sign} of=${r.verdict} />`,
          `${r.size}\u00a0B`,
        ])}
      />`
    }
    ${data && !data.items.length && html`<p role="status">${data.next ? "None in this part of the ledger: go on." : "There are none."}</p>`}
    <div class="acts">
      <button
        disabled=${!before.length}
        onClick=${() => {
          set({ ...query, at: before[before.length - 1] });
          setBefore(before.slice(0, -1));
        }}
      >
        Back
      </button>
      <button
        disabled=${!data?.next}
        onClick=${() => {
          setBefore([...before, query.at ?? 0]);
          set({ ...query, at: data.next });
        }}
      >
        Go on
      </button>
    </div>
  </section>`;
}

/** @param {{id: string}} p */
export function Transaction({ id }) {
  const [full, setFull] = useState(false);
  const { data: t, error } = useCall(full ? "full_transaction" : "transaction", id);
  if (!t)
    return html`<section>
      <h1>Transaction ${id}</h1>
      <${Fault} text=${error} />
    </section>`;
  return html`<section>
    <h1>Transaction ${t.transaction_id}</h1>
    ${t.incomplete && html`<${Incomplete}>${t.incomplete}. <button onClick=${() => setFull(true)}>Show all</button><//>`}
    <${Notice} kind=${t.verdict === "proven" ? "good" : t.verdict === "altered" ? "bad" : "care"}
      ><${Sign} of=${t.verdict} />: <${Line} text=${t.sentence}
    /><//>
    ${t.event && html`<${Did} of=${t.event} />`}
    <${Changes} of=${t} />
    ${
      t.proof &&
      html`<div>
        <h2>Its proof</h2>
        <p>
          ${t.verdict === "proven" ? "The service signed the root below" : "The root below is signed"}
          in transaction
          <a href="#/tx/${t.proof.signed_in}">${t.proof.signed_in}</a
          >${t.proof.signed_at && `, at ${t.proof.signed_at} by the clock of its node`}.
        </p>
        <details>
          <summary>The path to the root, ${t.proof.path.length} steps</summary>
          <pre>
${[
              `leaf  ${t.proof.leaf}`,
              ...t.proof.path.map(
                (/** @type {any} */ s) => `${s.left ? "left " : "right"} ${s.hash}`,
              ),
              `root  ${t.proof.root}`,
            ].join("\n")}</pre>
        </details>
      </div>`
    }
    ${t.claims_digest && html`<p>Claims digest: <code>${t.claims_digest}</code></p>`}
  </section>`;
}

/** Tables that record requests and secrets, and not what a vote changes. */
const records =
  /^public:ccf\.(internal\.|gov\.(cose_history|cose_recent_proposals|history|members\.acks)$)/;

/** @param {{of: any}} p */
function Changes({ of: t }) {
  return html`<div>
    ${t.changes?.length > 0 && html`<h2>What changed</h2>`}
    ${(t.changes ?? []).map(
      (/** @type {any} */ c) =>
        html`<details open=${Boolean(c.lines || (t.event && !records.test(c.table)))}>
          <summary>
            <code>${c.table}</code>
            <${Line} text=${c.key} /> ${c.now === undefined ? "was removed" : ""}
          </summary>
          ${c.lines && html`<${Diff} lines=${c.lines} />`}
          ${
            !c.lines &&
            c.before !== undefined &&
            html`<h3>Before</h3>
              <${Code} text=${c.before} />`
          }
          ${
            !c.lines &&
            c.now !== undefined &&
            html`<h3>Now</h3>
              <${Code} text=${c.now} />`
          }
          ${c.before_unknown && html`<p class="soft">What was there before is too far back, or not proven.</p>`}
        </details>`,
    )}
    ${t.private_bytes > 0 && html`<p>It also has a private part of ${t.private_bytes} bytes. <code>concordat ledger show</code> opens it with members' recovery keys.</p>`}
  </div>`;
}

/** What a member did. @param {{of: any}} p */
export function Did({ of: e }) {
  /** @type {[string, string[] | undefined][]} */
  const lists = [
    ["Proposed", e.actions],
    ["Votes", e.voters],
    ["What followed", e.effects],
    ["Remarks", e.remarks],
    ["✗ What is wrong", e.discrepancies],
  ];
  return html`<div>
    <p>
      ${e.kind}${e.member_id && html` by <${Line} text=${e.member || e.member_id.slice(0, 8)} />`}${e.signed_at && `, signed at ${e.signed_at} by that machine's clock`}${e.vote && `: ${e.vote}`}${e.state && `. The proposal is ${e.state}.`}
      ${e.proposal_id && html` <a href="#/members/${e.proposal_id}">proposal ${e.proposal_id.slice(0, 8)}</a>`}
    </p>
    ${e.ballot && !e.vote && html`<${Code} text=${e.ballot} />`}
    ${lists.map(
      ([title, list]) =>
        list &&
        html`<div>
          <strong>${title}</strong>
          <ul>
            ${list.map((t) => html`<li><${Line} text=${t} /></li>`)}
          </ul>
        </div>`,
    )}
  </div>`;
}
