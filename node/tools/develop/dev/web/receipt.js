// @ts-check
// The receipt of a write, which the program has verified against the service's certificate.

import { Badge, Facts, Fault, Id, Notice, html, quoted, useCall } from "./shared/ui.js";
import { Body } from "./values.js";

/** @param {{id: string, service: any}} p */
export function Receipt({ id, service }) {
  const { data: r, error } = useCall("receipt", id);
  if (r?.signature) return html`<div></div>`; // the request wrote nothing
  const cert = quoted(service.credentials + "/service_cert.pem");
  return html`<section class="card result receipt">
    <div class="row">
      <h2>Receipt</h2>
      ${r && html`<${Badge} kind=${r.verified ? "good" : "bad"}>${r.verified ? "Verified" : "Not verified"}<//>`}
      ${!r && !error && html`<span class="soft">Waiting for the commit…</span>`}
    </div>
    <${Fault} text=${error} />
    ${r && !r.verified && html`<${Notice} kind="bad">${r.problem}<//>`}
    ${
      r?.verified &&
      html`<div>
        <p>
          Service <${Id} id=${service.service_fingerprint} /> committed
          <a href="#/tx/${id}">transaction ${id}</a>. Its certificate is enough to verify that.
        </p>
        <${Facts}
          of=${[
            ["Signed root", html`<code>${r.root}</code>`],
            r.claims_digest && ["Claims digest", html`<code>${r.claims_digest}</code>`],
            [
              "Signed by",
              html`<span
                >node <${Id} id=${r.node} />, in a sandbox that protects nothing from this
                machine</span
              >`,
            ],
          ]}
        />
      </div>`
    }
    ${
      r &&
      html`<details>
        <summary>The receipt as JSON</summary>
        <${Body} text=${r.text} label="Receipt" callers=${[]} />
        <p>Save it as <code>receipt.json</code>, and verify it yourself:</p>
        <pre>concordat receipt verify receipt.json --service-cert ${cert}</pre>
      </details>`
    }
  </section>`;
}
