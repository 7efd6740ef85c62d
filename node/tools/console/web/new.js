// @ts-check
// A new proposal: actions by form, what they would do, then the signature.

import {
  Act,
  Fault,
  Incomplete,
  Line,
  Notice,
  call,
  html,
  useCall,
  useState,
} from "./shared/ui.js";
import { Effects, Summary, Warnings } from "./effects.js";
import { signed } from "./vault.js";

/** @typedef {{name: string, values: Record<string, string>}} Draft */

export function New() {
  const { data, error } = useCall("actions");
  const [drafts, setDrafts] = useState(/** @type {Draft[]} */ ([]));
  const [made, setMade] = useState(/** @type {any} */ ({ steps: [] }));
  const [name, setName] = useState("");
  const [tried, setTried] = useState(/** @type {any} */ (null));
  // an answer may come after the actions were changed
  const preview = tried && tried.text === made.text ? tried.preview : null;
  if (!data)
    return html`<section>
      <h1>New proposal</h1>
      <${Fault} text=${error} />
    </section>`;
  const topics = [...new Set(data.map((/** @type {any} */ a) => a.topic))];
  const action = data.find((/** @type {any} */ a) => a.name === name);
  /** Keeps the forms if the text of a proposal can be made of them. @param {Draft[]} list */
  const keep = async (list) => {
    setMade(await call("compose", list));
    setDrafts(list);
  };
  const attempt = async () =>
    setTried({ text: made.text, preview: await signed("try", { text: made.text }) });
  const add = (/** @type {Draft} */ d) => keep([...drafts, d]).then(() => setName(""));
  const submit = (/** @type {boolean} */ vote) => async () => {
    const { id, state, digest } = await signed("propose", { text: made.text });
    // without the vote, the page of the proposal offers it again
    if (vote && state === "Open") await signed("vote", { id, digest, yes: true }).catch(() => {});
    location.hash = "#/proposals/" + id;
  };
  return html`<section>
    <h1>New proposal</h1>
    ${
      drafts.length > 0 &&
      html`<ol>
        ${made.steps.map(
          (/** @type {any} */ s, /** @type {number} */ i) =>
            html`<li>
              <strong><${Line} text=${s.title} /></strong>. <${Line} text=${s.sentence} />
              <button onClick=${() => keep(drafts.filter((_, j) => j !== i))}>Remove</button>
            </li>`,
        )}
      </ol>`
    }
    <label for="action">${drafts.length ? "Another action" : "What should change?"}</label>
    <select id="action" value=${name} onChange=${(/** @type {any} */ e) => setName(e.target.value)}>
      <option value="">Choose…</option>
      ${topics.map((t) => html`<optgroup label=${t}>${data.filter((/** @type {any} */ a) => a.topic === t).map((/** @type {any} */ a) => html`<option value=${a.name}>${a.about}</option>`)}</optgroup>`)}
    </select>
    ${action && html`<${Form} key=${name} of=${action} add=${add} />`}
    ${drafts.length > 0 && html`<div class="acts"><${Act} act=${attempt}>What would it do?<//></div>`}
    ${
      preview &&
      html`<div role="status">
        ${preview.incomplete && html`<${Incomplete}><${Line} text=${preview.incomplete} /> You can vote on the page of the proposal.<//>`}
        ${!preview.valid && html`<${Notice} kind="bad">✗ It would be refused: <${Line} text=${preview.refusal ?? ""} /><//>`}
        ${preview.failure && html`<${Notice} kind="bad">✗ It would fail: <${Line} text=${preview.failure} /><//>`}
        ${preview.unverified && html`<${Notice} kind="care">⚠ <${Line} text=${preview.unverified} /><//>`}
        <${Effects} of=${preview} />
        ${made.summary && html`<${Summary} text=${made.summary} />`}
        <${Warnings} of=${preview} />
      </div>`
    }
    ${
      drafts.length > 0 &&
      html`<div class="acts">
          <${Act}
            main
            disabled=${!preview || Boolean(preview.incomplete || preview.unverified)}
            act=${submit(true)}
            >Propose, and vote yes<//
          >
          <${Act} disabled=${!preview} act=${submit(false)}>Propose only<//>
        </div>
        <p class="soft">
          ${preview ? html`You sign the text with the digest <code>${made.digest.slice(0, 16)}</code>. The terminal shows the same.` : "Look first at what it would do."}
        </p>`
    }
  </section>`;
}

/** @param {{of: any, add: (d: Draft) => Promise<void>}} p */
function Form({ of: action, add }) {
  const [values, set] = useState(/** @type {Record<string, string>} */ ({}));
  const put = (/** @type {string} */ name) => (/** @type {string} */ value) =>
    set((old) => ({ ...old, [name]: value }));
  const filled = Object.fromEntries(Object.entries(values).filter(([, v]) => v !== ""));
  return html`<form onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
    ${action.fields.map((/** @type {any} */ f) => html`<${Field} of=${f} value=${values[f.name] ?? ""} put=${put(f.name)} />`)}
    ${action.drops && html`<p class="care">⚠ All other open proposals are dropped when this is accepted.</p>`}
    <div class="acts">
      <${Act} main act=${() => add({ name: action.name, values: filled })}>Add<//>
    </div>
  </form>`;
}

/** Kinds whose value is the text of a file. */
const files = ["certificate", "identity", "key", "script", "keyset"];
const people = /** @type {Record<string, string>} */ ({ member: "members", user: "users" });

/** @param {{of: any, value: string, put: (v: string) => void}} p */
function Field({ of: f, value, put }) {
  const id = "field-" + f.name;
  const typed = (/** @type {any} */ e) => put(e.target.value);
  const attributes = { id, value, "aria-describedby": id + "-about", required: f.needed };
  let input = html`<input ...${attributes} placeholder=${f.example} onInput=${typed} />`;
  if (f.kind === "switch")
    input = html`<select ...${attributes} onChange=${typed}>
      <option value="">${f.default || "as it is"}</option>
      <option value="true">true</option>
      <option value="false">false</option>
    </select>`;
  if (f.kind === "choice")
    input = html`<select ...${attributes} onChange=${typed}>
      <option value="">${f.default || "Choose…"}</option>
      ${f.choices.map((/** @type {string} */ c) => html`<option value=${c}>${c}</option>`)}
    </select>`;
  if (f.kind === "number")
    input = html`<input
      ...${attributes}
      type="number"
      min=${f.least}
      max=${f.most || undefined}
      onInput=${typed}
    />`;
  if (f.kind === "id" && (people[f.of] || f.of === "node"))
    input = html`<${Chooser} of=${f.of} attributes=${attributes} typed=${typed} />`;
  if (files.includes(f.kind)) {
    const read = async (/** @type {any} */ e) => put(await e.target.files[0].text());
    input = html`<div>
      <input type="file" aria-label=${"File with " + f.about} onChange=${read} />
      <textarea
        ...${attributes}
        rows="4"
        placeholder="or paste its text"
        onInput=${typed}
      ></textarea>
    </div>`;
  }
  return html`<div class="field">
    <label for=${id}
      >${f.name.replaceAll("_", " ")}${f.needed ? "" : html` <span class="soft">(optional)</span>`}</label
    >
    <p class="soft" id=${id + "-about"}>${f.about}${f.example && `, for example ${f.example}`}</p>
    ${input}
  </div>`;
}

/** Members, users or nodes to choose from. @param {{of: string, attributes: any, typed: (e: any) => void}} p */
function Chooser({ of, attributes, typed }) {
  const { data } = useCall(of === "node" ? "nodes" : "people");
  const list = data ? (of === "node" ? data.nodes : data[people[of]]) : [];
  return html`<select ...${attributes} onChange=${typed}>
    <option value="">Choose…</option>
    ${list.map((/** @type {any} */ p) => html`<option value=${p.id}>${p.name || p.address} ${p.status ?? ""} ${p.id.slice(0, 8)}</option>`)}
  </select>`;
}
