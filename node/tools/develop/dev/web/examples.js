// @ts-check
// The example of an endpoint: from its OpenAPI operation, or else made up from its schemas.

import { expand, isJSON } from "./values.js";

/** @typedef {import("./values.js").Caller} Caller */
/** @typedef {{name: string, in: string, value: string, required: boolean}} Parameter */
/** @typedef {{parameters: Parameter[], query: string, body: string, caller: string}} Draft */
/** A request that an example needs first. @typedef {{route: any, path: string}} Step */

const txHeader = "x-ms-ccf-transaction-id";

/** @param {{method: string, path: string}} r */
export const label = (r) => `${r.method} ${r.path}`;

/** @param {any} route */
export const hasBody = (route) => !["GET", "HEAD"].includes(route.method);

/** @param {any} route */
export const mayWrite = (route) => hasBody(route) && (route.mode ?? "readwrite") === "readwrite";

/** A value that fits a schema. @param {any} schema @returns {unknown} */
function sample(schema) {
  const given = schema?.example ?? schema?.default ?? schema?.enum?.[0];
  if (given !== undefined) return given;
  if (schema?.properties) {
    const wanted = Object.entries(schema.properties).filter(
      ([name, s]) => !schema.required || schema.required.includes(name) || s?.example !== undefined,
    );
    return Object.fromEntries(wanted.map(([name, s]) => [name, sample(s)]));
  }
  const number = Math.max(1, schema?.minimum ?? 1);
  /** @type {Record<string, unknown>} */
  const plain = { string: "example", integer: number, number, boolean: false, array: [] };
  return plain[schema?.type] ?? {};
}

/** The media type and description of an endpoint's body. @param {any} route @returns {[string, any]} */
function content(route) {
  const all = Object.entries(route.operation?.requestBody?.content ?? {});
  return all.find(([type]) => type === "application/json") ?? all[0] ?? ["", undefined];
}

/** @param {any} route */
function exampleBody(route) {
  const [type, media] = content(route);
  if (!media) return "";
  const value = media.example ?? sample(media.schema);
  return typeof value === "string" && !type.endsWith("json")
    ? value
    : JSON.stringify(value, null, 2);
}

/** @param {any} p a parameter of OpenAPI */
function exampleValue(p) {
  const given = p.example ?? p.schema?.example;
  if (given !== undefined) return String(given);
  if ([txHeader, "transaction_id"].includes(p.name)) return "{txid}";
  if (!p.required) return "";
  const value = sample(p.schema);
  return typeof value === "object" || value === "example" ? "1" : String(value);
}

/** Those that the operation declares, and those that path and mode imply. @param {any} route */
function parameters(route) {
  const implied = [...route.path.matchAll(/{([^}]*)}/g)].map((m) => ({ name: m[1], in: "path" }));
  // a compiled-in endpoint has no mode, but documents the response that asks to retry
  const fetches = /^The transaction is being fetched/.test(
    route.operation?.responses?.["202"]?.description,
  );
  if (route.mode === "historical" || (!route.mode && route.own && fetches))
    implied.push({ name: txHeader, in: "header" });
  const declared = [route.operation?.parameters]
    .flat()
    .filter((p) => ["path", "query", "header"].includes(p?.in));
  const missing = implied.filter((p) => !declared.some((d) => d.name === p.name && d.in === p.in));
  return [...missing.map((p) => ({ ...p, required: true })), ...declared].map((p) => ({
    name: p.name,
    in: p.in,
    required: Boolean(p.required),
    value: exampleValue(p),
  }));
}

/** The policies of an endpoint; none for a compiled-in one. @param {any} route @returns {any[]} */
export const policies = (route) => route.authn_policies ?? [];

/** Whether an endpoint needs a body that a user signed. @param {any} route */
const needsSignature = (route) =>
  hasBody(route) &&
  policies(route).includes("user_cose_sign1") &&
  !policies(route).some((p) => ["user_cert", "any_cert", "member_cert", "no_auth"].includes(p));

