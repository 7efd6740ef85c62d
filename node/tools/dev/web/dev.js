// @ts-check
// The frame of the developer's page, and the news that all its pages share.

import {
  Fault,
  begin,
  call,
  html,
  quoted,
  useCall,
  useEffect,
  useRoute,
  useState,
} from "./shared/ui.js";
import { News } from "./news.js";
import { Tables } from "./tables.js";
import { Transaction } from "./transaction.js";
import { Try } from "./try.js";

/** How many requests the page shows. */
const shown = 200;

/** What happened, newest first. It is asked for again as soon as an answer came. */
function useNews() {
  const [state, set] = useState({ list: /** @type {any[]} */ ([]), error: "" });
  useEffect(() => {
    let over = false;
    const follow = async () => {
      for (let from = 0; !over;) {
        try {
          const more = await call("news", { from });
          if (more.length) from = more[more.length - 1].number + 1;
          set((old) => ({ list: [...more.reverse(), ...old.list].slice(0, shown), error: "" }));
        } catch (e) {
          set((old) => ({ ...old, error: /** @type {Error} */ (e).message }));
          return;
        }
        await new Promise((next) => setTimeout(next, 200)); // under load, many come in one answer
      }
    };
    follow();
    return () => {
      over = true;
    };
  }, []);
  return state;
}

function Dev() {
  const [name, id] = useRoute();
  const service = useCall("service");
  const news = useNews();
  const at = name === "tx" ? "" : name;
  const workspace = service.data?.workspace ?? "workspace";
  const dev =
    "concordat dev" + (workspace === "workspace" ? "" : ` --workspace ${quoted(workspace)}`);
  return html`<div>
    <header>
      <strong>Concordat dev</strong>
      <nav aria-label="Pages">
        <a href="#/" aria-current=${at === "" ? "page" : undefined}>Requests</a>${" "}
        <a href="#/tables" aria-current=${at === "tables" ? "page" : undefined}>Tables</a>
      </nav>
      <span class="who soft">${service.data?.url}</span>
    </header>
    <main>
      <${Fault} text=${service.error || news.error} />
      ${name === "tx" && html`<${Transaction} key=${id} id=${id} dev=${dev} callers=${service.data?.callers ?? []} />`}
      ${name === "tables" && html`<${Tables} name=${id ?? ""} dev=${dev} />`}
      ${
        service.data &&
        html`<div class="two" hidden=${at !== "" || name === "tx"}>
          <${Try} service=${service.data} news=${news.list} />
          <${News} of=${news.list} callers=${service.data.callers} />
        </div>`
      }
    </main>
  </div>`;
}

begin(html`<${Dev} />`);
