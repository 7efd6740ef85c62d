package governance_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// newThreeMemberWorld is a service of three active members with a given constitution.
func newThreeMemberWorld(t *testing.T, constitution string) *world {
	t.Helper()
	return threeActive(t, 2).ruledBy(constitution)
}

// witness is a constitution that prints when it is loaded, and the arguments of each call. Two
// votes accept.
const witness = `let loads = 0; loads++; console.log("loaded " + loads);
const say = (f, args) => console.log(f + " " + JSON.stringify([...args]));
export function validate(input) { say("validate", arguments); return { valid: true } }
export function resolve(proposal, proposerId, votes, proposalId) { say("resolve", arguments); return votes.filter((v) => v.vote).length >= 2 ? "Accepted" : "Open" }
export function apply(proposal, proposalId) { say("apply", arguments) }`

// A proposal that the second vote accepts costs five evaluations, and every function gets exactly
// the right arguments.
func TestScriptEvaluationsPerVote(t *testing.T) {
	w := newThreeMemberWorld(t, witness)
	const text = "{ \"actions\" : [] ,\t\"é\\u0000\":1e2 }\n"
	p := fixture.Must(w.propose("carol", 1, text))(t)
	ballot := `console.log("ballot"); export function vote(...args) { console.log("vote " + JSON.stringify(args)); return 1 }`
	for _, name := range []string{"bob", "alice"} {
		fixture.Must(w.vote(name, p.ID, ballot))(t)
	}
	quoted, _ := json.Marshal(text)
	me := w.id("carol")
	votes := func(names ...string) string {
		ids := map[string]bool{}
		for _, name := range names {
			ids[w.id(name)] = true
		}
		var list []string
		for _, id := range slices.Sorted(maps.Keys(ids)) {
			list = append(list, fmt.Sprintf(`{"member_id":%q,"vote":true}`, id))
		}
		return "[" + strings.Join(list, ",") + "]"
	}
	resolve := func(v string) []string {
		return []string{"loaded 1", fmt.Sprintf(`resolve [%s,%q,%s,%q]`, quoted, me, v, p.ID)}
	}
	vote := []string{"ballot", fmt.Sprintf(`vote [%s,%q]`, quoted, me)}
	want := slices.Concat([]string{"loaded 1", fmt.Sprintf("validate [%s]", quoted)}, resolve("[]"),
		vote, resolve(votes("bob")), vote, vote, resolve(votes("alice", "bob")),
		[]string{"loaded 1", fmt.Sprintf("apply [%s,%q]", quoted, p.ID)})
	got := strings.Split(strings.TrimSuffix(strings.ReplaceAll(w.console.String(), "[gov] ", ""),
		"\n"), "\n")
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// TestOneBallotCannotHoldUpTheOthers: a ballot was good when it was cast, and later cannot be
// loaded, or does not end while it loads. Only this ballot fails.
func TestOneBallotCannotHoldUpTheOthers(t *testing.T) {
	const second = `const ballots = () => { let n = 0; ccf.kv["public:ccf.gov.proposals_info"].forEach((row) => n += Object.keys(ccf.bufToJsonCompatible(row).ballots).length); return n };
`
	for name, ballot := range map[string]string{
		"no function later": second + "export let vote = ballots() > 1 ? 5 : () => true;",
		"throws later": second +
			"if (ballots() > 1) { throw new Error('x') } export const vote = () => true;",
		"loops later":     "/* endless */ export const vote = () => true;",
		"throws too much": `export const vote = () => { throw "\x01".repeat(1 << 22) }`,
	} {
		w := newThreeMemberWorld(t, witness)
		p := fixture.Must(w.propose("carol", 1, "{}"))(t)
		fixture.Must(w.vote("alice", p.ID, ballot))(t, name)
		w.engine.Scripts = neverLoadingRunner{w.engine.Scripts}
		for _, voter := range []string{"bob", "carol"} {
			p = fixture.Must(w.vote(voter, p.ID, yes))(t, name)
		}
		if p.Info.State != tables.Accepted || len(p.Info.FinalVotes) != 2 {
			t.Errorf("%s: %+v", name, p.Info)
		}
		failure := p.Info.VoteFailures[w.id("alice")]
		if strings.HasPrefix(name, "loops") &&
			failure.Reason != "Operation took too long to complete." || failure.Reason == "" {
			t.Errorf("%s: %+v", name, failure)
		}
		if size := len(failure.Reason) + len(failure.Trace); size > 64<<10 {
			t.Errorf("%s: a failure of %d bytes is stored with the proposal", name, size)
		}
	}
}

// neverLoadingRunner is a runner in which marked scripts never finish loading.
type neverLoadingRunner struct{ governance.Scripts }

func (s neverLoadingRunner) Run(ctx context.Context, sc api.Script, args []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	if strings.Contains(sc.Source, "/* endless */") {
		return api.Value{},
			&api.ScriptError{
				Reason:   "Failed to execute x: InternalError: interrupted",
				TimedOut: true, Load: true,
			}
	}
	return s.Scripts.Run(ctx, sc, args, h, l)
}

// A ballot that is not a module with a function vote is refused, and nothing is stored. One that
// loads too slowly fails like a slow call.
func TestInvalidBallotModules(t *testing.T) {
	w := newThreeMemberWorld(t, witness)
	p := fixture.Must(w.propose("carol", 1, "{}"))(t)
	name := tables.ProposalsInfoTable + "[" + p.ID + "].ballots[m[" + w.id("alice") + "]]"
	for ballot, want := range map[string]string{
		"export function vote(":                  "Failed to compile " + name,
		"import './x.js'; export const vote = 1": "Failed to compile " + name,
		"": "Failed to find export 'vote' in module '" +
			name + "'",
		"function vote() { return true }": "Failed to find export 'vote' in module '" +
			name + "'",
		"export default function vote() {}": "Failed to find export 'vote' in module '" +
			name + "'",
		"export const vote = true": "Export 'vote' of module '" + name +
			"' is not a function",
		"throw 1; export const vote = () => true": "Export 'vote' of module '" + name +
			"' is not a function",
	} {
		if _, err := w.vote("alice", p.ID, ballot); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", ballot, err, want)
		}
	}
	_ = w.commit(func(tx *kv.Tx) error {
		info, _, err := tables.ProposalsInfo.Get(tx, p.ID)
		if err != nil || len(info.Ballots) != 0 {
			t.Errorf("stored: %+v, %v", info, err)
		}
		return nil
	})
	w.engine.Scripts = neverLoadingRunner{w.engine.Scripts}
	if p, err := w.vote("alice", p.ID, "/* endless */"); err != nil ||
		p.Info.State != tables.Open || len(p.Info.Ballots) != 1 {
		t.Errorf("%+v, %v", p, err)
	}
}

