package alert_test

import (
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/tools/follow/alert"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

func TestWhatAMemberVotedForRaisesNoAlert(t *testing.T) {
	store, w := memory.Store(t), newWatch(t)
	var evidence []alert.Evidence
	decide := func(yes bool, text string, apply func(tx *kv.Tx) error, want string) {
		t.Helper()
		memory.Write(store, func(tx *kv.Tx) {
			id := w.now.Run.String()
			tables.Proposals.Put(tx, id, []byte(text))
			fixture.Check(t, tables.ProposalsInfo.Put(tx, id, tables.ProposalInfo{
				State: tables.Accepted, FinalVotes: map[string]bool{"me": yes, "you": true},
			}))
			fixture.Check(t, apply(tx))
		})
		tx := store.Begin()
		defer tx.Release()
		w.Observation = *alert.Observe(tx, "me", evidence)
		w.AddConsent(tx, "me", "mine", evidence)
		w.Verified, w.Committed, w.HasPrimary = 10, 10, true
		w.after(time.Second, want)
	}
	list := func(code string) func(*kv.Tx) error {
		return func(tx *kv.Tx) error { return tables.CodeIDs.Put(tx, code, tables.AllowedToJoin) }
	}
	run := func(id, code, operator string) func(*kv.Tx) error {
		evidence = append(evidence,
			alert.Evidence{Node: id, Measurement: code, Format: tables.QuoteSGX})
		return func(tx *kv.Tx) error {
			return tables.Nodes.Put(tx, id,
				tables.NodeInfo{Status: tables.NodeTrusted, Operator: operator})
		}
	}
	decide(true, "", list("voted"), "")
	decide(false, "", list("outvoted"), "")
	decide(false, "", run("a", "voted", "yours"), "")
	decide(true, `{"actions":[{"name":"set_node_data","args":{"node_id":"b"}}]}`, run("b", "outvoted", "yours"), "+code_changed")
	decide(false, "", run("c", "outvoted", "mine"), "-code_changed")
	decide(true, `{"actions":[{"name":"transition_node_to_trusted","args":{"node_id":"d"}}]}`, run("d", "third", "yours"), "")

	floor := func(v uint64) func(*kv.Tx) error {
		return func(tx *kv.Tx) error { return tables.SNPTCB.Put(tx, "cpu", tables.TCBVersion{Microcode: &v}) }
	}
	decide(false, "", floor(9), "")
	decide(true, "", floor(8), "")
	decide(false, "", floor(7), "+evidence_weaker")
	decide(true, "", func(tx *kv.Tx) error { return tables.IntelTCB.Put(tx, "OutOfDate", tables.AcceptedTCB{}) }, "")
}
