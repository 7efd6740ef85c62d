//go:build integration

package storms

import (
	"net/http"
	"sync"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// slowBallot is a ballot that is quick when it runs alone, so that it can be cast on a busy
// service. Later it takes seconds, and reads a row that each signature changes.
const slowBallot = `export function vote(proposal, proposerId) {
  let others = false;
  ccf.kv["public:ccf.gov.proposals_info"].forEach((row) => {
    const { ballots } = ccf.bufToJsonCompatible(row);
    others ||= Object.keys(ballots).length > 1 && Object.values(ballots).some((text) => text.includes("late"));
  });
  if (others) {
    ccf.kv["public:ccf.internal.signatures"].forEach(() => {});
    for (const start = Date.now(); Date.now() - start < 2500; );
  }
  return false;
}`

// TestOnlyMembersDecideAndNobodyWaits: on a busy service one member casts a ballot that tries to
// keep others from voting, and is removed while its own proposal is open.
func TestOnlyMembersDecideAndNobodyWaits(t *testing.T) {
	w := startService(t, service.Options{Nodes: 3, Members: 4})
	done := w.startWriters()
	defer done()
	nodes := w.connectAll()
	propose := func(by int, text []byte) string {
		t.Helper()
		p := fixture.Must(nodes[by%3].Propose(w.Context(), w.members[by], text))(t, "member", by,
			"proposes")
		return p.ID
	}
	vote := func(by int, id, ballot, want string) *client.Proposal {
		t.Helper()
		p := fixture.Must(nodes[(by+1)%3].Vote(w.Context(), w.members[by], id, ballot))(t, "member",
			by, "votes")
		if p.State != want {
			t.Errorf("after member%d the proposal is %s with %+v, want %s", by, p.State,
				p.FinalVotes, want)
		}
		return p
	}
	mallory := w.members[3].ID
	held := propose(0, proposalJSON("trigger_ledger_chunk", nil))
	vote(3, held, slowBallot, "Open")
	hers := propose(3, proposalJSON("trigger_snapshot", nil))
	vote(3, hers, yes, "Open")
	vote(0, hers, yes, "Open")
	vote(1, held, yes, "Open")

	removal := propose(1, proposalJSON("remove_member", map[string]any{"member_id": mallory}))
	vote(1, removal, yes, "Open")
	vote(2, removal, yes, "Open")
	vote(0, removal, yes, "Accepted")

	vote(1, hers, ballots['n'], "Open")
	p := vote(2, hers, yes, "Accepted")
	if _, counted := p.FinalVotes[mallory]; counted || len(p.FinalVotes) != 3 ||
		p.VoteFailure[mallory] == nil {
		t.Errorf("votes of %v, failures of %v", p.FinalVotes, p.VoteFailure)
	}
	vote(2, held, yes, "Accepted")
	done()
	w.commitFence()
	w.Stop()
	w.replayGovernance()
}

// startWriters makes users write all the time, until done is called.
func (w *testService) startWriters() (done func()) {
	stop := make(chan struct{})
	var writers sync.WaitGroup
	for _, c := range w.connectAll() {
		writers.Go(func() {
			defer c.Close()
			for {
				select {
				case <-stop:
					return
				default:
				}
				a, err := c.Do(w.Context(), http.MethodPost,
					"/app/log/public", http.Header{"Content-Type": {"application/json"}},
					[]byte(`{"id":1,"msg":"busy"}`))
				if err == nil {
					err = a.Err()
				}
				if err != nil {
					w.Errorf("writing: %v", err)
					return
				}
			}
		})
	}
	return sync.OnceFunc(func() {
		close(stop)
		writers.Wait()
	})
}

// replayGovernance runs all decisions again, from the files of a node.
func (w *testService) replayGovernance() {
	w.Helper()
	if code, out := service.Run(w, "ledger", "show", testcluster.LedgerDir(w.All()[0]),
		"--governance", "--replay"); code != 0 {
		w.Errorf("exit code %d\n%s", code, out[max(0, len(out)-5000):])
	}
}
