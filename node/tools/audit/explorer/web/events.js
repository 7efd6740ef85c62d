// @ts-check
// What members did, in order: proposals, ballots and what followed.

import { Empty, Fault, Heading, Incomplete, html, useCall, useState } from "./shared/ui.js";
import { Did, Sign, When } from "./parts.js";
import { Reminder } from "./verdict.js";

/** @param {{id?: string, ledger: any}} p */
export function Events({ id = "", ledger }) {
  const [at, set] = useState(0);
  // an id is that of a proposal or of a member; one of the two has events
  const asProposal = useCall("events", { newest: !id, at, proposal: id });
  const asMember = useCall("events", { newest: true, at, member: id });
  const { data, error } = asProposal.data?.items?.length || !id ? asProposal : asMember;
  return html`<section>
    <${Heading} title="Governance" about="What members proposed, how they voted, and what followed."
      ><${Reminder} ledger=${ledger}
    /><//>
    ${id && html`<p>Only about <code>${id.slice(0, 8)}</code>. <a href="#/members">Show all</a></p>`}
    <${Fault} text=${error} />
    ${data && !data.items?.length && html`<${Empty} title="Nothing is recorded" />`}
    <ol class="list">
      ${(data?.items ?? []).map((/** @type {any} */ e) => html`<${Item} of=${e} />`)}
    </ol>
    ${data?.next > 0 && html`<button onClick=${() => set(data.next)}>Next page</button>`}
  </section>`;
}

/** @param {{of: any}} p */
const Item = ({ of: e }) =>
  html`<li>
    <div class="row small">
      <${When} at=${e.time} /> <a href="#/tx/${e.transaction_id}">${e.transaction_id}</a>
      <${Sign} of=${e.verdict} />
    </div>
    ${e.incomplete && html`<${Incomplete}>open the transaction to see ${e.incomplete}.<//>`}
    <${Did} of=${e} level=${2} />
  </li>`;
