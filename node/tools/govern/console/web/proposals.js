// @ts-check
// The list of proposals, and one proposal with what a vote for it would decide and change. What a
// proposal does always comes first. Its title and reason are the proposer's claim, and look so.

import {
  Act,
  Badge,
  Card,
  Code,
  Command,
  Empty,
  Facts,
  Fault,
  Heading,
  Id,
  Incomplete,
  Line,
  Notice,
  Text,
  Time,
  Who,
  html,
  useCall,
  useEffect,
  useState,
} from "./shared/ui.js";
import {
  Changes,
  Consequences,
  Dangers,
  Summary,
  Warnings,
  differences,
  useAcceptance,
} from "./effects.js";
import { signed } from "./vault.js";

/** Whether a proposal of the list waits for this member's vote. @param {any} me @param {any} p */
export const waitsFor = (me, p) =>
  me?.status === "Active" && p.state === "Open" && !p.mine && !p.cannotPass;

/** @param {{title: string, error: string}} p */
const Loading = ({ title, error }) =>
  html`<section>
    <h1>${title}</h1>
    <${Fault} text=${error} />${error ? "" : html`<p class="soft">Loading…</p>`}
  </section>`;

/** @param {{me: any}} p */
export function Proposals({ me }) {
  const { data, error } = useCall("proposals", null, 10);
  if (!data) return html`<${Loading} title="Proposals" error=${error} />`;
  const mine = data.filter((/** @type {any} */ p) => waitsFor(me, p));
  const others = data.filter((/** @type {any} */ p) => p.state === "Open" && !mine.includes(p));
  const closed = data.filter((/** @type {any} */ p) => p.state !== "Open");
  const waiting = mine.length
    ? `${mine.length} ${mine.length === 1 ? "proposal waits" : "proposals wait"} for your vote`
    : "Nothing waits for your vote";
  /** @param {string} title @param {any[]} list */
  const group = (title, list) =>
    list.length > 0 &&
    html`<div>
      <h2>${title}</h2>
      <${List} of=${list} />
    </div>`;
  return html`<section>
    <${Heading} title="Proposals" about=${me ? waiting : "Read-only"}
      >${me && html`<a class="button main" href="#/new">New proposal</a>`}<//
    >
    <${Fault} text=${error} />
    <${List} of=${mine} />
    ${group(me ? "Other open proposals" : "Open", others)} ${group("Recently closed", closed)}
    ${!data.length && html`<${Empty} title="No proposals">Members change the service by proposing and voting.<//>`}
  </section>`;
}

/** Proposals, newest first. @param {{of: any[]}} p */
export const List = ({ of }) =>
  of.length > 0 &&
  html`<ul class="list queue">
    ${of.map(
      (p) =>
        html`<li key=${p.id}>
          <div class="subject">
            <a href="#/proposals/${p.id}"><${Line} text=${summary(p)} /></a>
            ${
              p.note.title &&
              html`<div class="words">
                <span class="soft small">Proposer's title:</span> <${Line} text=${p.note.title} />
              </div>`
            }
            <div class="soft small"><${Origin} of=${p} /></div>
          </div>
          <div class="progress"><${Tally} of=${p} /></div>
          <div class="standing"><${Standing} of=${p} /></div>
        </li>`,
    )}
  </ul>`;

/** What a proposal does, on one line. @param {any} p */
const summary = (p) => p.summary || "A proposal in a form of its own";

/** Who proposed it, and the date that it signed. @param {{of: any}} p */
const Origin = ({ of: p }) =>
  html`<span
    ><${Id} id=${p.id} /> · proposed by ${p.proposer.status === "Former" && "former member "}<${Who}
      of=${p.proposer}
    />${p.createdAt !== null && html` · <${Time} at=${p.createdAt * 1000} />`}</span
  >`;

/** The count of votes, with the number that is needed if the constitution gives one. @param {{of: any}} p */
function Tally({ of: { tally: t, ballots, cannotPass } }) {
  if (cannotPass) return html`<span class="bad">${cannotPass}</span>`;
  if (!t) return html`<span class="soft">${ballots} ${ballots === 1 ? "ballot" : "ballots"}</span>`;
  const count = t.needed ? `${t.yes} of ${t.needed} needed` : `${t.yes} yes`;
  return html`<span class="tally"
    >${t.needed > 0 && html`<progress value=${t.yes} max=${t.needed} aria-hidden="true"></progress>`}
    <span>${count}${t.no > 0 && `, ${t.no} no`}</span></span
  >`;
}

const stateKinds = /** @type {Record<string, string>} */ ({
  Open: "info",
  Accepted: "good",
  Rejected: "bad",
  Failed: "bad",
});

/** The state of a proposal, or this member's vote on an open one. @param {{of: any}} p */
const Standing = ({ of: p }) =>
  p.state === "Open" && p.mine
    ? html`<${Badge}>You voted ${p.mine === "script" ? "by script" : p.mine}<//>`
    : html`<${Badge} kind=${stateKinds[p.state]}>${p.state}<//>`;

/** @param {{id: string, me: any}} p */
export function Proposal({ id, me }) {
  const { data, error, reload } = useCall("proposal", { id }, 15);
  const [first, keep] = useState(/** @type {any} */ (null));
  useEffect(() => {
    if (data && !first) keep(data);
  }, [data]);
  if (!data) return html`<${Loading} title="Proposal" error=${error} />`;
  return html`<section class="proposal">
    ${data.incomplete && html`<${Incomplete}><${Line} text=${data.incomplete} /> “The text that is voted on” below has the proposal in full.<//>`}
    <h1><${Line} text=${summary(data)} /></h1>
    <div class="row soft">
      <${Badge} kind=${stateKinds[data.state]}>${data.state}<//><${Origin} of=${data} />
    </div>
    <${Fault} text=${error} />
    <div role="status">
      ${data.state === "Open" && !data.mine && first && html`<${Moved} list=${differences(first, data)} />`}
    </div>
    <${Verdict} of=${data} />
    <div class="split">
      <div>
        ${data.upgrade && html`<${Upgrade} of=${data} />`}
        <${Steps} of=${data} />
        <${Warnings} of=${data.preview} />
        <${Note} of=${data.note} />
      </div>
      <div><${Votes} of=${data} /><${History} of=${data} /></div>
    </div>
    ${data.preview && html`<${Changes} of=${data.preview} diffs=${data.diffs} constitution=${data.constitution} upgrade=${!!data.upgrade} />`}
    ${data.opens && html`<${Summary} text=${data.opens} />`}
    ${data.state === "Open" && me && html`<${Vote} of=${data} reload=${reload} mine=${data.proposer.id === me.id} />`}
  </section>`;
}

/** Both versions of an upgrade, each with whose word it is. @param {{of: any}} p */
function Upgrade({ of: { upgrade: u, constitution: c } }) {
  const verdict = c?.genuine
    ? html`<${Badge} kind="good">Genuine<//>`
    : html`<${Badge} kind="bad">Not the genuine update<//>`;
  const facts = [
    u.now && ["Now", u.now],
    ["New", u.next],
    u.measurement && ["New measurement", html`<code>${u.measurement}</code>`],
    u.hostData && ["New host data", html`<code>${u.hostData}</code>`],
    c && ["New constitution", verdict],
  ];
  return html`<${Card} title="The upgrade"><${Facts} of=${facts} /><//>`;
}

/** The actions of a proposal. Equal ones stand once. @param {{of: any}} p */
function Steps({ of: d }) {
  /** @param {number} action its number; 0 for what stands outside the actions */
  const unsaid = (action) =>
    d.arguments
      .filter((/** @type {any} */ a) => a.action === action)
      .map((/** @type {any} */ a) => html`<${Argument} of=${a} />`);
  return html`<${Card} title="What it does">
    <ol class="steps">
      ${d.folded.map(
        (/** @type {any} */ f) =>
          html`<li value=${f.first + 1}>
            <div class="row">
              <code><${Line} text=${d.steps[f.first].name} /></code>
              ${f.count > 1 && html`<${Badge}>${f.count} times: actions ${f.numbers}<//>`}
            </div>
            <p><${Line} text=${d.steps[f.first].sentence} /></p>
            ${unsaid(f.first + 1)}
          </li>`,
      )}
    </ol>
    ${unsaid(0)} ${d.preview && html`<${Consequences} of=${d.preview} />`}
    <details>
      <summary>
        The text that is voted on${d.unverified ? "" : ": ✓ it is what the proposer signed"}
      </summary>
      <${Code} text=${d.text} />
    </details>
  <//>`;
}

/** A part of a proposal that its sentences do not have. @param {{of: any}} p */
const Argument = ({ of: a }) =>
  html`<div>
    <h3><${Line} text=${a.name} /></h3>
    <${Code} text=${a.text ?? ""} />
  </div>`;

/** @param {{of: {title: string, reason: string}}} p */
const Note = ({ of: { title, reason } }) =>
  (title || reason) &&
  html`<section class="card claim">
    <h2>The proposer's words</h2>
    <p class="soft small">Nothing checks that they describe what the proposal does.</p>
    <blockquote class="words">
      ${
        title &&
        html`<p>
          <strong><${Line} text=${title} /></strong>
        </p>`
      }
      ${reason && html`<p><${Text} text=${reason} /></p>`}
    </blockquote>
  </section>`;

/** The kind and the words of each sort of ballot. */
const ballotBadges = /** @type {Record<string, string[]>} */ ({
  yes: ["good", "yes"],
  no: ["bad", "no"],
  script: ["info", "decides by a script"],
  failed: ["bad", "ballot failed"],
});

const outcomes = /** @type {Record<string, string>} */ ({
  Accepted: "Accepted. It was carried out.",
  Rejected: "Rejected. Nothing was changed.",
  Withdrawn: "Withdrawn by its proposer.",
  Dropped: "Dropped: another proposal changed the rules.",
});

/** @param {{of: any}} p */
function Votes({ of: d }) {
  const open = d.state === "Open";
  return html`<${Card} title="Votes">
    <div>${open ? html`<${Tally} of=${d} />` : outcomes[d.state]}</div>
    <ul class="entries">
      ${d.votes.map((/** @type {any} */ v) => html`<${Ballot} of=${v} />`)}
      ${(open ? d.missing : []).map(
        (/** @type {any} */ m) =>
          html`<li class="row apart soft">
            <span><${Who} of=${m} /></span><span class="small">has not voted</span>
          </li>`,
      )}
    </ul>
    ${d.gone > 0 && html`<p class="soft">${d.gone} of members who were removed since: not counted.</p>`}
    ${d.votes.length > 0 && html`<p class="soft small">Each time is the one that the member signed.</p>`}
  <//>`;
}

/** @param {{of: any}} p */
function Ballot({ of: v }) {
  const [kind, words] = ballotBadges[v.vote] ?? ["", "empty ballot"];
  return html`<li>
    <div class="row apart">
      <span><${Who} of=${v.member} /></span><${Badge} kind=${v.void ? "" : kind}>${words}<//>
    </div>
    <div class="soft small">
      ${v.signedAt === null ? "This node does not find its time. The ledger has it." : html`<${Time} at=${v.signedAt * 1000} />`}
    </div>
    ${v.void && html`<div class="soft small">Not counted: not an active member.</div>`}
    ${v.failure && html`<div class="small"><${Line} text=${v.failure} /></div>`}
    ${v.source && html`<${Code} text=${v.source} />`}
  </li>`;
}

/** @param {{of: any}} p */
function History({ of: d }) {
  return (
    d.history?.length > 0 &&
    html`<${Card} title="History">
      <ul class="entries small">
        ${d.history.map(
          (/** @type {any} */ e) =>
            html`<li class="row apart">
              <span
                >${e.memberId && html`<${Line} text=${e.name || e.memberId.slice(0, 8)} /> `}${e.what}</span
              >
              <span class="soft">transaction ${e.transactionId}</span>
              ${e.createdAt && html`<span class="soft"><${Time} at=${e.createdAt * 1000} /></span>`}
            </li>`,
        )}
      </ul>
    <//>`
  );
}

/** @param {{list: string[]}} p */
const Moved = ({ list }) =>
  list.length > 0 &&
  html`<${Notice} kind="care"
    >⚠ The state has moved on since you opened this proposal:
    <ul>
      ${list.map((text) => html`<li><${Line} text=${text} /></li>`)}
    </ul>
  <//>`;

/** What would make the rest of the page untrue. Only that comes before it. @param {{of: any}} p */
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
  const { accepted, isMissing, field } = useAcceptance(d.dangers);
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
    await signed("vote", { id: d.id, digest: d.digest, yes, anyway, accepted });
    await reload();
  };
  return html`<${Card} title="Your vote">
    ${!d.mine && html`<${Dangers} of=${d.preview} />`}
    <p>${consequence(d)}</p>
    ${!d.mine && field}
    <div class="acts">
      ${!d.mine && html`<${Act} main disabled=${isMissing} act=${vote(true, false)}>Vote yes<//><${Act} act=${vote(false, false)}>Vote no<//>`}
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
  <//>`;
}