/** The caller whom an endpoint admits; undefined if it needs more than a caller's key. @param {any} route @param {Caller[]} callers */
export function fittingCaller(route, callers) {
  const all = policies(route);
  const named = callers.find((c) => c.name === route.operation?.["x-example-caller"]);
  if (named) return named.name;
  const first = (/** @type {string} */ kind) => callers.find((c) => c.name.startsWith(kind))?.name;
  if (all.includes("user_cert") || all.includes("any_cert") || needsSignature(route))
    return first("user");
  if (all.includes("member_cert")) return first("member");
  if (all.includes("no_auth")) return "";
  if (all.length) return undefined;
  return route.own ? first("user") : "";
}

/** @param {any} route @param {Caller[]} callers @returns {Draft} */
export const example = (route, callers) => ({
  parameters: parameters(route),
  query: "",
  body: exampleBody(route),
  caller: fittingCaller(route, callers) ?? "",
});

/** The path of a draft, with its names still in braces. @param {any} route @param {Draft} draft */
const pathOf = (route, draft, encode = (/** @type {string} */ value) => value) =>
  route.path.replace(/{([^}]*)}/g, (/** @type {string} */ _, /** @type {string} */ name) =>
    encode(draft.parameters.find((p) => p.in === "path" && p.name === name)?.value ?? ""),
  );

/** The value of a parameter. There a name needs no braces. @param {string} value @param {Caller[]} names */
export const resolve = (value, names) =>
  names.find((c) => c.name === value)?.id ?? expand(value, names);

/** The request of a draft, as it is sent. @param {any} route @param {Draft} draft @param {Caller[]} names */
export function request(route, draft, names) {
  const pairs = (/** @type {string} */ place) =>
    draft.parameters
      .filter((p) => p.in === place && p.value)
      .map((p) => [p.name, resolve(p.value, names)]);
  const query = [new URLSearchParams(pairs("query")).toString(), expand(draft.query, names)]
    .filter(Boolean)
    .join("&");
  const path = pathOf(route, draft, (value) => encodeURIComponent(resolve(value, names)));
  const body = hasBody(route) ? expand(draft.body, names) : "";
  const headers = Object.fromEntries(pairs("header"));
  if (body)
    headers["content-type"] ??=
      content(route)[0] || (isJSON(body) ? "application/json" : "text/plain");
  return {
    method: route.method,
    path: path + (query && "?" + query),
    caller: draft.caller,
    headers,
    body,
    sign: needsSignature(route) && draft.caller !== "",
  };
}

/** The data that an example needs its caller to have, if any. @param {any} route @param {Caller[]} callers */
export function userData(route, callers) {
  const [data, caller] = [route.operation?.["x-example-user-data"], fittingCaller(route, callers)];
  return data !== undefined && caller?.startsWith("user") ? { caller, data } : undefined;
}

/** The example of a step's endpoint, with the step's path. @param {Step} step @param {Caller[]} callers */
export function stepDraft({ route, path }, callers) {
  const draft = example(route, callers);
  const [template, words] = [route.path.split("/"), path.split("/")];
  for (const p of draft.parameters)
    if (p.in === "path") p.value = words[template.indexOf(`{${p.name}}`)] ?? p.value;
  return draft;
}

/** The endpoint that a line of x-example-setup calls. @param {string} line @param {any[]} routes @returns {Step[]} */
function findStep(line, routes) {
  const [method, rest] = line.split(" ");
  const path = "/app" + rest;
  const words = path.split("/");
  const fits = (/** @type {string[]} */ template) =>
    template.length === words.length &&
    template.every((w, i) => w === words[i] || w.startsWith("{"));
  const route = routes.find((r) => r.method === method && fits(r.path.split("/")));
  return route ? [{ route, path }] : [];
}

/**
 * The writes that an example needs first: those of x-example-setup. Without it, a GET or DELETE
 * needs the PUT of its path, and one that names a transaction needs any write.
 * @param {any} route @param {any[]} routes @param {Caller[]} callers
 * @returns {Step[]}
 */
export function setup(route, routes, callers) {
  const lines = route.operation?.["x-example-setup"];
  if (Array.isArray(lines)) return lines.flatMap((line) => findStep(String(line), routes));
  const writes = routes.filter((r) => r.own && mayWrite(r) && r.method !== "DELETE");
  const write = parameters(route).some((p) => p.value === "{txid}")
    ? writes[0]
    : writes.find(
        (r) =>
          ["GET", "DELETE"].includes(route.method) && r.method === "PUT" && r.path === route.path,
      );
  return write ? [{ route: write, path: pathOf(write, example(write, callers)) }] : [];
}
