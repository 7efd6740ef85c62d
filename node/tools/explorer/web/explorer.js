// @ts-check
// The frame of the explorer: which ledger this is, the search, and the pages.

import { Fault, Text, call, html, useCall, useRoute, useState } from "./shared/ui.js";
import { Check } from "./check.js";
import { Events } from "./events.js";
import { Transaction, Transactions } from "./transactions.js";
import { Verdict } from "./verdict.js";

/** @type {Record<string, {title: string, page: (p: any) => unknown}>} */
const pages = {
  "": { title: "Verdict", page: Verdict },
  tx: { title: "Transactions", page: Transactions },
  members: { title: "What members did", page: Events },
  check: { title: "Check a receipt", page: Check },
};

export function Explorer() {
  const [name, id] = useRoute();
  const ledger = useCall("overview");
  const Page = name === "tx" && id ? Transaction : (pages[name] ?? pages[""]).page;
  return html`<div>
    <header>
      <strong>Concordat explorer</strong>
      <nav aria-label="Pages">
        ${Object.entries(pages).map(
          ([path, p]) =>
            html` <a href="#/${path}" aria-current=${path === name ? "page" : undefined}
              >${p.title}</a
            >`,
        )}
      </nav>
      <${Search} />
    </header>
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
  return html`<form class="who" role="search" onSubmit=${search}>
    <input name="what" aria-label="Search" placeholder="2.145, a proposal, a member…" />
    <button>Search</button>
    <div role="status">
      ${found.error}${found.list?.length === 0 && "Nothing found"}
      ${
        found.list &&
        html`<ul>
          ${found.list.map(
            (h) =>
              html`<li>
                <a href=${link(h)}><${Text} text=${h.title} /></a>
              </li>`,
          )}
        </ul>`
      }
    </div>
  </form>`;
}

/** @param {{kind: string, id: string}} hit */
const link = ({ kind, id }) => (kind === "transaction" ? `#/tx/${id}` : `#/members/${id}`);
