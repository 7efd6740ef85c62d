// Serves page.mjs, runs it in Chromium, and saves its proofs.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { ca, config, save } from "./config.mjs";

const script = execFileSync("node_modules/.bin/esbuild", ["page.mjs", "--bundle", "--format=esm"]);
let failure = "Chromium ended before the page did";

const server = createServer(async (request, response) => {
  const { url = "" } = request;
  const body = await text(request);
  if (url === "/page.js") {
    response.setHeader("content-type", "text/javascript").end(script);
  } else if (url === "/config") {
    response.end(JSON.stringify({ ...config, ca }));
  } else if (url.endsWith(".proof")) {
    response.end(JSON.stringify(await save(url, body)));
  } else if (url === "/end") {
    failure = body;
    browser.kill();
  } else {
    response.end('<!doctype html><script type="module" src="page.js"></script>');
  }
});
await once(server.listen(Number(new URL(config.origin).port), "127.0.0.1"), "listening");

const flags = [
  "--headless",
  "--disable-gpu",
  "--disable-dev-shm-usage",
  "--disable-background-networking",
  "--disable-background-timer-throttling",
  "--disable-component-update",
  "--no-proxy-server",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
  // No flag adds an authority for TLS. The page still verifies each proof under it.
  "--ignore-certificate-errors",
  `--user-data-dir=${process.cwd()}/chromium`,
];
if (process.getuid?.() === 0) flags.push("--no-sandbox"); // Chromium has no sandbox for root.
const browser = spawn("chromium", [...flags, config.origin], {
  stdio: ["ignore", "ignore", "pipe"],
});
browser.stderr.pipe(process.stderr);
await once(browser, "close"); // Its child processes have that pipe too, so they have ended.
server.close().closeAllConnections();
if (failure) throw new Error(failure);
