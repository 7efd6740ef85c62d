// @ts-check
// One transaction: its rows before and after, and its request, which runs again.

import { Act, Command, Fault, Heading, Notice, Table, html, quoted, useCall } from "./shared/ui.js";
import { Console, Exception, who } from "./news.js";
import { Receipt } from "./receipt.js";
import { Body, cell, named } from "./values.js";

/** @param {{id: string, dev: string, service: any}} p */
export function Transaction({ id, dev, service }) {
  const { data, error, reload } = useCall("again", id);
  return html`<section>
    <${Heading} title="Transaction ${id}"><${Act} act=${reload}>Run it again<//><//>
    <${Fault} text=${error} />
    ${!data && !error && html`<p role="status">The ledger is being read…</p>`}
    ${data && html`<${Report} of=${data} callers=${service.callers} />`}
    ${data && html`<${Receipt} id=${id} service=${service} />`}
    <${Command} line=${`${dev} --inspect ${quoted(id)}`} />
  </section>`;
}

/** @param {{of: any, callers: any[]}} p */
const Report = ({ of, callers }) =>
  html`<div>
    ${
      of.request &&
      html`<p>
        <code>${of.request.method} <bdi>${named(of.request.path, callers)}</bdi></code
        >${" "} by ${who(of.request.caller, callers)}, answered ${of.request.status}
      </p>`
    }
    ${of.request?.body && html`<${Body} text=${of.request.body} label="Request body" callers=${callers} />`}
    <h2>What it changed</h2>
    ${
      of.written.length
        ? html`<${Table}
            label="Rows"
            head=${["Table", "Key", "Before", "After"]}
            rows=${of.written.map((/** @type {any} */ w) => [w.table, cell(w.key, callers), cell(w.before, callers), cell(w.value, callers)])}
          />`
        : html`<p>It wrote nothing.</p>`
    }
    <h2>The request, run again</h2>
    ${of.missing && html`<p>It was not run again: ${of.missing}.</p>`}
    ${of.run && html`<${Run} of=${of} callers=${callers} />`}
  </div>`;

/** @param {{of: any, callers: any[]}} p */
const Run = ({ of, callers }) =>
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
        rows=${of.differences.map((/** @type {any} */ d) => [d.table, cell(d.key, callers), cell(d.ledger, callers), cell(d.run, callers)])}
      />`
    }
    <p>It answered ${of.run.status} after ${(of.run.micros / 1000).toFixed(1)} ms.</p>
    ${of.run.body && html`<${Body} text=${of.run.body} label="Response body" callers=${callers} />`}
    <${Console} lines=${of.run.console} />
    <${Exception} text=${of.failure} line=${of.line} />
    ${
      of.run.accesses.length > 0 &&
      html`<h3>What it did with tables, in order</h3>
        <${Table}
          label="Operations"
          head=${["Operation", "Table", "Key", "Value at that time"]}
          rows=${of.run.accesses.map((/** @type {any} */ a) => [a.operation, a.table, cell(a.key ?? "", callers), a.operation === "get" ? cell(a.value, callers) : ""])}
        />`
    }
    ${of.run.more_accesses > 0 && html`<p>… and ${of.run.more_accesses} more</p>`}
  </div>`;
