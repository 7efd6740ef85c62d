// @ts-check
// One transaction: its rows before and after, and its request, which runs again.

import { Act, Command, Fault, Notice, Table, Text, html, quoted, useCall } from "./shared/ui.js";
import { Console, Exception, who } from "./news.js";

/** @param {string | null | undefined} value */
const Value = (value) =>
  value === null || value === undefined
    ? html`<span class="soft">nothing</span>`
    : html`<${Text} text=${value} />`;

/** @param {{id: string, dev: string, callers: any[]}} p */
export function Transaction({ id, dev, callers }) {
  const { data, error, reload } = useCall("again", id);
  return html`<section>
    <h1>Transaction ${id}</h1>
    <${Fault} text=${error} />
    ${!data && !error && html`<p role="status">The ledger is being read…</p>`}
    ${data && html`<${Report} of=${data} callers=${callers} />`}
    <div class="acts"><${Act} act=${reload}>Run it again<//></div>
    <${Command} line=${`${dev} --inspect ${quoted(id)}`} />
  </section>`;
}

/** @param {{of: any, callers: any[]}} p */
const Report = ({ of, callers }) =>
  html`<div>
    ${
      of.request &&
      html`<p>
        ${of.request.method} <${Text} text=${of.request.path} />${" "} by
        ${who(of.request.caller, callers)}, answered ${of.request.status}
      </p>`
    }
    ${of.request?.body && html`<pre tabindex="0" aria-label="Body of the request">${of.request.body}</pre>`}
    <h2>What it changed</h2>
    ${
      of.written.length
        ? html`<${Table}
            label="Rows"
            head=${["Table", "Key", "Before", "After"]}
            rows=${of.written.map((/** @type {any} */ w) => [w.table, Value(w.key), Value(w.before), Value(w.value)])}
          />`
        : html`<p>It wrote nothing.</p>`
    }
    <h2>The request, run again</h2>
    ${of.missing && html`<p>It was not run again: ${of.missing}.</p>`}
    ${of.run && html`<${Run} of=${of} />`}
  </div>`;

/** @param {{of: any}} p */
const Run = ({ of }) =>
  html`<div>
    ${
      of.same
        ? html`<${Notice} kind="good">✓ It wrote the same as the first time.<//>`
        : html`<${Notice} kind="care"
            >⚠ It wrote something else than the first time. It depends on more than the tables: the
            clock, random numbers, new keys, or the past.<//
          >`
    }
    ${
      of.differences &&
      html`<${Table}
        label="Differences"
        head=${["Table", "Key", "In the ledger", "Again"]}
        rows=${of.differences.map((/** @type {any} */ d) => [d.table, Value(d.key), Value(d.ledger), Value(d.run)])}
      />`
    }
    <p>It answered ${of.run.status} after ${(of.run.micros / 1000).toFixed(1)} ms.</p>
    ${of.run.body && html`<pre tabindex="0" aria-label="Answer">${of.run.body}</pre>`}
    <${Console} lines=${of.run.console} />
    <${Exception} text=${of.failure} line=${of.line} />
    ${
      of.run.accesses.length > 0 &&
      html`<h3>What it did with tables, in order</h3>
        <${Table}
          label="Operations"
          head=${["Operation", "Table", "Key", "Value at that time"]}
          rows=${of.run.accesses.map((/** @type {any} */ a) => [a.operation, a.table, a.key ?? "", a.operation === "get" ? Value(a.value) : ""])}
        />`
    }
    ${of.run.more_accesses > 0 && html`<p>… and ${of.run.more_accesses} more</p>`}
  </div>`;
