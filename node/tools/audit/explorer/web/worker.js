// @ts-check
// Runs the engine beside the page, so that the page stays usable meanwhile.

import { offer } from "./files.js";
import "./engine/wasm_exec.js";

const scope = /** @type {any} */ (globalThis);
const go = new scope.Go();
const started = new Promise((ready) => {
  scope.ready = ready;
});

/** The engine travels compressed, unless the server has unpacked it on the way. */
async function engine() {
  const body = await (await fetch(new URL("engine/engine.wasm.gz", import.meta.url))).blob();
  const head = new Uint8Array(await body.slice(0, 2).arrayBuffer());
  const packed = head[0] === 0x1f && head[1] === 0x8b;
  const bytes = packed ? body.stream().pipeThrough(new DecompressionStream("gzip")) : body.stream();
  const answer = new Response(bytes, { headers: { "content-type": "application/wasm" } });
  return (await WebAssembly.instantiateStreaming(answer, go.importObject)).instance;
}

engine()
  .then((instance) => go.run(instance))
  .catch(console.log)
  .then(() => scope.postMessage({ ended: true }));

scope.onmessage = async (/** @type {MessageEvent} */ { data }) => {
  if (data.parts) {
    offer(data.parts);
    return;
  }
  await started;
  scope.engine(data.name, data.args, (/** @type {string} */ answer) =>
    scope.postMessage({ id: data.id, answer }),
  );
};