// TestConstitutionThatDoesNotLoad: none of its functions can be called. The error says why, without
// the compiler's output.
func TestConstitutionThatDoesNotLoad(t *testing.T) {
	w := newThreeMemberWorld(t, witness)
	w.engine.Scripts = neverLoadingRunner{w.engine.Scripts}
	for text, want := range map[string]string{
		"export function validate(": "Failed to compile public:ccf.gov.constitution[0]",
		"import 'x'":                "Failed to compile public:ccf.gov.constitution[0]",
		"":                          "Failed to find export 'validate' in module 'public:ccf.gov.constitution[0]'",
		"export let validate = 1":   "Export 'validate' of module 'public:ccf.gov.constitution[0]' is not a function",
		"/* endless */":             "Failed to execute public:ccf.gov.constitution[0]: Operation took too long to complete.",
		"export function validate() { return { valid: true } }": "Failed to find export 'resolve' in module 'public:ccf.gov.constitution[0]'",
	} {
		w.ruledBy(text)
		if _, err := w.proposeNext("alice", "{}"); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

// The limits of applications do not limit governance.
func TestTinyRuntimeOptions(t *testing.T) {
	w := newThreeMemberWorld(t, witness)
	for _, row := range []string{`{"max_heap_bytes":0,"max_stack_bytes":0,"max_execution_time_ms":0}`, `{"max_heap_bytes":1,"max_stack_bytes":1,"max_execution_time_ms":1}`, `{"max_execution_time_ms":18446744073709551615}`} {
		_ = w.commit(func(tx *kv.Tx) error {
			tx.Map("public:ccf.gov.js_runtime_options").Put(tables.Z8, []byte(row))
			return nil
		})
		p, err := w.proposeNext("alice", "{}")
		fixture.Check(t, err, row)
		slow := "export function vote() { const a = []; for (let i = 0; i < 3e4; i++) { a.push({ i }) } return (function f(n) { return n ? f(n - 1) : true })(500) }"
		p = fixture.Must(w.vote("alice", p.ID, slow))(t, row)
		if p, err = w.vote("bob", p.ID, slow); err != nil || p.Info.State != tables.Accepted {
			t.Errorf("%s: %+v, %v", row, p, err)
		}
	}
}

// Errors come with the place where they happened, or N/A for a value that is no Error.
func TestTraces(t *testing.T) {
	const source = `const at = (s, f) => { if (JSON.parse(s).at === f) { if (JSON.parse(s).text) { throw "text" } throw new RangeError("deep") } };
export function validate(input) { at(input, "validate"); return { valid: true } }
export function resolve(proposal, id, votes) { at(proposal, "resolve"); return "Accepted" }
export function apply(proposal, id) { at(proposal, "apply") }`
	w := newThreeMemberWorld(t, source)
	for proposal, want := range map[string][2]string{
		`{"at":"validate"}`: {
			"Failed to execute validation: RangeError: deep     at ",
			"at validate (public:ccf.gov.constitution[0]:2",
		},
		`{"at":"resolve"}`: {
			"Failed to resolve(): RangeError: deep\nTrace:     at ",
			"at resolve (public:ccf.gov.constitution[0]:3",
		},
		`{"at":"apply"}`: {
			"Failed to apply(): RangeError: deep\nTrace:     at ",
			"at apply (public:ccf.gov.constitution[0]:4",
		},
		`{"at":"validate","text":"x"}`: {"Failed to execute validation: text", ""},
		`{"at":"resolve","text":"x"}`:  {"Failed to resolve(): text\nTrace: N/A", ""},
		`{"at":"apply","text":"x"}`:    {"Failed to apply(): text\nTrace: N/A", ""},
	} {
		_, err := w.proposeNext("alice", proposal)
		if err == nil || !strings.HasPrefix(err.Error(), want[0]) ||
			!strings.Contains(err.Error(), want[1]) {
			t.Errorf("%s: %q, want %q … %q", proposal, err, want[0], want[1])
		}
	}
}

// A constitution under which nothing could be decided any more is found before it is in force,
// whichever of its functions is at fault.
func TestTrial(t *testing.T) {
	w := openThree(t, 1)
	files := constitution.Files()
	with := func(k int, text string) string {
		changed := append([]constitution.File{}, files...)
		changed[k].Text = text
		return constitution.Join(changed)
	}
	for name, c := range map[string]struct{ text, want string }{
		"the default":           {constitution.Default(), ""},
		"one action":            {constitution.Default() + `for (const name of actions.keys()) { if (name !== "set_constitution") { actions.delete(name) } }`, ""},
		"no action":             {constitution.Default() + `actions.clear()`, "set_member_data: no such action"},
		"nothing is valid":      {with(0, `export function validate() { return { valid: false, description: "never" } }`), "Proposal failed to validate: never"},
		"validate throws":       {with(0, `export function validate() { return nothing }`), "Failed to execute validation: ReferenceError"},
		"apply throws":          {with(1, `export function apply(proposal) { proposal.actions.forEach(() => {}) }`), "Failed to apply(): TypeError"},
		"nobody decides":        {with(2, `export function resolve() { return "Open" }`), "it is Open with the yes of every active member"},
		"a count that is off":   {with(2, `export function resolve(p, id, votes) { return votes.length > 3 ? "Accepted" : "Rejected" }`), "it is Rejected with the yes"},
		"a misspelt state":      {with(2, `export function resolve() { return "accepted" }`), `resolve() returned invalid status value: "accepted"`},
		"what it cannot read":   {with(1, `export function apply() { ccf.kv["public:ccf.gov.service.config"].set(new ArrayBuffer(8), ccf.strToBuf("{")) }`), "Failed to apply(): "},
		"a top level that ends": {`throw new Error("x"); ` + constitution.Default(), "Failed to"},
	} {
		tx := w.store.Begin()
		fixture.Check(t, tables.ConstitutionText.Put(tx, c.text))
		r := governance.DryRun{Engine: w.engine, Tx: tx, Flags: &w.flags,
			Wrap: unwrapped}
		refusal, err := r.TryHarmlessProposal(context.Background())
		if err != nil || !strings.Contains(refusal, c.want) || c.want == "" && refusal != "" {
			t.Errorf("%s: %q, %v; want %q", name, refusal, err, c.want)
		}
		tx.Release()
	}
	w.put(func(tx *kv.Tx) { tx.Map(tables.MembersInfo).Clear() })
	tx := w.store.Begin()
	defer tx.Release()
	r := governance.DryRun{Engine: w.engine, Tx: tx}
	fixture.Returns(r.TryHarmlessProposal(context.Background()))(t, "no member is active")
}

// slowRunner is a runner in which one export never ends.
type slowRunner struct {
	governance.Scripts
	export string
}

func (s slowRunner) Run(ctx context.Context, sc api.Script, args []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	if sc.Export == s.export {
		return api.Value{}, &api.ScriptError{
			Reason: "InternalError: interrupted", Trace: "    at x\n", TimedOut: true,
		}
	}
	return s.Scripts.Run(ctx, sc, args, h, l)
}

// A constitution that does not end decides nothing. A ballot that does not end counts neither way.
func TestScriptsThatTakeTooLong(t *testing.T) {
	const tooLong = "Operation took too long to complete."
	w := aliceAlone(t)
	scripts := w.engine.Scripts
	for export, want := range map[string]string{
		"validate": "Failed to execute validation: " + tooLong,
		"resolve":  "Failed to resolve(): " + tooLong + "\nTrace:     at x",
	} {
		w.clock++
		w.engine.Scripts = slowRunner{scripts, export}
		if _, err := w.propose("alice", w.clock, `{"actions":[]}`); err == nil ||
			!strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", export, err, want)
		}
	}
	w.engine.Scripts = scripts
	p := fixture.Must(w.proposeNext("alice", `{"actions":[]}`))(t)
	w.engine.Scripts = slowRunner{scripts, "vote"}
	w.voteAndExpect("alice", p.ID, tables.Open)
}

// disconnectingRunner is a runner whose caller disconnects in the middle of a ballot.
type disconnectingRunner struct {
	governance.Scripts
	leave context.CancelFunc
}

func (g disconnectingRunner) Run(ctx context.Context, sc api.Script, args []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	if sc.Export == "vote" {
		g.leave()
		return api.Value{}, &api.ScriptError{Reason: "InternalError: interrupted"}
	}
	return g.Scripts.Run(ctx, sc, args, h, l)
}

// A ballot that was stopped because its caller left has not failed, and the vote is not recorded.
func TestCanceledVoteIsNotRecorded(t *testing.T) {
	w := aliceAlone(t)
	p := fixture.Must(w.proposeNext("alice", `{"actions":[]}`))(t)
	ctx, leave := context.WithCancel(t.Context())
	w.ctx = ctx
	w.engine.Scripts = disconnectingRunner{w.engine.Scripts, leave}
	if p, err := w.vote("alice", p.ID, yes); !errors.Is(err, context.Canceled) {
		t.Errorf("%+v, %v", p, err)
	}
}
