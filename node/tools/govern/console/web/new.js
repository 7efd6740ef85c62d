// @ts-check
// A new proposal: actions by form, what they would do, then the signature.

import {
  Act,
  Card,
  Fault,
  Heading,
  Incomplete,
  Line,
  Notice,
  call,
  html,
  useCall,
  useRoute,
  useState,
} from "./shared/ui.js";
import { Changes, Consequences, Summary, Warnings, useAcceptance } from "./effects.js";
import { signed } from "./vault.js";
import { Sentence } from "./verdict.js";

/** @typedef {{name: string, values: Record<string, string>}} Draft */

/**
 * The form that the address asks for, as in #/new/ACTION/FIELD=VALUE. It only fills in fields.
 * @param {string[]} route
 * @returns {Draft}
 */
function requestedDraft([, name = "", ...pairs]) {
  const split = (/** @type {string} */ pair) => pair.split(/=(.*)/s).slice(0, 2);
  return { name, values: Object.fromEntries(pairs.map(split)) };
}

export function New() {
  const { data, error } = useCall("actions");
  const [chosen, choose] = useState(requestedDraft(useRoute()));
  const [actions, setActions] = useState({
    drafts: /** @type {Draft[]} */ ([]),
    steps: [],
    forms: [],
    notes: [],
  });
  const [note, setNote] = useState({ title: "", reason: "" });
  if (!data)
    return html`<section>
      <h1>New proposal</h1>
      <${Fault} text=${error} />
    </section>`;
  const { drafts, steps, forms, notes } = actions;
  const action = data.find((/** @type {any} */ a) => a.name === chosen.name);
  /** Keeps the forms if the text of a proposal can be made of them. @param {Draft[]} list */
  const keep = async (list) =>
    setActions({ drafts: list, ...(await call("compose", { actions: list })) });
  const pick = (/** @type {string} */ name) => choose({ name, values: {} });
  const add = (/** @type {Draft} */ d) => keep([...drafts, d]).then(() => pick(""));
  const remove = (/** @type {number} */ i) => keep(drafts.filter((_, j) => j !== forms[i]));
  const form = { title: note.title.trim(), reason: note.reason.trim(), actions: drafts };
  return html`<section class="composer">
    <${Heading} title="New proposal" about="Its actions take effect together, or not at all." />
    <${Card} title="1. Actions">
      ${steps.length > 0 && html`<${Added} steps=${steps} remove=${remove} />`}
      ${notes.map((text) => html`<${Notice}><${Sentence} text=${text} /><//>`)}
      <label for="action">${drafts.length ? "Another action" : "What should change?"}</label>
      <${ActionChooser} all=${data} name=${chosen.name} pick=${pick} />
      ${action && html`<${Form} key=${action.name} of=${action} given=${chosen.values} add=${add} />`}
    <//>
    <${NoteFields} of=${note} set=${setNote} />
    <${Review} form=${form} />
  </section>`;
}

/** @param {{steps: any[], remove: (i: number) => void}} p */
const Added = ({ steps, remove }) =>
  html`<ol class="steps">
    ${steps.map(
      (s, i) =>
        html`<li>
          <div class="row apart">
            <strong><${Line} text=${s.title} /></strong>
            <button class="small" onClick=${() => remove(i)}>Remove</button>
          </div>
          <p><${Line} text=${s.sentence} /></p>
        </li>`,
    )}
  </ol>`;

/** @param {{all: any[], name: string, pick: (name: string) => void}} p */
const ActionChooser = ({ all, name, pick }) =>
  html`<select id="action" value=${name} onChange=${(/** @type {any} */ e) => pick(e.target.value)}>
    <option value="">Choose…</option>
    ${[...new Set(all.map((a) => a.topic))].map((t) => html`<optgroup label=${t}>${all.filter((a) => a.topic === t).map((a) => html`<option value=${a.name}>${a.about}</option>`)}</optgroup>`)}
  </select>`;

/** The program checks their limits. @param {{of: any, set: (change: (old: any) => any) => void}} p */
function NoteFields({ of: note, set }) {
  /** @param {string} id */
  const attributes = (id) => ({
    id,
    class: "prose",
    value: note[id],
    "aria-describedby": "note-about",
    onInput: (/** @type {any} */ e) => set((old) => ({ ...old, [id]: e.target.value })),
  });
  return html`<${Card} title="2. Your words">
    <p class="soft" id="note-about">
      Voters see them beside what the proposal does. They are signed with it, and stay public on the
      ledger.
    </p>
    <div class="field">
      <label for="title">Title <span class="soft">(optional)</span></label>
      <input ...${attributes("title")} />
    </div>
    <div class="field">
      <label for="reason">Reason <span class="soft">(optional)</span></label>
      <textarea ...${attributes("reason")} rows="3"></textarea>
    </div>
  <//>`;
}

