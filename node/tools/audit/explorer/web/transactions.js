// @ts-check
// The list of transactions, newest first.

import { Badge, Empty, Fault, Heading, Line, Table, html, useCall, useState } from "./shared/ui.js";
import { Sign, When, aboutTime, verdicts } from "./parts.js";
import { Reminder } from "./verdict.js";

/** @param {{ledger: any}} p */
export function Transactions({ ledger }) {
  const [query, set] = useState(/** @type {any} */ ({ newest: true, fold_signatures: true }));
  const [before, setBefore] = useState(/** @type {number[]} */ ([]));
  const { data, error } = useCall("transactions", query);
  const change = (/** @type {object} */ changed) => {
    setBefore([]);
    set({ ...query, at: 0, ...changed });
  };
  const newer = () => {
    set({ ...query, at: before[before.length - 1] });
    setBefore(before.slice(0, -1));
  };
  const older = () => {
    setBefore([...before, query.at ?? 0]);
    set({ ...query, at: data.next });
  };
  const fold = (/** @type {any} */ e) => change({ fold_signatures: !e.target.checked });
  return html`<section>
    <${Heading} title="Transactions"><${Reminder} ledger=${ledger} /><//>
    <${Filters} change=${change} />
    <div class="row apart small">
      <span class="soft">${aboutTime}</span>
      <label class="fold">
        <input type="checkbox" checked=${!query.fold_signatures} onChange=${fold} />
        Show signatures${data?.folded > 0 && ` (${data.folded} folded)`}
      </label>
    </div>
    <${Fault} text=${error} />
    ${data?.untimed > 0 && html`<p role="status">Transactions left out because they have no signed time: ${data.untimed}.</p>`}
    ${
      data?.items.length > 0 &&
      html`<${Table}
        label="Transactions"
        head=${["Time", "Transaction", "Kind", "What happened", "Proof", "Size"]}
        rows=${data.items.map(cells)}
      />`
    }
    ${
      data?.unopened > 0 &&
      html`<div role="status">
        <${Empty} title="Private tables are encrypted">
          Transactions that could not be opened, and may have changed this table:
          ${` ${data.unopened}${data.next ? " so far" : ""}.`}
        <//>
      </div>`
    }
    ${
      data?.items.length === 0 &&
      !data.unopened &&
      html`<div role="status">
        <${Empty} title="No transaction matches">
          ${data.next ? "Only a part of the ledger was read: try the older ones." : "Change or clear a filter."}
        <//>
      </div>`
    }
    <div class="acts">
      <button disabled=${!before.length} onClick=${newer}>Newer</button>
      <button disabled=${!data?.next} onClick=${older}>Older</button>
    </div>
  </section>`;
}

/** @param {{change: (changed: object) => void}} p */
function Filters({ change }) {
  const filter = (/** @type {any} */ e) => change({ [e.target.id]: e.target.value.trim() });
  /** @param {string} name @param {string} label @param {string[]} of */
  const choice = (name, label, of) =>
    html`<div>
      <label for=${name}>${label}</label>
      <select id=${name} onChange=${filter}>
        <option value="">all</option>
        ${of.map((o) => html`<option value=${o}>${verdicts[o]?.text ?? o}</option>`)}
      </select>
    </div>`;
  /** @param {string} name @param {string} label @param {string} example */
  const field = (name, label, example) =>
    html`<div>
      <label for=${name}>${label}</label>
      <input id=${name} placeholder=${example} onChange=${filter} />
    </div>`;
  return html`<div class="filters">
    ${choice("kind", "Kind", ["governance", "application", "signature", "service", "unreadable"])}
    ${choice("verdict", "Proof", Object.keys(verdicts))}
    ${field("from", "From (UTC)", "YYYY-MM-DD")} ${field("to", "To (UTC)", "YYYY-MM-DD")}
    ${field("member", "Member", "name or id")} ${field("table", "Table", "public:…")}
  </div>`;
}

/** @param {any} r */
const cells = (r) => [
  html`<${When} at=${r.time} />`,
  html`<a href="#/tx/${r.transaction_id}">${r.transaction_id}</a>`,
  html`<${Badge} kind=${r.kind === "governance" ? "info" : ""}>${r.kind}<//>`,
  html`<div>
    <${Line} text=${r.sentence.replace(/, signature verified$/, "")} />
    ${r.actions && html`<div><code>${r.actions.join(", ")}</code></div>`}
    ${
      r.proposer_title &&
      html`<div class="soft small">Proposer's title: “<${Line} text=${r.proposer_title} />”</div>`
    }
  </div>`,
  html`<${Sign} of=${r.verdict} />`,
  `${r.size.toLocaleString()}\u00a0B`,
];
