// @ts-check
// Who belongs to the service.

import {
  Badge,
  Code,
  Empty,
  Fault,
  Heading,
  Id,
  Line,
  Table,
  Time,
  html,
  useCall,
} from "./shared/ui.js";

/** @param {any} p @param {any} me */
const name = (p, me) =>
  html`<div>
    <${Line} text=${p.name || "–"} /> ${p.id === me?.id && html`<${Badge} kind="info">you<//>`}
  </div>`;

/** @param {any} m */
const status = (m) =>
  m.status === "Active"
    ? html`<${Badge} kind="good">Active<//>`
    : html`<${Badge}>${m.status === "Accepted" ? "Not active yet" : m.status}<//>`;

/** @param {any} m */
function recoveryRole(m) {
  const once = m.status === "Active" ? "" : ", once active";
  if (m.recoveryRole === "Owner")
    return html`<div>
      <${Badge} kind="care">Owner<//>
      <div class="soft small">can decrypt the ledger alone${once}</div>
    </div>`;
  if (m.recoveryRole === "Participant") return `Holds a share${once}`;
  return m.recoveryRole === "NonParticipant" ? "No share" : m.recoveryRole || "–";
}

/** @param {any} p */
const data = (p) => (p.data ? html`<${Code} text=${p.data} />` : "–");

/** @param {{me: any}} p */
export function People({ me }) {
  const { data: all, error } = useCall("people", null, 30);
  return html`<div>
    <${Heading} title="Members and users" />
    <${Fault} text=${error} />
    ${all && html`<${Members} of=${all} me=${me} />`}
    ${all?.former.length > 0 && html`<${Former} of=${all.former} />`}
    ${all && html`<${Users} of=${all.users} />`}
  </div>`;
}

/** @param {{of: {members: any[], recoveryThreshold: number}, me: any}} p */
function Members({ of: { members, recoveryThreshold }, me }) {
  const shares = members.filter((m) => m.status === "Active" && m.recoveryRole === "Participant");
  const rows = members.map((m) => [
    name(m, me),
    html`<${Id} id=${m.id} />`,
    status(m),
    recoveryRole(m),
    data(m),
  ]);
  const head = ["Name", "Id", "Status", "Role in recovery", "Data"];
  return html`<section>
    <h2>Members</h2>
    <p class="soft">
      Members vote on proposals.
      ${shares.length > 0 && `A recovery needs ${recoveryThreshold} of ${shares.length} shares.`}
    </p>
    <${Table} label="Table of members" head=${head} rows=${rows} />
  </section>`;
}

const endings = new Map([
  ["expelled", "Expelled"],
  ["removed", "Removed"],
  ["replaced", "Keys replaced by the other members"],
  ["rotated", "Keys rotated by itself"],
]);

/** @param {{of: any[]}} p */
function Former({ of }) {
  const rows = of.map((f) => [
    name(f, null),
    html`<${Id} id=${f.id} />`,
    html`<${Line} text=${endings.get(f.why) ?? f.why} />`,
    html`<${Time} at=${f.left} />`,
  ]);
  return html`<section>
    <h2>Former members and keys</h2>
    <${Table} label="Table of former members" head=${["Name", "Id", "Why", "When"]} rows=${rows} />
  </section>`;
}

/** @param {{of: any[]}} p */
function Users({ of }) {
  const rows = of.map((u) => [name(u, null), html`<${Id} id=${u.id} />`, data(u)]);
  return html`<section>
    <h2>Users</h2>
    ${
      rows.length
        ? html`<${Table} label="Table of users" head=${["Name", "Id", "Data"]} rows=${rows} />`
        : html`<${Empty} title="No users with a certificate">Members add them by a proposal.<//>`
    }
  </section>`;
}
