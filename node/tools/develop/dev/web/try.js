// @ts-check
// All endpoints of the application, beside the form of the chosen one.

import { Fault, Heading, Line, html, useCall, useEffect, useState } from "./shared/ui.js";
import { label, mayWrite } from "./examples.js";
import { Form, Method } from "./form.js";
import { News } from "./news.js";

/** @param {{service: any, news: any[]}} p */
export function Try({ service, news }) {
  const remarks = news.filter((n) => n.remark).length; // a deployment may bring other endpoints
  const { data, error, reload } = useCall("endpoints");
  useEffect(() => {
    reload();
  }, [remarks]);
  const [chosen, choose] = useState("");
  useEffect(() => {
    if (chosen) document.getElementById("endpoint")?.focus(); // the keyboard skips the list
  }, [chosen]);
  /** @type {any[]} */
  const routes = data ?? [];
  const own = routes.filter((r) => r.own);
  const route =
    routes.find((r) => label(r) === chosen) ?? own.find(mayWrite) ?? own[0] ?? routes[0];
  const item = (/** @type {any} */ r) =>
    html`<li>
      <button
        data-endpoint=${label(r)}
        aria-current=${r === route ? "true" : undefined}
        onClick=${() => choose(label(r))}
      >
        <${Method} of=${r.method} /><code
          >${r.path.split(/(?=\/)/).map((/** @type {string} */ part) => html`<wbr />${part}`)}</code
        >
        ${r.own && r.operation?.summary && html`<span class="soft"><${Line} text=${String(r.operation.summary)} /></span>`}
      </button>
    </li>`;
  const group = (/** @type {string} */ title, /** @type {any[]} */ list) =>
    list.length > 0 &&
    html`<div>
      <h2>${title}</h2>
      <ul>
        ${list.map(item)}
      </ul>
    </div>`;
  return html`<section>
    <${Heading} title="Send a request" />
    <${Fault} text=${error} />
    <div class="two">
      <nav class="card endpoints" aria-label="Endpoints">
        ${group("Application", own)}
        ${group(
          "Built in",
          routes.filter((r) => !r.own),
        )}
      </nav>
      <div>
        ${route && html`<${Form} key=${label(route) + JSON.stringify(route.operation)} route=${route} routes=${routes} service=${service} />`}
        <${News} of=${news} callers=${service.callers} />
      </div>
    </div>
  </section>`;
}
