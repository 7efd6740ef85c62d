// Holds what `concordat app new` writes to the engine: its types, and packages that need the web's
// globals.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { copyFileSync, cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { after, test } from "node:test";
import { isExpressionStatement } from "typescript/ast";
import * as ts from "typescript/sync";

const concordat = process.env.CONCORDAT ?? "concordat";
const parent = mkdtempSync(join(tmpdir(), "template-"));
after(() => rmSync(parent, { recursive: true }));

/** @param {string} name @param {string[]} flags */
function newApp(name, ...flags) {
  execFileSync(concordat, ["app", "new", name, ...flags], { cwd: parent });
  symlinkSync(resolve("node_modules"), join(parent, name, "node_modules"));
  return join(parent, name);
}

/** @param {string} cwd @returns {{failure?: string, output: string[]}[]} */
function runTests(cwd) {
  const run = spawnSync(concordat, ["app", "test", "--output", "json"], { cwd, encoding: "utf8" });
  assert.notEqual(run.stdout, "", run.stderr);
  return JSON.parse(run.stdout).tests;
}

/** Checks the types of an app. @param {string} dir */
function compile(dir) {
  const run = spawnSync("node_modules/.bin/tsc", { cwd: dir, encoding: "utf8" });
  assert.deepEqual([run.stdout, run.stderr, run.status], ["", "", 0]);
}

/** Values that no global leads to, and uses that the editor must refuse. */
const probe = `
declare const request: ccf.Request<ccf.CertCaller>;
globalThis;
request;
ccf.kv.table;
// @ts-expect-error
const collator = new Intl.Collator();
// @ts-expect-error
const amount = (1).toLocaleString("en-US", { minimumFractionDigits: 2 });
// @ts-expect-error
const large = 1n.toLocaleString("en-US", { useGrouping: true });
// @ts-expect-error
const order = "a".localeCompare("b", "en-US", { numeric: true });
// @ts-expect-error
const period = new Date().toLocaleString("en-US", { dayPeriod: "long" });
const hour = new Date().toLocaleTimeString("en-GB", { timeZone: "Europe/Zurich", hourCycle: "h23" });
const parts = new Intl.DateTimeFormat("en-GB", { timeZone: "Europe/Zurich" }).formatToParts(0);
export {};`;

/**
 * The members of a value. For the language's own objects the engine may have more.
 * @typedef {{path: string, ours: boolean, members: Map<string, Member>}} Declared
 * @typedef {{optional: boolean, callable: boolean}} Member
 */

