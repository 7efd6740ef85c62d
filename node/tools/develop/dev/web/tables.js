// @ts-check
// The tables as they are now, private ones too.

import {
  Act,
  Command,
  Empty,
  Fault,
  Heading,
  Table,
  html,
  quoted,
  useCall,
  useEffect,
} from "./shared/ui.js";
import { cell } from "./values.js";

const ofService = "public:ccf.";

/** @param {{name: string, dev: string, callers: any[]}} p */
export function Tables({ name, dev, callers }) {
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
    <${Heading} title="Tables" about="As they are now, private ones too.">
      <select aria-label="Table" onChange=${go}>
        <optgroup label="Application">
          ${options(names.filter((/** @type {string} */ n) => !n.startsWith(ofService)))}
        </optgroup>
        <optgroup label="Built in">
          ${options(names.filter((/** @type {string} */ n) => n.startsWith(ofService)))}
        </optgroup>
      </select>
      <${Act} act=${reload}>Refresh<//>
    <//>
    <${Fault} text=${error} />
    ${!data && !error && html`<p role="status">The ledger is being read…</p>`}
    ${data && name && html`<${Rows} of=${data.rows} name=${name} callers=${callers} />`}
    ${name && html`<${Command} line=${`${dev} --table ${quoted(name)}`} />`}
  </section>`;
}

/** @param {{of: any[], name: string, callers: any[]}} p */
const Rows = ({ of, name, callers }) =>
  html`<div>
    <p>
      ${of.length === 1 ? "1 row" : `${of.length} rows`}.
      ${name.startsWith("public:") ? "Everybody who has the ledger can read this table." : "The ledger has this table encrypted."}
    </p>
    ${!of.length && html`<${Empty} title="This table is empty">Send a request that writes to it.<//>`}
    ${
      of.length > 0 &&
      html`<${Table}
        label="Rows"
        head=${["Key", "Value", "Written at"]}
        rows=${of.map((r) => [cell(r.key, callers), cell(r.value, callers), r.written_at])}
      />`
    }
  </div>`;
