//go:build integration

package recovery

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/storage/snapshots"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
)

// Goes through two disasters. Three nodes are killed while users write. The service is recovered
// from one node's files and two of three shares, and grows again. Afterwards everything that was
// ever committed can be read, with a receipt that leads to the newest identity.
func TestTwoDisasterRecoveries(t *testing.T) {
	s := newConsortium(t, 2, "", "", "")
	openService(s, 3)
	var identities []byte // an operator's file keeps all, the oldest first
	for round := range 2 {
		s.WriteValues(s.Leader(), 25)
		survivor := s.Live()[round] // the second time a node that started from a snapshot
		survivor.WaitWholeLedger()
		s.KillAll()

		files := survivor.Files()
		identities = append(identities, s.Cert...)
		files.Identity = identities
		n := s.Recover(files)
		if status, count := n.Status(); status != "Recovering" || count != round+1 {
			t.Errorf("the service is %s after %d recoveries", status, count)
		}
		s.Reopen(n, s.Members[round], s.Members[round+1])
		if log := n.Log(); strings.Contains(log, "no connection to another node") {
			t.Errorf("it calls the nodes of the service that is gone:\n%s", log)
		}
		s.Add(n, drill.NodeFiles{})
		s.Add(n, drill.NodeFiles{})
		s.WriteValues(s.Leader(), 10)
	}
	readEverywhere(s)
	s.VerifyWrites(s.Live()[2], s.Written(), findPython(t))
	auditLedgers(s, t, stopAll(s)...)
}

// Two nodes join before members decide, and read the private ledger themselves. The primary dies
// between the two shares. Another node accepts the second one and opens the service.
func TestNodesJoinWhileItIsRecovered(t *testing.T) {
	s := newConsortium(t, 2, "", "", "")
	first := killedService(s, 15)

	n := s.Recover(first.Files())
	for range 2 {
		s.Add(n, drill.NodeFiles{})
	}
	s.VoteToOpen(n)
	if sub := s.SubmitOwn(s.Members[2], n); sub.Submitted != 1 ||
		sub.Message != "1/2 recovery shares successfully submitted" {
		t.Errorf("%+v", sub)
	}
	n.Kill()
	leader := s.Leader()
	if sub := s.SubmitOwn(s.Members[0], leader); sub.Submitted != 2 ||
		!strings.HasSuffix(sub.Message, "End of recovery procedure initiated") {
		t.Errorf("%+v", sub)
	}
	s.WaitOpen()
	s.WriteValues(s.Leader(), 5)
	readEverywhere(s)
	s.VerifyWrites(s.Live()[1], s.Written(), findPython(t))
	auditLedgers(s, t, append([]*drill.Node{n}, stopAll(s)...)...)
}

// The full key has the effect of two shares. A wrong share before it is forgotten, and the response
// says so.
func TestAnOwnerAlone(t *testing.T) {
	s := newConsortium(t, 2, "", "", "Owner")
	first := killedService(s, 6)

	n := s.Recover(first.Files())
	s.VoteToOpen(n)
	s.SubmitOwn(s.Members[0], n)
	wrong := make([]byte, 44)
	wrong[0] = 2
	fixture.Fails(t, fixture.Err(s.Members[1].Submit(n, wrong)),
		"Failed to initiate private recovery.", "a wrong share")
	if sub := s.SubmitOwn(s.Members[1], n); sub.Submitted != 1 {
		t.Errorf("after a wrong one, the shares begin anew: %+v", sub)
	}
	if sub := s.SubmitOwn(s.Members[2], n); !sub.Full ||
		!strings.HasPrefix(sub.Message, "Full recovery key successfully submitted") {
		t.Errorf("%+v", sub)
	}
	s.WaitOpen()
	s.CheckLatestValues(n)
	verifyReceiptsAndAudit(s, t, n)
}

// The next attempt begins with the files that the first one left, and succeeds. Its joining nodes
// had files of the first attempt too.
func TestARecoveryThatIsGivenUp(t *testing.T) {
	s := newConsortium(t, 1, "", "")
	first := killedService(s, 8)

	aborted := s.Recover(first.Files())
	s.VoteToOpen(aborted)
	s.Abort()

	n := s.Recover(aborted.Files())
	if _, count := n.Status(); count != 1 {
		t.Errorf("%d recoveries, and none but this one opened", count)
	}
	s.Reopen(n, s.Members[1])
	s.CheckLatestValues(n)
	s.WriteValues(n, 4)
	s.VerifyWrites(n, s.Written(), findPython(t))
	n.Stop()
	s.Verify(n.Files().Ledger)
}

// The recovered service has the whole state. It also has the past, if the entries are in folders
// that it only reads.
func TestFromASnapshot(t *testing.T) {
	s := newConsortium(t, 1, "")
	s.Adjust = frequentSnapshots
	first := killedService(s, 40)
	removeNewerSnapshots(t, s, first)

	n := s.Recover(first.Files())
	fixture.Contains(t, n.Log(), "starting from a snapshot")
	fixture.Contains(t, n.Log(), `is skipped" file=snapshots/`+s.Forged().String())
	s.Reopen(n, s.Members[0])
	s.CheckLatestValues(n)
	s.WriteValues(n, 4)
	verifyReceiptsAndAudit(s, t, n)
}

