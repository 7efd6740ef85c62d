// Builds the applications: tsoa writes routes and a specification, tsc compiles,
// rollup or esbuild bundles. Results are dist/APP/app.json and dist/APP/src.
import "@microsoft/ccf-app/polyfill.js";
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import commonjs from "@rollup/plugin-commonjs";
import { nodeResolve } from "@rollup/plugin-node-resolve";
import { build as esbuild } from "esbuild";
import { rollup } from "@rollup/wasm-node";
import { describeApp, generate } from "./tsoa.mjs";

const plugins = () => [nodeResolve({ browser: true }), commonjs({ strictRequires: "auto" })];

// quiet leaves out what rollup says about packages that are not ours.
const onwarn = (w, warn) => ["CIRCULAR_DEPENDENCY", "CYCLIC_CROSS_CHUNK_REEXPORT", "EVAL", "THIS_IS_UNDEFINED"].includes(w.code) || warn(w);

const entries = (app) => {
  const { endpoints } = JSON.parse(readFileSync(`dist/${app}/app.json`, "utf8"));
  return [...new Set(Object.values(endpoints).flatMap((methods) => Object.values(methods).map((e) => e.js_module)))];
};

// fileOf names a module's file. Below a folder node_modules Node.js would not see that
// it is an ES module.
const fileOf = ({ name }) => name.replaceAll("node_modules", "packages") + ".js";

async function roll(app, output) {
  const input = Object.fromEntries(entries(app).map((m) => [m.replace(/\.js$/, ""), `js/${app}/${m}`]));
  const bundle = await rollup({ input, plugins: plugins(), onwarn });
  await bundle.write({ dir: `dist/${app}/src`, format: "es", entryFileNames: fileOf, ...output });
  await bundle.close();
}

const modules = (app) => roll(app, { preserveModules: true, preserveModulesRoot: `js/${app}` });

const single = (minify) => (app) =>
  esbuild({
    entryPoints: entries(app).map((m) => `js/${app}/${m}`),
    bundle: true, minify, format: "esm", target: "es2022", charset: "utf8", outdir: `dist/${app}/src`, logLevel: "warning",
  });

// how each application is bundled.
const apps = {
  kitchen: modules,
  tsoa: (app) => roll(app, {}),
  single: single(true),
  inject: (app) => roll(app, { sourcemap: "inline" }),
  banking: (app) => roll(app, {}),
  reconcile: single(false),
  roles: modules,
};

function measure(app) {
  const files = readdirSync(`dist/${app}/src`, { recursive: true }).filter((f) => f.endsWith(".js"));
  const bytes = files.reduce((n, f) => n + statSync(join(`dist/${app}/src`, f)).size, 0);
  console.log(`${app}: ${files.length} modules, ${(bytes / 1e6).toFixed(2)} MB`);
}

rmSync("dist", { recursive: true, force: true });
await generate("apps/tsoa");
execFileSync("node_modules/.bin/tsc", ["--project", "."], { stdio: "inherit" });
for (const [app, bundle] of Object.entries(apps)) {
  mkdirSync(`dist/${app}/src`, { recursive: true });
  if (app === "tsoa") {
    writeFileSync("dist/tsoa/app.json", JSON.stringify(await describeApp("apps/tsoa", "js/tsoa"), null, 2) + "\n");
  } else {
    cpSync(`apps/${app}/app.json`, `dist/${app}/app.json`);
  }
  await bundle(app);
  measure(app);
}
