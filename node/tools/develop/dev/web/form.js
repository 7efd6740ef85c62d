// @ts-check
// The form of one endpoint, filled with its example, and the response.

import { Act, Badge, Command, Line, Notice, call, html, quoted, useState } from "./shared/ui.js";
import {
  example,
  fittingCaller,
  hasBody,
  label,
  mayWrite,
  policies,
  request,
  resolve,
  setup,
  stepDraft,
  userData,
} from "./examples.js";
import { fitsLibraries, python, typescript } from "./programs.js";
import { Receipt } from "./receipt.js";
import { Body } from "./values.js";

/** @typedef {import("./examples.js").Draft} Draft */
/** @typedef {import("./examples.js").Step} Step */
/** @typedef {import("./values.js").Caller} Caller */

/** @type {Record<string, string>} */
const tones = { GET: "info", HEAD: "info", POST: "good", DELETE: "bad" };

/** @param {{of: string}} p */
export const Method = ({ of }) => html`<span class="method ${tones[of] ?? "care"}">${of}</span>`;

/** The tab remembers the writes that it sent, with their transactions. @param {any} r a request */
const sentKey = (r) => "sent " + label(r);

/** Sends a request, and repeats a read while the service answers 202. @param {any} route @param {any} r */
async function send(route, r) {
  const once = () => call("send", { ...r, may_write: mayWrite(route) });
  let response = await once();
  for (let i = 0; i < 40 && response.status === 202 && !hasBody(route); i++) {
    await new Promise((next) => setTimeout(next, 250));
    response = await once();
  }
  if (!mayWrite(route) || response.status >= 300) return response;
  if (r.method === "DELETE") forgetWrites(); // it may have undone any of them
  sessionStorage.setItem(sentKey(r), response.wrote ?? sessionStorage.getItem(sentKey(r)) ?? "");
  return response;
}

function forgetWrites() {
  for (const key of Object.keys(sessionStorage))
    if (key.startsWith("sent ")) sessionStorage.removeItem(key);
}

/** The data that an example's caller lacks, as far as the tab knows. @param {any} route @param {Caller[]} callers */
function dueUserData(route, callers) {
  const u = userData(route, callers);
  return u && sessionStorage.getItem("data " + u.caller) !== JSON.stringify(u.data) && u;
}

/** @param {{caller: string, data: unknown}} u */
async function sendUserData(u) {
  await call("user_data", u);
  sessionStorage.setItem("data " + u.caller, JSON.stringify(u.data));
}

/** @param {Step} step @param {Caller[]} callers */
const stepRequest = (step, callers) => request(step.route, stepDraft(step, callers), callers);

/** Sends the steps of a setup. One may be refused, because it was done before. @param {Step[]} steps @param {Caller[]} callers */
async function sendSetup(steps, callers) {
  let last = "";
  for (const step of steps)
    last = (await send(step.route, stepRequest(step, callers))).wrote ?? last;
  if (last) await call("receipt", last); // historical queries need the commit
}

/** The callers, and {txid} and {seqno} of the last step of a setup. @param {Step[]} steps @param {Caller[]} callers */
function namesAfter(steps, callers) {
  const last = steps.at(-1);
  const txid = last && sessionStorage.getItem(sentKey(stepRequest(last, callers)));
  if (!txid) return callers;
  return [...callers, { name: "txid", id: txid }, { name: "seqno", id: txid.split(".")[1] }];
}

/** @param {{route: any, routes: any[], service: any}} p */
export function Form({ route, routes, service }) {
  const { callers } = service;
  const [draft, setDraft] = useState(example(route, callers));
  const [response, setResponse] = useState(/** @type {any} */ (null));
  const [prepare, setPrepare] = useState(true);
  const steps = setup(route, routes, callers);
  const due = steps.filter(
    (s) => sessionStorage.getItem(sentKey(stepRequest(s, callers))) === null,
  );
  const grant = dueUserData(route, callers);
  const names = namesAfter(steps, callers);
  const planned = request(route, draft, names);
  const mode = route.mode ?? "readwrite";
  const submit = async () => {
    const missing = draft.parameters.find((p) => p.in === "path" && !p.value);
    if (missing) throw new Error(`Fill in ${missing.name}: it is a part of the path.`);
    setResponse(null);
    if (prepare && grant) await sendUserData(grant);
    if (prepare) await sendSetup(due, callers);
    setPrepare(false);
    setResponse(await send(route, request(route, draft, namesAfter(steps, callers))));
  };
  return html`<div>
    <section class="card request">
      <${About} route=${route} callers=${callers} />
      <${Fields} route=${route} draft=${draft} set=${setDraft} callers=${callers} names=${names} />
      ${
        (due.length > 0 || grant) &&
        html`<label class="setup">
          <input type="checkbox" checked=${prepare} onChange=${() => setPrepare(!prepare)} />
          <span
            >First send what this example needs:
            ${grant && html`<div>a vote that sets the data of ${grant.caller} to <code>${JSON.stringify(grant.data)}</code></div>`}
            ${due.map((s) => html`<div><code>${s.route.method} ${s.path}</code></div>`)}</span
          >
        </label>`
      }
      <div class="acts">
        <${Act} main act=${submit}>Send<//>
        ${planned.sign ? html`<span class="soft">${draft.caller} signs the body, as COSE_Sign1.</span>` : html`<${Command} line=${curl(service, planned)} />`}
        ${fitsLibraries(planned) && html`<${Command} as="in Python" line=${python(service, planned, mode)} />`}
        ${fitsLibraries(planned) && html`<${Command} as="in TypeScript" line=${typescript(service, planned, mode)} />`}
      </div>
    </section>
    <div role="status">${response && html`<${Response} of=${response} service=${service} />`}</div>
  </div>`;
}

