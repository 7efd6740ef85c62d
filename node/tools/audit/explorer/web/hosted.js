// @ts-check
// The explorer on any web server. A visitor's own browser verifies the ledger, which never leaves
// the machine; or one that is published beside these pages.

import { Act, Card, Notice, answerWith, call, html, show, useState } from "./shared/ui.js";
import { Explorer } from "./explorer.js";

/** @typedef {{name: string, size: number, file?: File, url?: string}} Part */

const types = /** @type {any} */ (globalThis).trustedTypes;
const policy = types?.createPolicy("worker", { createScriptURL: (/** @type {string} */ u) => u });
const address = new URL("worker.js", import.meta.url).href;
const worker = new Worker(policy ? policy.createScriptURL(address) : address, { type: "module" });

/** Questions that wait for the engine. @type {Map<number, (answer: string) => void>} */
const waiting = new Map();
let ended = false;
const gone = JSON.stringify({
  error:
    "The verifier could not be loaded, or ran out of memory. Nothing is verified: use `concordat explore`.",
});
const end = () => {
  ended = true;
  for (const fail of waiting.values()) fail(gone);
};
worker.onerror = end;
worker.onmessage = (/** @type {MessageEvent} */ { data }) => {
  if (data.ended) end();
  waiting.get(data.id)?.(data.answer);
  waiting.delete(data.id);
};
let asked = 0;

answerWith(
  (name, args) =>
    new Promise((done, failed) => {
      waiting.set(++asked, (text) => {
        const { answer, error } = JSON.parse(text);
        if (error) failed(new Error(error));
        else done(answer);
      });
      if (ended) end();
      else worker.postMessage({ id: asked, name, args: JSON.stringify(args) });
    }),
);

/** The ledger that is published here, if there is one. @returns {Promise<Part[]>} */
async function published() {
  const list = await (await fetch("ledger.json")).json();
  return list.map((/** @type {Part} */ p) => ({
    name: p.name,
    size: p.size,
    url: new URL("ledger/" + p.name, document.baseURI).href,
  }));
}

/** @param {{parts: Part[]}} p */
function Entrance({ parts: here }) {
  const [parts, setParts] = useState(here);
  const [cert, setCert] = useState("");
  const [open, setOpen] = useState(false);
  if (open) return html`<${Explorer} />`;
  const choose = (/** @type {any} */ e) =>
    setParts([...e.target.files].map((file) => ({ name: file.name, size: file.size, file })));
  const verify = async () => {
    worker.postMessage({ parts });
    await call("open", { cert });
    setOpen(true);
  };
  return html`<main class="entrance">
    <h1>Is this ledger genuine?</h1>
    <p>
      Your browser checks every byte and every signature itself. Nothing is sent anywhere. The
      verifier comes from this site: if you do not trust the site, use
      <code>concordat explore</code> on your own machine.
    </p>
    <${Card}>
      ${here.length > 0 && html`<p>A ledger of ${here.length} ${here.length === 1 ? "file" : "files"} is published here.</p>`}
      <label for="ledger"
        >${here.length ? "Or the folder of another ledger" : "The ledger's folder"}</label
      >
      <input id="ledger" type="file" webkitdirectory multiple onChange=${choose} />
      <label for="cert">The service's certificate</label>
      <p class="soft">
        From somebody whom you trust, not from this site. Without it you only learn whether the
        ledger agrees with itself.
      </p>
      <textarea
        id="cert"
        rows="4"
        placeholder="-----BEGIN CERTIFICATE-----"
        onInput=${(/** @type {any} */ e) => setCert(e.target.value)}
      ></textarea>
      <div class="acts">
        <${Act} main disabled=${!parts.length} act=${verify}>Verify<//>
      </div>
      ${!parts.length && html`<${Notice}>Choose a ledger first.<//>`}
    <//>
  </main>`;
}

published()
  .catch(() => [])
  .then((parts) => show(html`<${Entrance} parts=${parts} />`));