/** The dry run, and then the signature for the very text that was tried. @param {{form: any}} p */
function Review({ form }) {
  const [tried, setTried] = useState(/** @type {any} */ (null));
  const [unvoted, setUnvoted] = useState(/** @type {any} */ (null));
  const filled = JSON.stringify(form);
  // an answer may come after the form was changed
  const { made, preview } = tried?.filled === filled ? tried : { made: null, preview: null };
  const { accepted, isMissing, field } = useAcceptance(preview?.dangers);
  const attempt = async () => {
    const made = await call("compose", form);
    setTried({ filled, made, preview: await signed("try", { text: made.text }) });
  };
  const submit = (/** @type {boolean} */ vote) => async () => {
    const { id, state, digest } = await signed("propose", { text: made.text, accepted });
    try {
      if (vote && state === "Open") await signed("vote", { id, digest, yes: true, accepted });
      location.hash = "#/proposals/" + id;
    } catch (e) {
      setUnvoted({ filled, id, error: e instanceof Error ? e.message : String(e) });
    }
  };
  if (unvoted?.filled === filled) return html`<${Unvoted} ...${unvoted} />`;
  const doubtful = Boolean(preview?.incomplete || preview?.unverified);
  return html`<${Card} title="3. Review and sign">
    <div class="acts">
      <${Act} disabled=${!form.actions.length} act=${attempt}>What would it do?<//>
    </div>
    <div role="status">${preview && html`<${DryRun} of=${preview} opens=${made.opens} />`}</div>
    ${field}
    <div class="acts">
      <${Act} main disabled=${!preview || doubtful || isMissing} act=${submit(true)}>Propose, and vote yes<//>
      <${Act} disabled=${!preview} act=${submit(false)}>Propose only<//>
    </div>
    <p class="soft">
      ${preview ? html`You sign the text with the digest <code>${made.digest.slice(0, 16)}</code>. The terminal shows the same.` : form.actions.length ? "Look first at what it would do." : "Add an action first."}
    </p>
  <//>`;
}

/** Takes the place of the buttons, which would propose it twice. @param {{id: string, error: string}} p */
const Unvoted = ({ id, error }) =>
  html`<${Card} title="3. Proposed, but your vote failed">
    <${Fault} text=${error} />
    <a class="button main" href="#/proposals/${id}">Open the proposal</a>
  <//>`;

/** @param {{of: any, opens: string}} p */
const DryRun = ({ of: p, opens }) =>
  html`<div>
    ${p.incomplete && html`<${Incomplete}><${Line} text=${p.incomplete} /> You can vote on the page of the proposal.<//>`}
    ${!p.valid && html`<${Notice} kind="bad">✗ It would be refused: <${Line} text=${p.refusal ?? ""} /><//>`}
    ${p.failure && html`<${Notice} kind="bad">✗ It would fail: <${Line} text=${p.failure} /><//>`}
    ${p.unverified && html`<${Notice} kind="care">⚠ <${Line} text=${p.unverified} /><//>`}
    <${Consequences} of=${p} />
    <${Warnings} of=${p} />
    <${Changes} of=${p} diffs=${p.diffs} constitution=${p.constitution} />
    ${opens && html`<${Summary} text=${opens} />`}
  </div>`;

/** @param {{of: any, given: Record<string, string>, add: (d: Draft) => Promise<void>}} p */
function Form({ of: action, given, add }) {
  const [typed, set] = useState(given);
  // The form of a rule starts from the one in force.
  const rule = useCall("rule", { name: action.name });
  /** @type {Record<string, string>} */
  const values = { ...rule.data, ...typed };
  const put = (/** @type {string} */ name) => (/** @type {string} */ value) =>
    set((old) => ({ ...old, [name]: value }));
  const submit = async () => {
    const inForce = rule.data ?? (rule.error ? {} : await call("rule", { name: action.name }));
    const filled = Object.entries({ ...inForce, ...typed }).filter(([, v]) => v);
    await add({ name: action.name, values: Object.fromEntries(filled) });
  };
  return html`<form onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
    <${Fault} text=${rule.error && `${rule.error}. Empty fields get their defaults.`} />
    ${action.fields.map((/** @type {any} */ f) => html`<${Field} of=${f} value=${values[f.name] ?? ""} put=${put(f.name)} />`)}
    ${action.drops && html`<p class="care">⚠ All other open proposals are dropped when this is accepted.</p>`}
    <div class="acts">
      <${Act} main act=${submit}>Add<//>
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
