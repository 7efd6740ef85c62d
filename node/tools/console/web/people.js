// @ts-check
// Who belongs to the service.

import { Fault, Id, Table, Line, html, useCall } from "./shared/ui.js";

export function People() {
  const { data, error } = useCall("people", null, 30);
  if (!data)
    return html`<section>
      <h1>Members and users</h1>
      <${Fault} text=${error} />
    </section>`;
  /** @param {any[]} list @param {string[]} more */
  const rows = (list, more) =>
    list.map((p) => [
      html`<${Line} text=${p.name || "–"} />`,
      html`<${Id} id=${p.id} />`,
      ...more.map((m) => p[m]),
    ]);
  return html`<section>
    <h1>Members and users</h1>
    <${Fault} text=${error} />
    <h2>Members</h2>
    <${Table}
      label="Members"
      head=${["Name", "Id", "Status"]}
      rows=${rows(data.members, ["status"])}
    />
    <h2>Users</h2>
    ${data.users.length ? html`<${Table} label="Users" head=${["Name", "Id"]} rows=${rows(data.users, [])} />` : html`<p>The service has no users with a certificate.</p>`}
  </section>`;
}
