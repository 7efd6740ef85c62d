// @ts-check
// The frame of the console: who is here, which service this is, and the pages.

import { Act, Fault, Line, Notice, begin, html, useCall, useRoute } from "./shared/ui.js";
import { Summary } from "./effects.js";
import { Alarm, Followers } from "./follower.js";
import { New } from "./new.js";
import { Nodes } from "./nodes.js";
import { People } from "./people.js";
import { Proposal, Proposals } from "./proposals.js";
import { Vault, signed } from "./vault.js";

/** @type {Record<string, {title: string, page: (p: any) => unknown}>} */
const pages = {
  "": { title: "Proposals", page: Proposals },
  new: { title: "New proposal", page: New },
  people: { title: "Members and users", page: People },
  nodes: { title: "Nodes", page: Nodes },
  follower: { title: "Follower", page: Followers },
};

function Console() {
  const [name, id] = useRoute();
  const service = useCall("service", null, 30);
  const followers = useCall("followers", null, 10);
  const me = service.data?.me;
  const Page = name === "proposals" ? Proposal : (pages[name] ?? pages[""]).page;
  return html`<div>
    <header>
      <strong>Concordat</strong>
      <nav aria-label="Pages">
        ${Object.entries(pages).map(
          ([path, p]) =>
            html` <a
              href="#/${path}"
              aria-current=${path === (name === "proposals" ? "" : name) ? "page" : undefined}
              >${p.title}</a
            >`,
        )}
      </nav>
      <span class="who soft"
        >${me ? html`You are <${Line} text=${me.name || me.id.slice(0, 8)} />` : "You look, and sign nothing"}</span
      >
    </header>
    <main>
      <${Vault} />
      ${Page !== Followers && html`<${Alarm} of=${followers.data} />`}
      ${service.data?.virtual && html`<${Notice} kind="care">⚠ This service runs on the virtual platform: its machines can read and change everything.<//>`}
      ${service.data && service.data.status !== "Open" && html`<${Notice}>The service is ${service.data.status}: it does not serve users yet.<//>`}
      ${me?.status === "Accepted" && html`<${Activate} done=${service.reload} />`}
      <${Fault} text=${service.error} />
      ${(service.data || Page === Followers) && html`<${Page} key=${name + id} id=${id} me=${me} service=${service.data} />`}
    </main>
  </div>`;
}

/** Shows a new member the service, and only then the button. @param {{done: () => Promise<any>}} p */
function Activate({ done }) {
  const { data, error, reload } = useCall("summary");
  const activate = async () => {
    if ((await reload()) !== data)
      throw new Error("Nothing was signed: the service has changed. Read the summary again.");
    await signed("activate");
    await done();
  };
  return html`<${Notice}
    >You were accepted as a member, and your votes count once you acknowledge the service's state.
    <${Fault} text=${error} />
    ${
      data &&
      html`<${Summary} text=${data} />
        <div class="acts"><${Act} main act=${activate}>Become active<//></div>`
    }<//
  >`;
}

begin(html`<${Console} />`);
