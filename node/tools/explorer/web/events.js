// @ts-check
// What members did, in order: proposals, ballots and what followed.

import { Fault, Incomplete, html, useCall, useState } from "./shared/ui.js";
import { Did, Sign } from "./transactions.js";

/** @param {{id?: string}} p */
export function Events({ id = "" }) {
  const [at, set] = useState(0);
  // an id is that of a proposal or of a member; one of the two has events
  const asProposal = useCall("events", { newest: !id, at, proposal: id });
  const asMember = useCall("events", { newest: true, at, member: id });
  const { data, error } = asProposal.data?.items?.length || !id ? asProposal : asMember;
  return html`<section>
    <h1>What members did</h1>
    ${id && html`<p>Only about <code>${id.slice(0, 8)}</code>. <a href="#/members">Show all</a></p>`}
    <${Fault} text=${error} />
    ${data && !data.items?.length && html`<p>Nothing is recorded.</p>`}
    <ol class="list">
      ${(data?.items ?? []).map((/** @type {any} */ e) => html`<${Item} of=${e} />`)}
    </ol>
    ${data?.next > 0 && html`<button onClick=${() => set(data.next)}>Go on</button>`}
  </section>`;
}

/** @param {{of: any}} p */
const Item = ({ of: e }) =>
  html`<li>
    <a href="#/tx/${e.transaction_id}">${e.transaction_id}</a> <${Sign} of=${e.verdict} />
    ${e.incomplete && html`<${Incomplete}>open the transaction to see ${e.incomplete}.<//>`}
    <${Did} of=${e} />
  </li>`;
