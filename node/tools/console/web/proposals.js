// @ts-check
// The list of proposals, and one proposal with what a vote for it would decide and change.

import {
  Act,
  Code,
  Command,
  Fault,
  Id,
  Incomplete,
  Line,
  Notice,
  Who,
  html,
  useCall,
  useEffect,
  useState,
} from "./shared/ui.js";
import { Effects, Summary, Warnings, differences } from "./effects.js";
import { signed } from "./vault.js";

/** @param {{me: any}} p */
export function Proposals({ me }) {
  const { data, error } = useCall("proposals", null, 10);
  if (!data)
    return html`<section>
      <h1>Proposals</h1>
      <${Fault} text=${error} />${error ? "" : html`<p>Loading…</p>`}
    </section>`;
  const open = data.filter((/** @type {any} */ p) => p.state === "Open");
  const canVote = me?.status === "Active";
  const mine = open.filter((/** @type {any} */ p) => canVote && !p.mine && !p.cannotPass);
  const others = open.filter((/** @type {any} */ p) => !mine.includes(p));
  const closed = data.filter((/** @type {any} */ p) => p.state !== "Open");
  return html`<section>
    <h1>
      ${mine.length ? `${mine.length} ${mine.length === 1 ? "proposal waits" : "proposals wait"} for your vote` : "Nothing waits for your vote"}
    </h1>
    <${Fault} text=${error} />
    <${List} of=${mine} />
    ${
      others.length > 0 &&
      html`<h2>Open</h2>
        <${List} of=${others} />`
    }
    ${
      closed.length > 0 &&
      html`<h2>Closed lately</h2>
        <${List} of=${closed} />`
    }
    ${!data.length && html`<p>There are no proposals. <a href="#/new">Make one</a></p>`}
  </section>`;
}

/** @param {{of: any[]}} p */
const List = ({ of }) =>
  html`<ul class="list">
    ${of.map(
      (p) =>
        html`<li>
          <a href="#/proposals/${p.id}"
            ><strong><${Line} text=${title(p)} /></strong
          ></a>
          <div class="soft">
            ${p.state}, ${p.cannotPass || `${p.ballots} ${p.ballots === 1 ? "vote" : "votes"}`}, by
            <${Who} of=${p.proposer} />${p.mine && `, you voted ${p.mine}`}
          </div>
        </li>`,
    )}
  </ul>`;

/** @param {any} p */
function title(p) {
  // each title once, so that many equal actions cannot hide another
  const counts = new Map();
  for (const s of p.steps) counts.set(s.title, (counts.get(s.title) ?? 0) + 1);
  const titles = [...counts].map(([text, n]) => (n > 1 ? `${text} (${n} times)` : text));
  return titles.join("; ") || "A proposal in a form of its own";
}

const signs = /** @type {Record<string, string>} */ ({
  yes: "✓ yes",
  no: "✗ no",
  script: "decides by a script",
  failed: "✗ its ballot failed",
});

