// @ts-check
// The endpoints of the application, and a form that sends a request.

import {
  Act,
  Command,
  Fault,
  Text,
  call,
  html,
  quoted,
  useCall,
  useEffect,
  useState,
} from "./shared/ui.js";

/** @param {any} r */
const label = (r) => `${r.method} ${r.path}`;

/** @param {{service: any, news: any[]}} p */
export function Try({ service, news }) {
  const remarks = news.filter((n) => n.remark).length; // a deployment may bring other endpoints
  const { data, error, reload } = useCall("endpoints");
  useEffect(() => {
    reload();
  }, [remarks]);
  const [chosen, choose] = useState("");
  const routes = data ?? [];
  const own = routes.filter((/** @type {any} */ r) => r.own);
  const rest = routes.filter((/** @type {any} */ r) => !r.own);
  const route = routes.find((/** @type {any} */ r) => label(r) === chosen) ?? own[0] ?? rest[0];
  const options = (/** @type {any[]} */ list) =>
    list.map((r) => html`<option value=${label(r)} selected=${r === route}>${label(r)}</option>`);
  return html`<section aria-labelledby="try">
    <h1 id="try">Send a request</h1>
    <${Fault} text=${error} />
    <label for="endpoint">Endpoint</label>
    <select id="endpoint" onChange=${(/** @type {any} */ e) => choose(e.target.value)}>
      ${own.length > 0 && html`<optgroup label="Of the application">${options(own)}</optgroup>`}
      <optgroup label="Of every service">${options(rest)}</optgroup>
    </select>
    ${route && html`<${Form} key=${label(route)} route=${route} service=${service} />`}
  </section>`;
}

/** @type {Record<string, unknown>} */
const plain = { string: "", integer: 0, number: 0, boolean: false, array: [] };

/**
 * A value that fits a schema, to begin with.
 * @param {any} schema
 * @returns {unknown}
 */
function sample(schema) {
  if (!schema) return {};
  if (schema.example !== undefined) return schema.example;
  if (schema.properties)
    return Object.fromEntries(Object.entries(schema.properties).map(([k, s]) => [k, sample(s)]));
  return plain[schema.type] ?? {};
}

/** @param {any} route */
function body(route) {
  const json = route.operation?.requestBody?.content?.["application/json"];
  return json ? JSON.stringify(json.example ?? sample(json.schema), null, 2) : "";
}

/** The caller whom the endpoint admits. @param {any} route @param {any[]} callers */
function fitting(route, callers) {
  const policies = route.authn_policies ?? [];
  if (policies.includes("no_auth") || (route.authn_policies && !policies.length)) return "";
  const kind =
    policies.includes("member_cert") && !policies.includes("user_cert") ? "member" : "user";
  return callers.find((c) => c.name.startsWith(kind))?.name ?? "";
}

/** @param {{route: any, service: any}} p */
function Form({ route, service }) {
  const inPath = [...route.path.matchAll(/{([^}]*)}/g)].map((m) => m[1]);
  const inQuery = (route.operation?.parameters ?? []).filter(
    (/** @type {any} */ p) => p.in === "query",
  );
  const [values, setValues] = useState(/** @type {Record<string, string>} */ ({}));
  const [query, setQuery] = useState(/** @type {Record<string, string>} */ ({}));
  const [more, setMore] = useState("");
  const [text, setText] = useState(body(route));
  const [caller, setCaller] = useState(fitting(route, service.callers));
  const [answer, setAnswer] = useState(/** @type {any} */ (null));

  const named = new URLSearchParams(Object.entries(query).filter(([, v]) => v)).toString();
  const search = [named, more].filter(Boolean).join("&");
  const path =
    route.path.replace(/{([^}]*)}/g, (/** @type {string} */ _, /** @type {string} */ name) =>
      encodeURIComponent(values[name] ?? ""),
    ) + (search && "?" + search);
  const sends = !["GET", "HEAD"].includes(route.method);
  const headers =
    sends && text ? { "content-type": isJSON(text) ? "application/json" : "text/plain" } : {};
  const request = { method: route.method, path, caller, headers, body: sends ? text : "" };
  const send = async () => {
    const missing = inPath.find((name) => !values[name]);
    if (missing) throw new Error(`Fill in ${missing}: the path has no meaning without it.`);
    setAnswer(await call("send", request));
  };
  const field = (/** @type {string} */ name, /** @type {any} */ of, /** @type {any} */ set) =>
    html`<div class="field">
      <label for="p-${name}">${name}</label>
      <input
        id="p-${name}"
        value=${of[name] ?? ""}
        onInput=${(/** @type {any} */ e) => set({ ...of, [name]: e.target.value })}
      />
    </div>`;
  return html`<div>
    <p>
      <${Text} text=${route.operation?.summary ?? route.operation?.description ?? ""} />${" "}
      <span class="soft">${needs(route)}</span>
    </p>
    ${inPath.map((name) => field(name, values, setValues))}
    ${inQuery.map((/** @type {any} */ p) => field(p.name, query, setQuery))}
    ${
      !inQuery.length &&
      html`<div class="field">
        <label for="query">Query, if any</label>
        <input
          id="query"
          placeholder="name=value&other=value"
          value=${more}
          onInput=${(/** @type {any} */ e) => setMore(e.target.value)}
        />
      </div>`
    }
    ${
      sends &&
      html`<div class="field">
        <label for="body">Body</label>
        <textarea
          id="body"
          rows="5"
          value=${text}
          onInput=${(/** @type {any} */ e) => setText(e.target.value)}
        />
      </div>`
    }
    <div class="field">
      <label for="caller">As</label>
      <select id="caller" onChange=${(/** @type {any} */ e) => setCaller(e.target.value)}>
        ${service.callers.map((/** @type {any} */ c) => html`<option value=${c.name} selected=${c.name === caller}>${c.name}</option>`)}
        <option value="" selected=${caller === ""}>nobody, without a certificate</option>
      </select>
    </div>
    <div class="acts"><${Act} main act=${send}>Send<//></div>
    <${Answer} of=${answer} />
    <${Command} line=${curl(service, request)} />
  </div>`;
}

/** What the endpoint asks for. @param {any} route */
function needs(route) {
  const policies = (route.authn_policies ?? []).map((/** @type {any} */ p) =>
    typeof p === "string" ? p : p.all_of?.join(" and "),
  );
  return [route.mode, policies.length > 0 && "for " + policies.join(" or ")]
    .filter(Boolean)
    .join(", ");
}

/** @param {string} text */
function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** @param {{of: any}} p */
function Answer({ of }) {
  const good = of?.status < 400;
  const id = of?.headers["x-ms-ccf-transaction-id"];
  return html`<div role="status" class="answer">
    ${
      of &&
      html`<h2>
          <span class=${good ? "good" : "bad"}>${good ? "✓" : "✗"} ${of.status}</span>
        </h2>
        ${of.body ? html`<pre tabindex="0" aria-label="Answer">${pretty(of.body)}</pre>` : html`<p>The answer has no body.</p>`}
        ${of.more > 0 && html`<p>… and ${of.more} more bytes</p>`}
        ${id && html`<p class="soft">Transaction ${id}</p>`}`
    }
  </div>`;
}

/** Lays JSON out, unless that would change it: large numbers lose digits. @param {string} text */
function pretty(text) {
  const value = isJSON(text) ? JSON.parse(text) : undefined;
  return JSON.stringify(value) === text ? JSON.stringify(value, null, 2) : text;
}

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
