package history_test

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"concordat/governance/history"
	"concordat/governance/history/replay"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// ledgers returns all recorded ledger directories.
func ledgers(t *testing.T) []string {
	t.Helper()
	return append(fixture.Glob(t, "ccf-ledgers/*/ledger"),
		fixture.Glob(t, "ccf-services/*/ledger")...)
}

// read returns the events of a ledger directory.
func read(t *testing.T, dir string, replay history.Replayer) ([]*history.Event, history.Summary) {
	t.Helper()
	d, err := chunk.OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	r := history.New(replay)
	var events []*history.Event
	err = d.Walk(1, func(it chunk.Item) error {
		e, err := ledger.ParseEntry(it.Raw)
		if err != nil {
			return err
		}
		ev, err := r.Entry(context.Background(), e)
		if ev != nil {
			events = append(events, ev)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return events, r.Summary()
}

// recorded is the content of the recorded ledgers, by service. It was found with other tools
// (vectors.json, facts.json) or counted in their tables.
var recorded = map[string]history.Summary{
	"acme_containing_service": {Entries: 22, Last: "2.22", Events: 12, Proposals: 1, Requests: 6, Replayed: 3, States: map[string]int{"Accepted": 1}},
	"cose_flipflop_service":   {Entries: 46, Last: "2.46", Events: 9, Proposals: 3, Requests: 7, Replayed: 6, States: map[string]int{"Accepted": 3}},
	"double_sealed_service":   {Entries: 509, Last: "5.509", Events: 25, Proposals: 3, Requests: 12, Replayed: 9, States: map[string]int{"Accepted": 3}},
	"expired_service":         {Entries: 74, Last: "4.74", Events: 38, Proposals: 5, Requests: 15, Older: 6, Replayed: 14, States: map[string]int{"Accepted": 5}},
	"aborted_recovery":        {Entries: 52, Last: "6.52", Events: 23, Proposals: 4, Requests: 14, Replayed: 12, States: map[string]int{"Accepted": 4}},
	"owner_p256":              {Entries: 35, Last: "4.35", Events: 14, Proposals: 4, Requests: 9, Replayed: 8, States: map[string]int{"Accepted": 4}},
	"recover_twice_log":       {Entries: 89, Last: "6.89", Events: 38, Proposals: 8, Requests: 27, Replayed: 24, States: map[string]int{"Accepted": 8}},
	"rollback_trio":           {Entries: 28, Last: "3.28", Events: 9, Proposals: 2, Requests: 5, Replayed: 4, States: map[string]int{"Accepted": 2}},
	"solo_js":                 {Entries: 172, Last: "2.172", Events: 96, Proposals: 23, Requests: 89, Replayed: 82, States: map[string]int{"Accepted": 21, "Dropped": 1, "Withdrawn": 1}},
	"trio_log":                {Entries: 124, Last: "4.124", Events: 60, Proposals: 15, Requests: 48, Replayed: 45, States: map[string]int{"Accepted": 15}},
}

// TestRecordedLedgers reads each ledger that a CCF wrote to its end. Every COSE signature verifies,
// and every proposal's id can be computed again. Every script runs again, and every accepted
// proposal writes the same rows again.
func TestRecordedLedgers(t *testing.T) {
	for _, dir := range ledgers(t) {
		service := filepath.Base(filepath.Dir(dir))
		t.Run(service, func(t *testing.T) {
			replayer := replay.New()
			defer replayer.Close()
			events, got := read(t, dir, replayer)
			for _, ev := range events {
				for _, s := range ev.Discrepancies {
					t.Errorf("%v: %s", ev, s)
				}
				if modern := service != "expired_service"; modern &&
					(len(ev.Remarks) > 0 || ev.Signature != history.Verified &&
						isSignedKind(ev.Kind)) {
					t.Errorf("%v: signature %q, remarks %q", ev, ev.Signature, ev.Remarks)
				}
			}
			if want := recorded[service]; !reflect.DeepEqual(got, want) {
				t.Errorf("got  %+v\nwant %+v", got, want)
			}
			checkFacts(t, filepath.Dir(dir), events)
		})
	}
}

func isSignedKind(k history.Kind) bool {
	return k == history.Proposal || k == history.Ballot ||
		k == history.Withdrawal || k == history.Ack
}

// checkFacts compares the events with notes from the time when the ledger was made: in which
// transaction each proposal was made, and in which it was decided.
func checkFacts(t *testing.T, dir string, events []*history.Event) {
	t.Helper()
	var facts struct {
		Events []struct {
			What     string `json:"what"`
			TxID     string `json:"txid"`
			Proposal string `json:"proposal_id"`
			Made     string `json:"proposal_txid"`
		} `json:"events"`
	}
	b, err := os.ReadFile(filepath.Join(dir, "facts.json"))
	if os.IsNotExist(err) {
		return
	}
	fixture.Decode(t, b, &facts)
	byID := map[string]*history.Event{}
	for _, ev := range events {
		byID[ev.ID] = ev
	}
	checked := 0
	for _, f := range facts.Events {
		if f.Proposal == "" || strings.Contains(f.What, "aborted") {
			continue // no proposal, or its entry did not survive
		}
		checked++
		ev, state := byID[f.TxID], "Accepted"
		switch {
		case strings.HasPrefix(f.What, "withdrawn"):
			state = "Withdrawn"
		case strings.HasPrefix(f.What, "left-open"):
			state = "Open" // the transaction named here made it
		}
		if ev == nil || ev.Proposal != f.Proposal || ev.State != state {
			t.Errorf("%s: want proposal %s %s in %s, got %+v", f.What,
				f.Proposal, state, f.TxID, ev)
		}
		if made := byID[f.Made]; f.Made != "" &&
			(made == nil || made.Kind != history.Proposal || made.Proposal != f.Proposal) {
			t.Errorf("%s: want proposal %s made in %s, got %+v", f.What, f.Proposal, f.Made, made)
		}
	}
	if checked == 0 {
		t.Error("the facts name no proposal")
	}
}

// TestEffectDescriptions: the effects of a long life of a service, in words.
func TestEffectDescriptions(t *testing.T) {
	events, _ := read(t, fixture.Dir(t, "ccf-services", "solo_js", "ledger"), nil)
	trio, _ := read(t, fixture.Dir(t, "ccf-services", "trio_log", "ledger"), nil)
	twice, _ := read(t, fixture.Dir(t, "ccf-services", "recover_twice_log", "ledger"), nil)
	for _, want := range []struct {
		events []*history.Event
		id     string
		text   string
	}{
		{events, "2.1", "the service is Opening"},
		{events, "2.11", "the service is Open"},
		{events, "2.11", "24 endpoints set"},
		{events, "2.11", "recovery shares dealt to 3 members"},
		{events, "2.29", "a new ledger secret is in force from the next entry on"},
		{events, "2.80", "member member3 (e65452e9) added"},
		{events, "2.82", "member member3 (e65452e9) is Active"},
		{events, "2.101", "configuration: recovery_threshold is 3"},
		{events, "2.112", "member member2 (e0a8ccd0) removed"},
		{events, "2.121", "the service's certificate is renewed"},
		{events, "2.141", "user user1 (7293e573) removed"},
		{events, "2.159", "constitution changed"},
		{trio, "2.62", "node e69f149e is Retired"},
		{trio, "3.92", "node 60274186 is removed"},
		{twice, "4.44", "the service is recovered from its ledger"},
		{twice, "4.48", "the service is WaitingForRecoveryShares"},
		{twice, "4.50", "submitted a recovery share"},
	} {
		i := slices.IndexFunc(want.events, func(ev *history.Event) bool { return ev.ID == want.id })
		if i < 0 || !slices.ContainsFunc(want.events[i].Effects, func(s string) bool {
			return strings.Contains(s, want.text)
		}) {
			t.Errorf("%s: want %q", want.id, want.text)
			if i >= 0 {
				t.Log(want.events[i].Effects)
			}
		}
	}
}