/** @param {string} dir @returns {Declared[]} */
function listDeclared(dir) {
  writeFileSync(join(dir, "test/probe.ts"), probe);
  compile(dir);
  using api = new ts.API({ cwd: dir });
  const [{ program, checker }] = api.createSnapshot({ openProjects: ["tsconfig.json"] }).getProjects();
  // Unlike the type of globalThis, the scope has constants and classes too.
  const script = /** @type {import("typescript/ast").Node} */ (program.getSourceFile(join(dir, "types/web.d.ts")));
  const globals = checker.getSymbolsInScope(script, ts.SymbolFlags.Value);
  /** @type {Declared[]} */
  const list = [];
  /** @param {string} path @param {ts.Type} type @param {boolean} ours */
  const visit = (path, type, ours) => {
    const members = new Map();
    list.push({ path, ours: ours && !type.getStringIndexType(), members });
    for (const symbol of path === "globalThis" ? globals : checker.getPropertiesOfType(type)) {
      if (/^(__@|")/.test(symbol.name)) continue; // a symbol as a key, or a module
      const inner = checker.getTypeOfSymbol(symbol).getNonNullableType();
      if (inner.flags & ts.TypeFlags.Never && symbol.name !== "undefined") continue;
      const optional = Boolean(symbol.flags & ts.SymbolFlags.Optional);
      members.set(symbol.name, { optional, callable: inner.getCallSignatures().length > 0 });
      const isObject = inner.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection);
      const isLeaf = path.endsWith("prototype") || symbol.name === "globalThis";
      if (!isObject || isLeaf || checker.isArrayType(inner)) continue;
      const file = symbol.valueDeclaration?.path ?? "";
      visit(`${path}.${symbol.name}`, inner, ours && !file.includes("node_modules"));
    }
  };
  const statements = program.getSourceFile(join(dir, "test/probe.ts"))?.statements ?? [];
  for (const { expression } of [...statements].filter(isExpressionStatement)) {
    visit(expression.getText(), checker.getTypeAtLocation(expression), true);
  }
  return list;
}

/** Asks an endpoint with all optional globals. @param {string} name @param {string[]} paths */
function listPresent(name, paths) {
  const dir = newApp(name);
  const post = {
    js_module: "notes.js", js_function: "members", mode: "historical",
    authn_policies: ["user_cert"], web_globals: true, indexed_maps: ["t"], models: ["m"],
  };
  const options = { body: paths, headers: { "x-ms-ccf-transaction-id": "2.1" } };
  writeFileSync(join(dir, "app.json"), JSON.stringify({ endpoints: { "/members": { post } } }));
  copyFileSync("harness/testdata/members.js", join(dir, "src/notes.js"));
  writeFileSync(join(dir, "test/notes.test.js"), `import { test } from "concordat:test";
    const options = ${JSON.stringify(options)};
    test("", (s) => console.log(s.user("a").call("POST", "/app/members", options).text()));`);
  return JSON.parse(runTests(dir)[0].output.join("\n"));
}

/** Members that every function, error or object has, and private ones. */
const implicit =
  /^(length|name|prototype|constructor|toString|toLocaleString|valueOf|isError|_.*|concordat:.*)$/;

/** TypeScript puts members of instances on prototypes, and marks RegExp.$1 and its like deprecated. */
const tolerated = /\.(prototype\.(lastIndex|next|errors)|RegExp\.(\$.|input|last\w+|\w+Context))$/;

/** @param {Declared} declared @param {Record<string, string>} present */
function* listDifferences({ path, ours, members }, present) {
  for (const [name, { optional, callable }] of members) {
    if (!ours && (implicit.test(name) || tolerated.test(`${path}.${name}`))) continue;
    if (!Object.hasOwn(present, name)) {
      if (!optional) yield `the engine lacks ${path}.${name}`;
    } else if (callable && present[name] !== "function") yield `${path}.${name} is no function`;
  }
  for (const name of ours ? Object.keys(present) : []) {
    if (!members.has(name) && !implicit.test(name)) yield `the types lack ${path}.${name}`;
  }
}

for (const [language, flags] of Object.entries({ js: [], ts: ["--typescript"] })) {
  test(`the types of the ${language} template are those of the engine`, () => {
    const declared = listDeclared(newApp(language, ...flags));
    assert.ok(declared.some(({ path, ours }) => ours && path === "globalThis.concordat.kv.range"));
    const present = listPresent(`${language}-engine`, declared.map(({ path }) => path));
    assert.deepEqual(declared.flatMap((value, n) => [...listDifferences(value, present[n])]), []);
  });
}

for (const sample of ["invoices", "clean-room", "customers"]) {
  test(`the sample ${sample} has the types of a new app`, () => {
    const dir = newApp(sample);
    for (const folder of ["src", "test"]) {
      cpSync(resolve("../../js-apps", sample, folder), join(dir, folder), { recursive: true });
    }
    execFileSync(concordat, ["app", "update", dir]);
    compile(dir);
  });
}

for (const sample of ["invoices", "clean-room"]) {
  test(`the sample ${sample} finds the library's types in a clone`, () => {
    const clone = join(parent, `clone-${sample}`);
    for (const name of ["concordat.d.ts", "types", "library", sample]) {
      cpSync(resolve("../../js-apps", name), join(clone, name), { recursive: true });
    }
    rmSync(join(clone, sample, "node_modules"), { recursive: true, force: true });
    symlinkSync(resolve("node_modules"), join(clone, sample, "node_modules"));
    compile(join(clone, sample));
  });
}

test("the library's types follow from the declarations", () => {
  const dir = newApp("inferred", "--library", "--typescript");
  copyFileSync("harness/testdata/inferred.ts", join(dir, "ts/inferred.ts"));
  compile(dir);
  compile(newApp("inferred-js", "--library"));
});

test("zod, valibot, uuid, nanoid and @noble/hashes run unmodified", () => {
  const dir = newApp("packages", "--typescript");
  copyFileSync("harness/testdata/packages.ts", join(dir, "ts/notes.ts"));
  copyFileSync("harness/testdata/packages.test.ts", join(dir, "test/notes.test.ts"));
  compile(dir);
  const [packages, failing] = runTests(dir);
  assert.deepEqual([packages.failure, packages.output], [undefined, undefined]);
  assert.match(`${failing.failure}`, /got 401, want 200\n.*test\/notes\.test\.ts:18:/);
});