/** @type {Record<string, string>} */
const modes = { readonly: "read-only", readwrite: "read-write" };

/** @param {{route: any, callers: Caller[]}} p */
function About({ route, callers }) {
  const admits = policies(route)
    .map((p) => p.all_of?.join(" and ") ?? p)
    .join(" or ");
  const { summary, description } = route.operation ?? {};
  return html`<div>
    <h2 id="endpoint" tabindex="-1"><${Method} of=${route.method} /> <code>${route.path}</code></h2>
    <p>
      ${summary && html`<${Line} text=${String(summary)} /> `}
      <span class="soft small"
        >${[modes[route.mode] ?? route.mode, admits && "for " + admits].filter(Boolean).join(", ")}</span
      >
    </p>
    ${description && html`<p class="soft small text">${String(description)}</p>`}
    ${
      fittingCaller(route, callers) === undefined &&
      html`<${Notice} kind="care"
        >⚠ This page has only the keys of members and users, and none that this endpoint admits.<//
      >`
    }
  </div>`;
}

/** @param {{route: any, draft: Draft, set: (d: Draft) => void, callers: Caller[], names: Caller[]}} p */
function Fields({ route, draft, set, callers, names }) {
  const edit = (/** @type {string} */ key) => (/** @type {any} */ e) =>
    set({ ...draft, [key]: e.target.value });
  const fields = draft.parameters.map((p, i) => {
    const value = resolve(p.value, names);
    const change = (/** @type {any} */ e) =>
      set({ ...draft, parameters: draft.parameters.with(i, { ...p, value: e.target.value }) });
    const note = value === p.value ? p.in : `= ${value.slice(0, 8)}${value.length > 8 ? "…" : ""}`;
    return html`<div>
      <label for="p${i}">${p.name} <span class="soft">${note}</span></label>
      <input
        id="p${i}"
        value=${p.value}
        placeholder=${p.required ? "" : "optional"}
        onInput=${change}
      />
    </div>`;
  });
  return html`<div>
    <div class="fields">
      ${fields}
      ${
        !draft.parameters.some((p) => p.in === "query") &&
        html`<div>
          <label for="query">Query</label>
          <input
            id="query"
            placeholder="name=value"
            value=${draft.query}
            onInput=${edit("query")}
          />
        </div>`
      }
      <div>
        <label for="caller">Caller</label>
        <select id="caller" onChange=${edit("caller")}>
          ${callers.map((c) => html`<option value=${c.name} selected=${c.name === draft.caller}>${c.name}</option>`)}
          <option value="" selected=${draft.caller === ""}>anonymous</option>
        </select>
      </div>
    </div>
    ${
      hasBody(route) &&
      html`<div>
        <label for="body">Body</label>
        <textarea
          id="body"
          rows=${Math.min(12, Math.max(3, draft.body.split("\n").length))}
          value=${draft.body}
          onInput=${edit("body")}
        />
      </div>`
    }
  </div>`;
}

/** @param {{of: any, service: any}} p */
const Response = ({ of, service }) =>
  html`<div>
    <section class="card result answer">
      <div class="row">
        <h2>Response</h2>
        <${Badge} kind=${of.status < 400 ? "good" : "bad"}>${of.status} ${of.status_text}<//>
        ${!of.body && html`<span class="soft">without a body</span>`}
      </div>
      ${of.body && html`<${Body} text=${of.body} label="Response body" callers=${service.callers} />`}
      ${of.more > 0 && html`<p>… and ${of.more} more bytes</p>`}
    </section>
    ${of.wrote && html`<${Receipt} id=${of.wrote} service=${service} />`}
  </div>`;

/** The same request for a shell. @param {any} service @param {any} r */
function curl(service, r) {
  const file = (/** @type {string} */ name) => quoted(`${service.credentials}/${name}`);
  const words = ["curl --cacert " + file("service_cert.pem")];
  if (r.caller)
    words.push(`--cert ${file(r.caller + "_cert.pem")} --key ${file(r.caller + "_privk.pem")}`);
  if (r.method === "HEAD") words.push("--head");
  else if (r.method !== "GET") words.push("-X " + r.method);
  for (const [name, value] of Object.entries(r.headers))
    words.push("-H " + quoted(`${name}: ${value}`));
  if (r.body) words.push("--data-raw " + quoted(r.body)); // others read a file after an @
  return [...words, quoted(service.url + r.path)].join(" ");
}
