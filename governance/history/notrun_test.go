package history_test

import (
	"regexp"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/history"
	"concordat/governance/history/replay"
	"concordat/governance/tables"
	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/tests/fixture"
)

var plainBallot = regexp.MustCompile(`^export function vote ?\([\w, ]*\) \{ return \w+;? \}$`)

// readRestricted replays as a program does whose engine is not confined.
func (w *world) readRestricted() (last *history.Event, s history.Summary) {
	defer runtime.Restrict(func(source string) bool {
		return constitution.IsDefault(source) || plainBallot.MatchString(source) ||
			source == replay.FailedBallot
	})()
	scripts := replay.New()
	defer scripts.Close()
	r := history.New(scripts)
	for _, raw := range w.entries {
		e := fixture.Must(ledger.ParseEntry(raw))(w.t)
		if ev := fixture.Must(r.Entry(w.t.Context(), e))(w.t); ev != nil {
			last = ev
		}
	}
	return last, r.Summary()
}

func TestARestrictedReplayChecksAllButTheScriptsOfOthers(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	pass := func(text string, ballots ...string) {
		id := w.propose("alice", text)
		for i, ballot := range ballots {
			w.vote([]string{"alice", "bob", "carol"}[i], id, ballot)
		}
	}
	check := func(isReplayed bool, unproven, notRun, discrepancies int) {
		t.Helper()
		last, s := w.readRestricted()
		fixture.Equal(t, last.Replayed, isReplayed, last)
		fixture.Equal(t, [3]int{s.Unproven, s.NotRun, min(s.Discrepancies, 1)},
			[3]int{unproven, notRun, discrepancies}, last)
	}
	pass(`{"actions":[{"name":"set_js_app","args":{"bundle":{"metadata":{"endpoints":{}},`+
		`"modules":[{"name":"m.js","module":"export const a = 1;"}]}}}]}`, yes, yes)
	check(true, 0, 0, 0)
	pass(w.addUser("dave"), throw, yes, yes)
	check(true, 0, 0, 0)
	const script = "export function vote (proposal) { return proposal.length > 0 }"
	pass(w.addUser("erin"), script, yes)
	check(true, 1, 0, 0)

	// A script among the ballots hides no forged write.
	id := w.propose("alice", w.addUser("frank"))
	w.vote("alice", id, script)
	w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
		return set(ws, tables.ModulesTable, "/forged.js", []byte("1"))
	}
	w.vote("bob", id, yes)
	check(true, 2, 0, 1)

	w = newWorld(t)
	w.foundService()
	own := fixture.Encode(t, constitution.Default()+"\nglobalThis.own = 1;")
	pass(`{"actions":[{"name":"set_constitution","args":{"constitution":`+string(own)+`}}]}`, yes, yes)
	check(true, 0, 0, 0)
	pass(w.addUser("dave"), yes, yes)
	check(false, 1, 1, 0)
	last, _ := w.readRestricted()
	fixture.Contains(t, strings.Join(last.Remarks, "\n"), "not confined")
}
