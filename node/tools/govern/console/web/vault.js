// @ts-check
// Signatures of keys that this program does not have: a person takes the request to the vault.

import { Act, Line, call, html, useEffect, useState } from "./shared/ui.js";

/**
 * @typedef {{what: string, request: string, sign: {alg: number, value: string}, later: string}} Request
 * @typedef {{of: Request, done: (answer: any) => void, stop: (why: Error) => void}} Errand
 */

/** Shows an errand, or none. Vault sets it. */
let show = (/** @type {Errand | null} */ _) => {};

/**
 * Calls something that needs a signature. If a person has to bring it, the page asks for it first.
 * @param {string} name
 * @param {unknown} [args]
 */
export async function signed(name, args = null) {
  let answer = await call(name, args);
  while (answer.unsigned) {
    const of = answer.unsigned;
    answer = await new Promise((done, stop) => show({ of, done, stop })).finally(() => show(null));
  }
  return answer;
}

/** The place of the frame where signatures are asked for. */
export function Vault() {
  const [errand, set] = useState(/** @type {Errand | null} */ (null));
  useEffect(() => {
    show = set;
  }, []);
  return html`<div>${errand && html`<${Bring} key=${errand.of.request} ...${errand} />`}</div>`;
}

/** @param {Errand} p */
function Bring({ of, done, stop }) {
  const [signature, set] = useState("");
  const [file, setFile] = useState("");
  useEffect(() => {
    /** @type {HTMLDialogElement} */ (document.getElementById("vault")).showModal();
    const url = URL.createObjectURL(new Blob([of.request], { type: "application/json" }));
    setFile(url);
    return () => URL.revokeObjectURL(url);
  }, []);
  const cancel = () => stop(new Error("Nothing was sent."));
  const read = async (/** @type {any} */ e) => set(await e.target.files[0].text());
  return html`<dialog id="vault" aria-labelledby="vault-title" onCancel=${cancel}>
    <h2 id="vault-title">Sign this in your vault</h2>
    <p><${Line} text=${of.what} /></p>
    <ol>
      <li>
        Sign this digest. Its algorithm is that of COSE.
        <pre tabindex="0" aria-label="Digest to sign">${JSON.stringify(of.sign)}</pre>
      </li>
      <li>
        <label for="signature">Signature</label>
        <input type="file" aria-label="File with the signature" onChange=${read} />
        <textarea
          id="signature"
          rows="3"
          value=${signature}
          placeholder=${'{"value": "r and s in base64url"}'}
          onInput=${(/** @type {any} */ e) => set(e.target.value)}
        ></textarea>
      </li>
    </ol>
    <div class="acts">
      <${Act} main disabled=${!signature} act=${() => call("finish", { signature }).then(done)}
        >Send<//
      >
      <button onClick=${cancel}>Cancel</button>
    </div>
    ${
      of.later &&
      html`<p class="soft">
        To sign later, <a href=${file} download="member.request">save the request</a>. This sends it
        then: <code>${of.later}</code>
      </p>`
    }
  </dialog>`;
}
