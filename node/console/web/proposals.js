// @ts-check
// The list of proposals, and one proposal with what a vote for it would decide and change.

import {
  Act,
  Command,
  Fault,
  Id,
  Notice,
  Text,
  Who,
  html,
  useCall,
  useEffect,
  useState,
} from "./shared/ui.js";
import { Effects, differences } from "./effects.js";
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
  const mine = open.filter((/** @type {any} */ p) => canVote && !p.mine);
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
            ><strong><${Text} text=${title(p)} /></strong
          ></a>
          <div class="soft">
            ${p.state}, ${p.ballots} ${p.ballots === 1 ? "vote" : "votes"}, by
            <${Who} of=${p.proposer} />${p.mine && `, you voted ${p.mine}`}
          </div>
        </li>`,
    )}
  </ul>`;

/** @param {any} p */
const title = (p) =>
  p.steps.map((/** @type {any} */ s) => s.title).join("; ") || "A proposal in a form of its own";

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
    <h1><${Text} text=${title(data)} /></h1>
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
          ${data.steps.map((/** @type {any} */ s) => html`<li><code>${s.name}</code>: <${Text} text=${s.sentence} /></li>`)}
        </ol>`
    }
    <details>
      <summary>The text that is voted on</summary>
      <pre>${data.text}</pre>
    </details>
    <h2>Votes</h2>
    <ul>
      ${data.votes.map(
        (/** @type {any} */ v) =>
          html`<li>
            <${Who} of=${v.member} />:
            ${signs[v.vote]}${v.void && ", not counted: not an active member"}
            ${v.failure && html` <${Text} text=${v.failure} />`}${v.source && html`<pre>${v.source}</pre>`}
          </li>`,
      )}
      ${data.state === "Open" && data.missing.map((/** @type {any} */ m) => html`<li class="soft"><${Who} of=${m} />: … has not voted</li>`)}
    </ul>
    ${data.gone > 0 && html`<p>${data.gone} of members who were removed since: not counted.</p>`}
    ${p && html`<${Effects} of=${p} />`}
    ${data.state === "Open" && me && html`<${Vote} of=${data} reload=${reload} mine=${data.proposer.id === me.id} />`}
    <h2>History</h2>
    <ul>
      ${(data.history ?? []).map((/** @type {any} */ e) => html`<li>${e.transactionId} ${e.what}</li>`)}
    </ul>
  </section>`;
}

/** @param {{list: string[]}} p */
const Moved = ({ list }) =>
  list.length > 0 &&
  html`<${Notice} kind="care"
    >⚠ The state has moved on since you opened this proposal:
    <ul>
      ${list.map((text) => html`<li><${Text} text=${text} /></li>`)}
    </ul>
  <//>`;

/** What matters most, first. @param {{of: any}} p */
function Verdict({ of: d }) {
  const p = d.preview;
  if (d.untried)
    return html`<${Notice} kind="care"
      >⚠ The service could not try this proposal, so warnings may be missing:
      <${Text} text=${d.untried}
    /><//>`;
  if (!p) return "";
  return html`<div>
    ${!p.valid && html`<${Notice} kind="bad">✗ It is not valid: <${Text} text=${p.refusal} /><//>`}
    ${
      p.failure &&
      html`<${Notice} kind="bad"
        >✗ It would fail: <${Text} text=${p.failure} /> Nothing of it would be kept, and the
        deciding vote would not count.<//
      >`
    }
    ${p.warnings.map((/** @type {any} */ w) => html`<${Notice} kind="care">⚠ <${Text} text=${w.text} /><//>`)}
  </div>`;
}

/** What this member's yes would do. @param {any} d */
function consequence(d) {
  if (d.mine) return `You voted ${d.mine}. A vote cannot be changed.`;
  if (d.preview?.failure) return "As things are it would fail, whoever votes for it.";
  if (d.decides === "Accepted")
    return html`<strong>Your yes decides:</strong> the proposal would be accepted and carried out at
      once.`;
  return d.decides ? "With your yes, others still have to agree." : "";
}

/** @param {{of: any, reload: () => Promise<any>, mine: boolean}} p */
function Vote({ of: d, reload, mine }) {
  const [known, know] = useState(d);
  /**
   * Votes, unless the newest state has another effect than the one that the voter knows. A refresh
   * just before the press tells nobody anything, so only a press makes the voter know.
   * @param {boolean} yes
   */
  const vote = (yes) => async () => {
    const now = await reload();
    if (!now) throw new Error("Nothing was signed: the newest state cannot be read.");
    know(now);
    if (differences(known, now).length)
      throw new Error("Nothing was signed: see above what is different now, and then vote.");
    await signed("vote", { id: d.id, digest: d.digest, yes });
    await reload();
  };
  return html`<section>
    <h2>Your vote</h2>
    <p>${consequence(d)}</p>
    <div class="acts">
      ${!d.mine && html`<${Act} main act=${vote(true)}>Vote yes<//><${Act} act=${vote(false)}>Vote no<//>`}
      ${mine && html`<${Act} act=${() => signed("withdraw", { id: d.id }).then(reload)}>Withdraw<//>`}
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
