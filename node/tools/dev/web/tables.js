// @ts-check
// The tables as they are now, private ones too.

import { Act, Command, Fault, Table, Text, html, quoted, useCall, useEffect } from "./shared/ui.js";

const ofService = "public:ccf.";

/** @param {{name: string, dev: string}} p */
export function Tables({ name, dev }) {
  const { data, error, reload } = useCall("table", name);
  const names = data?.names ?? [];
  const first = names[0];
  useEffect(() => {
    if (!name && first) location.replace("#/tables/" + encodeURIComponent(first));
  }, [name, first]);
  const options = (/** @type {string[]} */ list) =>
    list.map((n) => html`<option value=${n} selected=${n === name}>${n}</option>`);
  const go = (/** @type {any} */ e) => {
    location.hash = "#/tables/" + encodeURIComponent(e.target.value);
  };
  return html`<section>
    <h1>Tables</h1>
    <${Fault} text=${error} />
    <label for="table">Table</label>
    <select id="table" onChange=${go}>
      <optgroup label="Of the application">
        ${options(names.filter((/** @type {string} */ n) => !n.startsWith(ofService)))}
      </optgroup>
      <optgroup label="Of the service">
        ${options(names.filter((/** @type {string} */ n) => n.startsWith(ofService)))}
      </optgroup>
    </select>
    <div class="acts"><${Act} act=${reload}>Read it again<//></div>
    ${!data && !error && html`<p role="status">The ledger is being read…</p>`}
    ${data && name && html`<${Rows} of=${data.rows} name=${name} />`}
    ${name && html`<${Command} line=${`${dev} --table ${quoted(name)}`} />`}
  </section>`;
}

/** @param {{of: any[], name: string}} p */
const Rows = ({ of, name }) =>
  html`<div>
    <p>
      ${of.length === 1 ? "1 row" : `${of.length} rows`}.
      ${name.startsWith("public:") ? "Everybody who has the ledger can read this table." : "The ledger has this table encrypted."}
    </p>
    ${
      of.length > 0 &&
      html`<${Table}
        label="Rows"
        head=${["Key", "Value", "Written at"]}
        rows=${of.map((r) => [html`<${Text} text=${r.key} />`, html`<${Text} text=${r.value} />`, r.written_at])}
      />`
    }
  </div>`;
