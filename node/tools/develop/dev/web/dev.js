// @ts-check
// The frame of the developer's page, and the news that all its pages share.

import {
  Fault,
  Header,
  Id,
  begin,
  call,
  html,
  quoted,
  useCall,
  useEffect,
  useRoute,
  useState,
} from "./shared/ui.js";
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
  const links = [
    { href: "#/", title: "Requests", current: name !== "tables" },
    { href: "#/tables", title: "Tables", current: name === "tables" },
  ];
  const workspace = service.data?.workspace ?? "workspace";
  const dev =
    "concordat dev" + (workspace === "workspace" ? "" : ` --workspace ${quoted(workspace)}`);
  return html`<div>
    <${Header} name="dev" links=${links}>
      ${service.data && html`<span class="soft small">Service <${Id} id=${service.data.service_fingerprint} /> at ${service.data.url}</span>`}
    <//>
    <main>
      <${Fault} text=${service.error || news.error} />
      ${service.data && name === "tx" && html`<${Transaction} key=${id} id=${id} dev=${dev} service=${service.data} />`}
      ${name === "tables" && html`<${Tables} name=${id ?? ""} dev=${dev} callers=${service.data?.callers ?? []} />`}
      ${service.data && html`<div hidden=${name !== ""}><${Try} service=${service.data} news=${news.list} /></div>`}
    </main>
  </div>`;
}

begin(html`<${Dev} />`);
