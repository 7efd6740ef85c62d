// @ts-check
// The frame of the console: who is here, how the service is doing, and the pages.

import {
  Act,
  Badge,
  Fault,
  Header,
  Line,
  Notice,
  begin,
  html,
  useCall,
  useRoute,
} from "./shared/ui.js";
import { Summary } from "./effects.js";
import { Alarm, Followers } from "./follower.js";
import { New } from "./new.js";
import { Nodes, WeakPlatforms } from "./nodes.js";
import { Overview } from "./overview.js";
import { People } from "./people.js";
import { Proposal, Proposals } from "./proposals.js";
import { Vault, signed } from "./vault.js";
import { Cautions, Trouble, useVerdict } from "./verdict.js";

/**
 * offline pages have something to show while the service does not answer.
 * @type {Record<string, {title: string, page: (p: any) => unknown, offline?: boolean}>}
 */
const pages = {
  "": { title: "Overview", page: Overview, offline: true },
  proposals: { title: "Proposals", page: Proposals },
  new: { title: "New proposal", page: New },
  people: { title: "Members and users", page: People },
  nodes: { title: "Nodes", page: Nodes, offline: true },
  follower: { title: "Follower", page: Followers, offline: true },
};

function Console() {
  const route = useRoute();
  const [name, id] = Object.hasOwn(pages, route[0]) ? route : [""];
  const service = useCall("service", null, 10);
  const followers = useCall("followers", null, 10);
  const verdict = useVerdict();
  const me = service.data?.me;
  const Page = name === "proposals" && id ? Proposal : pages[name].page;
  const links = Object.entries(pages).map(([path, { title }]) => ({
    href: "#/" + path,
    title,
    current: path === name,
  }));
  // The verdict does not cover these, so they stand above it.
  const warnings = html`<div>
    ${name !== "follower" && html`<${Alarm} of=${followers.data} />`}
    <${WeakPlatforms} virtual=${service.data?.virtual} nodes=${verdict.seen?.nodes ?? []} />
    <${Fault} text=${verdict.kind === "bad" || verdict.state === "stale" ? "" : service.error} />
  </div>`;
  const notices = html`<div>
    <${Cautions} of=${verdict} />
    ${me?.status === "Accepted" && html`<${Activate} done=${service.reload} />`}
  </div>`;
  return html`<div>
    <${Header} links=${links}><${Me} me=${me} id=${verdict.member} /><//>
    <main>
      <${Vault} />
      ${warnings} ${name !== "" && html`<div><${Trouble} of=${verdict} />${notices}</div>`}
      ${
        service.data || pages[name].offline
          ? html`<${Page}
              key=${route.join("/")}
              id=${id}
              me=${me}
              service=${service.data}
              verdict=${verdict}
              notices=${notices}
            />`
          : html`<h1>${pages[name].title}</h1>`
      }
    </main>
  </div>`;
}

/** id is known also while the service is not. @param {{me: any, id?: string}} p */
function Me({ me, id = me?.id }) {
  if (id === undefined) return null;
  if (id === "") return html`<${Badge}>Read-only<//>`;
  return html`<span class="soft"
    >You are <strong><${Line} text=${me?.name || id.slice(0, 8)} /></strong
  ></span>`;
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
