// @ts-check
// The frame of the explorer: which ledger this is, the search, and the pages.

import { Fault, Header, Text, call, html, useCall, useRoute, useState } from "./shared/ui.js";
import { Check } from "./check.js";
import { Events } from "./events.js";
import { Transaction } from "./transaction.js";
import { Transactions } from "./transactions.js";
import { Verdict } from "./verdict.js";

/** @type {Record<string, {title: string, page: (p: any) => unknown}>} */
const pages = {
  "": { title: "Overview", page: Verdict },
  tx: { title: "Transactions", page: Transactions },
  members: { title: "Governance", page: Events },
  check: { title: "Verify a receipt", page: Check },
};

export function Explorer() {
  const [name, id] = useRoute();
  const ledger = useCall("overview");
  const Page = name === "tx" && id ? Transaction : (pages[name] ?? pages[""]).page;
  const links = Object.entries(pages).map(([path, p]) => ({
    href: "#/" + path,
    title: p.title,
    current: path === name,
  }));
  return html`<div>
    <${Header} name="explorer" links=${links}><${Search} /><//>
    <main>
      <${Fault} text=${ledger.error} />
      ${!ledger.data && !ledger.error && html`<p role="status">The ledger is being verified…</p>`}
      ${ledger.data && html`<${Page} key=${name + id} id=${id} ledger=${ledger.data} />`}
    </main>
  </div>`;
}

/** One field for any kind of id. */
function Search() {
  const [found, set] = useState(
    /** @type {{list: any[] | null, error: string}} */ ({ list: null, error: "" }),
  );
  const search = async (/** @type {any} */ e) => {
    e.preventDefault();
    const what = e.target.elements.what.value.trim();
    if (!what) return set({ list: null, error: "" });
    return call("search", what).then(
      (list) => set({ list: list ?? [], error: "" }),
      (error) => set({ list: null, error: error.message }),
    );
  };
  const close = () => set({ list: null, error: "" });
  const hit = (/** @type {any} */ h) =>
    html`<li>
      <a href=${link(h)} onClick=${close}><${Text} text=${h.title} /></a>
    </li>`;
  return html`<form
    class="search"
    role="search"
    onSubmit=${search}
    onKeyDown=${(/** @type {any} */ e) => e.key === "Escape" && close()}
  >
    <input name="what" aria-label="Search" placeholder="2.145, proposal, member" />
    <button>Search</button>
    <div role="status">
      ${
        (found.list || found.error) &&
        html`<div class="card">
          ${found.error}${found.list?.length === 0 && "Nothing found"}
          <ul class="list">
            ${found.list?.map(hit)}
          </ul>
        </div>`
      }
    </div>
  </form>`;
}

/** @param {{kind: string, id: string}} hit */
const link = ({ kind, id }) => (kind === "transaction" ? `#/tx/${id}` : `#/members/${id}`);