/** @param {{id: string, me: any}} p */
export function Proposal({ id, me }) {
  const { data, error, reload } = useCall("proposal", { id }, 15);
  const [first, keep] = useState(/** @type {any} */ (null));
  useEffect(() => {
    if (data && !first) keep(data);
  }, [data]);
  if (!data)
    return html`<section>
      <h1>Proposal</h1>
      <${Fault} text=${error} />${error ? "" : html`<p>Loading…</p>`}
    </section>`;
  const p = data.preview;
  return html`<section>
    ${data.incomplete && html`<${Incomplete}><${Line} text=${data.incomplete} /> “The text that is voted on” below has the proposal in full.<//>`}
    <h1><${Line} text=${title(data)} /></h1>
    <p class="soft">
      ${data.state}. Proposed by <${Who} of=${data.proposer} />, id <${Id} id=${data.id} />
    </p>
    <${Fault} text=${error} />
    <div role="status">
      ${data.state === "Open" && !data.mine && first && html`<${Moved} list=${differences(first, data)} />`}
    </div>
    <${Verdict} of=${data} />
    ${
      data.steps.length > 0 &&
      html`<h2>What it is for</h2>
        <ol>
          ${data.steps.map((/** @type {any} */ s) => html`<li><code>${s.name}</code>: <${Line} text=${s.sentence} /></li>`)}
        </ol>`
    }
    ${data.arguments.map((/** @type {any} */ a) => html`<${Argument} of=${a} />`)}
    <details>
      <summary>
        The text that is voted on${data.unverified ? "" : ": ✓ it is what the proposer signed"}
      </summary>
      <${Code} text=${data.text} />
    </details>
    <h2>Votes</h2>
    <ul>
      ${data.votes.map(
        (/** @type {any} */ v) =>
          html`<li>
            <${Who} of=${v.member} />:
            ${signs[v.vote]}${v.void && ", not counted: not an active member"}
            ${v.failure && html` <${Line} text=${v.failure} />`}${v.source && html`<${Code} text=${v.source} />`}
          </li>`,
      )}
      ${data.state === "Open" && data.missing.map((/** @type {any} */ m) => html`<li class="soft"><${Who} of=${m} />: … has not voted</li>`)}
    </ul>
    ${data.gone > 0 && html`<p>${data.gone} of members who were removed since: not counted.</p>`}
    ${p && html`<${Effects} of=${p} />`}
    ${data.summary && html`<${Summary} text=${data.summary} />`}
    ${data.state === "Open" && me && html`<${Vote} of=${data} reload=${reload} mine=${data.proposer.id === me.id} />`}
    <h2>History</h2>
    <ul>
      ${(data.history ?? []).map((/** @type {any} */ e) => html`<li>${e.transactionId} ${e.what}</li>`)}
    </ul>
  </section>`;
}

/** A part of a proposal that its sentences do not have. @param {{of: any}} p */
const Argument = ({ of: a }) =>
  html`<div>
    <h3>${a.action > 0 && `Action ${a.action}: `}<${Line} text=${a.name} /></h3>
    <${Code} text=${a.text ?? ""} />
  </div>`;

/** @param {{list: string[]}} p */
const Moved = ({ list }) =>
  list.length > 0 &&
  html`<${Notice} kind="care"
    >⚠ The state has moved on since you opened this proposal:
    <ul>
      ${list.map((text) => html`<li><${Line} text=${text} /></li>`)}
    </ul>
  <//>`;

/** What matters most, first. @param {{of: any}} p */
function Verdict({ of: d }) {
  const p = d.preview;
  return html`<div>
    ${d.unverified && html`<${Notice} kind="care">⚠ <${Line} text=${d.unverified} /><//>`}
    ${p && !p.valid && html`<${Notice} kind="bad">✗ It is not valid: <${Line} text=${p.refusal} /><//>`}
    ${
      p?.failure &&
      html`<${Notice} kind="bad"
        >✗ It would fail: <${Line} text=${p.failure} /> Nothing of it would be kept, and the
        deciding vote would not count.<//
      >`
    }
    <${Warnings} of=${p} />
  </div>`;
}

/** What this member's yes would do. @param {any} d */
function consequence(d) {
  if (d.mine) return `You voted ${d.mine}. A vote cannot be changed.`;
  if (d.cannotPass) return `It ${d.cannotPass}.`;
  if (d.preview?.failure) return "As things are it would fail, whoever votes for it.";
  if (d.decides === "Accepted")
    return html`<strong>Your yes decides:</strong> the proposal would be accepted and carried out at
      once.`;
  return d.decides ? "With your yes, others still have to agree." : "";
}

/** @param {{of: any, reload: () => Promise<any>, mine: boolean}} p */
function Vote({ of: d, reload, mine }) {
  const [known, know] = useState(d);
  const [asked, ask] = useState(false);
  const doubt = [d.incomplete, d.unverified].join(" ").trim();
  /**
   * Votes, unless the newest state has another effect than the one that the voter knows. A refresh
   * just before the press tells nobody anything, so only a press makes the voter know.
   * @param {boolean} yes
   * @param {boolean} anyway the voter was asked about what the page cannot show
   */
  const vote = (yes, anyway) => async () => {
    const now = await reload();
    if (!now) throw new Error("Nothing was signed: the newest state cannot be read.");
    know(now);
    if (differences(known, now).length)
      throw new Error("Nothing was signed: see above what is different now, and then vote.");
    if (yes && doubt && !anyway) {
      ask(true);
      return;
    }
    await signed("vote", { id: d.id, digest: d.digest, yes, anyway });
    await reload();
  };
  return html`<section>
    <h2>Your vote</h2>
    ${!d.mine && html`<${Warnings} of=${d.preview} />`}
    <p>${consequence(d)}</p>
    <div class="acts">
      ${!d.mine && html`<${Act} main act=${vote(true, false)}>Vote yes<//><${Act} act=${vote(false, false)}>Vote no<//>`}
      ${mine && html`<${Act} act=${() => signed("withdraw", { id: d.id }).then(reload)}>Withdraw<//>`}
    </div>
    <div role="alert">
      ${
        asked &&
        doubt &&
        !d.mine &&
        html`<${Notice} kind="bad"
          >⚠ Nothing was signed yet. <${Line} text=${doubt} /> Do you vote for what this page cannot
          show?
          <div class="acts">
            <button onClick=${() => ask(false)}>Cancel</button>
            <${Act} act=${vote(true, true)}>Vote yes anyway<//>
          </div><//
        >`
      }
    </div>
    ${
      !d.mine &&
      html`<p class="soft">
          You sign for the text with the digest <code>${d.digest.slice(0, 16)}</code>. The terminal
          shows the same.
        </p>
        <${Command} line=${d.commands.yes} />`
    }
  </section>`;
}
