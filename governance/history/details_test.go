package history_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/tests/fixture"
)

// acceptActions returns the events of a proposal with these actions, and of the vote that accepts
// it.
func (w *world) acceptActions(actions ...string) (proposed, accepted *history.Event) {
	w.t.Helper()
	w.decide(`{"actions":[` + strings.Join(actions, ",") + `]}`)
	for _, ev := range fixture.Must(w.history(nil))(w.t) {
		if ev.Kind == history.Proposal {
			proposed = ev
		}
		if ev.State == string(tables.Accepted) {
			accepted = ev
		}
	}
	if accepted == nil || accepted.Proposal != proposed.Proposal {
		w.t.Fatalf("%s was not accepted", proposed.Actions)
	}
	return proposed, accepted
}

// fullText returns the lines of an event with all its details.
func fullText(ev *history.Event) string {
	lines := slices.Concat(ev.Actions, ev.Effects)
	diffs, _ := history.Diffs(ev.Details, math.MaxInt, math.MaxInt)
	for _, d := range diffs {
		lines = append(append(lines, d.Title), d.Lines...)
	}
	return strings.Join(lines, "\n")
}

// TestNothingThatAVoteChangesIsHidden: what the lines of an event lack is among its details, and
// the event says that it is incomplete.
func TestNothingThatAVoteChangesIsHidden(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	const needle = "NEEDLE"
	filler, cert := strings.Repeat("x", 500), w.quote(string(w.addPerson("dave").cert))
	app := func(path, policy, code string) string {
		return fmt.Sprintf(`{"name":"set_js_app","args":{"bundle":{"metadata":{"endpoints":{%q:
			{"get":{"js_module":"a.js","js_function":"f","mode":"readonly","authn_policies":[%q],
			"forwarding_required":"never","openapi":{}}}}},"modules":[{"name":"a.js","module":%s}]}}}`,
			path, policy, w.quote("export function f() {}\n"+code))
	}
	for _, c := range []struct{ name, action, want string }{
		{"data after a long field", `{"name":"set_user","args":{"cert":` + cert +
			`,"user_data":{"a":"` + filler + `","role":"` + needle + `"}}}`, needle},
		{"code after many lines",
			app("/a", "user_cert", strings.Repeat("var a;\n", 300)+needle+";"), needle},
		{"an endpoint's policy", app("/a", "no_auth", ""), "no_auth"},
		{"the end of a long path", app("/"+filler+needle, "no_auth", ""), needle},
		{"a rule after blanks", `{"name":"set_constitution","args":{"constitution":` +
			w.quote(constitution.Default()+"/**/"+strings.Repeat(" ", 300)+"var "+needle) + `}}`,
			"⟨300 spaces⟩var " + needle},
	} {
		proposed, accepted := w.acceptActions(c.action)
		for _, ev := range []*history.Event{proposed, accepted} {
			if ev.Incomplete == "" || !strings.Contains(fullText(ev), c.want) {
				t.Errorf("%s: the %s lacks %q, or seems complete: %q", c.name, ev.Kind, c.want,
					ev.Incomplete)
			}
		}
	}
	proposed, accepted := w.acceptActions(`{"name":"set_user","args":{"cert":` + cert + `}}`)
	fixture.Equal(t, proposed.Incomplete+accepted.Incomplete, "", "a short proposal")
}

// TestRowsThatAConstitutionWrites: a constitution may change any field, and tables of its own.
func TestRowsThatAConstitutionWrites(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	id := w.propose("alice", `{"actions":[]}`)
	w.vote("alice", id, yes)
	w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
		ws = set(set(ws, "public:roles", "bob", []byte("admin")), "public:roles", "alice", nil)
		ws = set(ws, tables.ServiceConfigTable, ledger.SingleKey, []byte(`{}`))
		return set(ws, tables.MembersInfo, w.people["bob"].id, []byte(`{"status":"Active","veto":1}`))
	}
	w.vote("bob", id, yes)
	events := fixture.Must(w.history(nil))(t)
	fixture.Contains(t, fullText(events[len(events)-1]), "public:roles: row bob set: admin",
		"row alice removed", "configuration: recovery_threshold is removed", "): veto is 1")
}

func TestDiffsAreWholeOrCounted(t *testing.T) {
	details := []history.Detail{
		{Title: "long", New: "1\n2\n3\n4\n"}, {Title: "wide", New: strings.Repeat("x", 99) + "\n"},
		{Title: "short", Old: "a\n", New: "b\n"},
	}
	diffs, omitted := history.Diffs(details, 3, 50)
	fixture.DeepEqual(t, diffs, []history.Diff{{Title: "short", Lines: []string{"-a", "+b"}}})
	fixture.Equal(t, omitted, history.Omission{Titles: "long, wide", Lines: 5})
}

func TestSentencesNameTheirSubjects(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	alice := w.people["alice"]
	twin := w.addPerson("alice")
	w.people["alice"] = alice
	key := w.quote(string(fixture.Must(encryptionKey().PublicPEM())(t)))
	snapshots := slices.Repeat([]string{`{"name":"trigger_snapshot"}`}, 80)
	_, ev := w.acceptActions(append(snapshots,
		`{"name":"set_member","args":{"cert":`+w.quote(string(twin.cert))+
			`,"recovery_role":"Owner","encryption_pub_key":`+key+`}}`,
		`{"name":"remove_member","args":{"member_id":"`+w.people["carol"].id+`"}}`)...)
	fixture.Contains(t, strings.Join(ev.Sentences, "\n"),
		"(80 × trigger_snapshot, set_member, remove_member) was accepted", "carol was removed by",
		"alice ("+twin.id[:8]+") was made a recovery owner")
}

func TestNodesAndRecoveriesAreDescribed(t *testing.T) {
	told := func(service string) string {
		events, _ := read(t, fixture.Dir(t, "ccf-services", service, "ledger"), nil)
		var all []string
		for _, ev := range events {
			all = append(all, ev.Sentences...)
		}
		return strings.Join(all, "\n")
	}
	fixture.Contains(t, told("trio_log"),
		"node e69f149e at 127.0.0.1:19999 (virtual, code ", "…) was trusted by 2 of 3 votes")
	fixture.Contains(t, told("recover_twice_log"), "the recovery keeps the transactions up to seqno 43;")
}
