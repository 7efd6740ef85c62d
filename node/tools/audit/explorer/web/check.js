// @ts-check
// A receipt or a snapshot from elsewhere, held against this ledger.

import { Card, Facts, Fault, Heading, Notice, Text, call, html, useState } from "./shared/ui.js";
import { Reminder } from "./verdict.js";

/** A file is sent whole, in one call. */
const maxFile = 32 << 20;

/** @param {{ledger: any}} p */
export function Check({ ledger }) {
  const [state, set] = useState(
    /** @type {{answer: any, error: string}} */ ({ answer: null, error: "" }),
  );
  const check = async (/** @type {any} */ e) => {
    const file = e.target.files[0];
    set({ answer: null, error: "" });
    if (!file) return;
    if (file.size > maxFile) {
      set({
        answer: null,
        error: "This file is too large for a page: use `concordat snapshot verify`.",
      });
      return;
    }
    const result = await base64(file)
      .then((content) => call("check", { name: file.name, content }))
      .then(
        (answer) => ({ answer, error: "" }),
        (error) => ({ answer: null, error: error.message }),
      );
    if (e.target.files[0] === file) set(result); // else another one was chosen meanwhile
  };
  const a = state.answer;
  return html`<section>
    <${Heading} title="Verify a receipt or a snapshot"><${Reminder} ledger=${ledger} /><//>
    <${Card}>
      <p>
        A receipt proves one transaction to those who have no ledger. Here it is compared with this
        one, which also shows a fork. The proof of an answer shows what was asked and answered.
      </p>
      <label for="file">File</label><input id="file" type="file" onChange=${check} />
    <//>
    <${Fault} text=${state.error} />
    <div role="status">
      ${
        a &&
        html`<${Notice} kind=${a.valid ? "good" : a.consistent ? "care" : "bad"}
          >${a.valid ? "✓" : a.consistent ? "…" : "✗"}
          <${Text} text=${a.sentence} />
          ${a.transaction_id && html` <a href="#/tx/${a.transaction_id}">Transaction ${a.transaction_id}</a>`}<//
        >`
      }
      ${a?.answer && html`<${Card} title=${a.is_event ? "Event" : "Request and answer"}><${Facts} of=${a.answer.map(fact)} /><//>`}
      ${a?.valid && ledger.unprotected && html`<${Notice} kind="care">⚠ ${ledger.unprotected}<//>`}
    </div>
  </section>`;
}

/** @param {{label: string, text: string}} line */
const fact = ({ label, text }) => [
  label.charAt(0).toUpperCase() + label.slice(1),
  html`<code>${text}</code>`,
];

/** @param {Blob} file @returns {Promise<string>} */
const base64 = (file) =>
  new Promise((done, failed) => {
    const reader = new FileReader();
    reader.onload = () => done(String(reader.result).split(",")[1] ?? "");
    reader.onerror = () => failed(reader.error);
    reader.readAsDataURL(file);
  });