// Only a node that joins during a recovery can verify the snapshots of the service before it.
func TestNoSnapshotIsFetchedInVainAfterARecovery(t *testing.T) {
	s := newConsortium(t, 1, "")
	first := openService(s, 1)
	first.WaitLog("snapshot written")
	s.KillAll()
	n := s.Recover(first.Files())
	during := s.Add(n, drill.NodeFiles{})
	fixture.Contains(t, during.Log(), "starting from a snapshot")
	s.Reopen(n, s.Members[0])

	n.WaitLog("snapshot written")
	newest, _, err := (&snapshots.Files{Dir: n.Files().Snapshots}).Newest(0)
	fixture.Check(t, err)
	fixture.Check(t, os.Remove(filepath.Join(n.Files().Snapshots, newest.String())))
	after := s.Add(n, drill.NodeFiles{})
	fixture.Equal(t, strings.Count(after.Log(), "a snapshot was fetched"), 0, after.Log())
}

// TestForeignLedgerIsRefused: it is refused with a reason, and stays unchanged.
func TestForeignLedgerIsRefused(t *testing.T) {
	s := newConsortium(t, 1, "")
	first := killedService(s, 3)
	other := newConsortium(t, 1, "")
	other.Found()
	other.KillAll()

	files := first.Files()
	files.Identity = other.Cert
	n := s.TryRecover(files)
	fixture.Contains(t, n.WaitFailure(), "another service")
	expectLedgerUnchanged(s, files.Ledger, n)
}

// expectLedgerUnchanged checks that the ledger given to a node is unchanged.
func expectLedgerUnchanged(s *drill.Service, from string, n *drill.Node) {
	s.Helper()
	before, after := s.Fingerprint(from), s.Fingerprint(n.Files().Ledger)
	for path, print := range before {
		fixture.Equal(s, after[filepath.Join(n.Dir, "ledger", filepath.Base(path))], print,
			path, "has changed")
	}
	fixture.Equal(s, len(after), len(before), "files became")
}

// TestVerifiableShares: members choose them, check the ones they got, and recover the service with
// them. A wrong one is refused and spoils nothing.
func TestVerifiableShares(t *testing.T) {
	s := newConsortium(t, 2, "", "", "")
	first := openService(s, 1)
	s.Pass(first, drill.Action{
		Name: "set_service_configuration", Args: map[string]any{"verifiable_shares": true},
	})
	for _, m := range s.Members {
		if code, out := s.CheckShare(m, first); code != 0 || !strings.Contains(out, "it is right") {
			t.Errorf("the share of %s: %d\n%s", m.Name, code, out)
		}
	}
	s.WriteValues(first, 6)
	s.KillAll()

	n := s.Recover(first.Files())
	s.VoteToOpen(n)
	s.SubmitOwn(s.Members[0], n)
	fixture.Fails(t, fixture.Err(s.Members[1].Submit(n, make([]byte, 36))), "is wrong",
		"a wrong share")
	if sub := s.SubmitOwn(s.Members[2], n); sub.Submitted != 2 {
		t.Errorf("the wrong share spoiled others: %+v", sub)
	}
	s.WaitOpen()
	s.CheckLatestValues(n)
	if code, out := s.CheckShare(s.Members[1], n); code != 0 {
		t.Errorf("after the recovery: %d\n%s", code, out)
	}
	n.Stop()
	auditLedgers(s, t, n)
}

// The drill's checks pass without a disaster. So a failure in the other tests is one of the
// recovery.
func TestTheHarnessWithoutADisaster(t *testing.T) {
	s := newConsortium(t, 2, "", "", "")
	n := openService(s, 2)
	s.WriteValues(n, 20)
	late := s.Add(n, drill.NodeFiles{})
	readEverywhere(s)
	s.VerifyWrites(late, s.Written(), findPython(t))
	for _, m := range s.Members {
		if share, err := m.Share(n); err != nil || len(share) != 44 {
			t.Errorf("%s: %d bytes, %v", m.Name, len(share), err)
		}
		if _, err := m.Submit(n, make([]byte, 44)); err == nil {
			t.Error("an open service takes a share")
		}
	}
	auditLedgers(s, t, stopAll(s)...)
}

// Members of a service that changed its secret submit their shares with the script of the public
// package ccf. Its validators accept the ledger, the snapshots and the chain of secrets across
// rekeys and the recovery.
func TestWithThePublicTools(t *testing.T) {
	p := findPython(t)
	for _, tool := range []string{"jq", "curl", "openssl"} {
		if _, err := exec.LookPath(tool); err != nil || p == "" {
			fixture.Missing(t, "the package ccf, which tests/run/ccf-python installs, or", tool)
		}
	}
	s := newConsortium(t, 2, "", "")
	first := openService(s, 1)
	s.WriteValues(first, 6)
	s.Pass(first, rekey)
	s.WriteValues(first, 6)
	s.KillAll()

	n := s.Recover(first.Files())
	s.VoteToOpen(n)
	fixture.Contains(t, s.SubmitByScript(p, s.Members[1], n),
		"1/2 recovery shares successfully submitted")
	fixture.Contains(t, s.SubmitByScript(p, s.Members[0], n), "End of recovery procedure initiated")
	s.WaitOpen()
	s.WriteValues(n, 4)
	s.Pass(n, rekey)
	s.WriteValues(n, 4)
	s.CheckLatestValues(n)
	s.VerifyWrites(n, s.Written(), p)
	n.Stop()
	auditLedgers(s, t, n)
}
