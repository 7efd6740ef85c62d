//go:build integration

package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/node/cluster/boot"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
)

// Every ledger is lost, and one snapshot is left. Until the members' shares have proven it, the
// service only asks for them. Then it has the whole state of the snapshot, and grows again. A node
// that joins gets all of the new ledger, so that the first one may leave.
func TestFromASnapshotAlone(t *testing.T) {
	t.Setenv(withIndexEnv, "yes")
	s := newConsortium(t, 2, "", "", "")
	s.Adjust = frequentSnapshots
	first := openService(s, 1)
	s.WriteValues(first, 5)
	s.Pass(first, rekey)
	s.WriteValues(first, 40)
	service.Wait(t, "a snapshot after the rekey", func() bool { // it is written in the background
		_, seqno := findNewestSnapshot(t, first)
		return seqno >= s.Written()[5].ID.Seqno
	})
	first.Kill()
	left := extractNewestSnapshot(t, first)
	name, _ := snapshot.ParseName(filepath.Base(left))
	s.ForgetWritesAfter(name.Seqno)
	forgotten := s.Written()[0].ID

	n := s.Recover(drill.NodeFiles{
		Snapshots: filepath.Dir(left), Identity: append(pki.Host(t, "other", nil).PEM, s.Cert...),
	})
	fixture.Contains(t, n.Log(), "everything after it is lost")
	fixture.Fails(t, s.TryPass(n, drill.Action{
		Name: "set_recovery_threshold", Args: map[string]any{"recovery_threshold": 1},
	}), "snapshot alone", "another proposal")
	checkEarlyJoin(s, n)
	s.Reopen(n, s.Members[0], s.Members[2])
	s.CheckLatestValues(n)
	before := len(s.Written())
	s.WriteValues(n, 10)
	n.WaitError("/node/receipt?transaction_id="+forgotten.String(),
		"the service was recovered from a snapshot")
	late := s.Add(n, drill.NodeFiles{})
	for _, n := range s.Live() {
		s.CheckLatestValues(n)
		s.WaitNoRecoveryFiles(n)
		expectIndexedWrites(t, n, s.Written()[before:])
	}
	s.VerifyWrites(n, s.Written()[before:], findPython(t))
	late.WaitLedgerFrom(name.Seqno + 1)
	s.Pass(n, removeNodeAction(n))
	late.WaitRemovable(n)
	n.Stop()
	late.Stop()
	s.Verify("--partial", late.Files().Ledger)
	s.Backup(late.Files().Ledger, late.Files().Snapshots)

	// The next disaster may come before there is another snapshot.
	again := s.Recover(drill.NodeFiles{
		Ledger: late.Files().Ledger, Snapshots: filepath.Dir(left),
	})
	checkEarlyJoin(s, again)
	s.Reopen(again, s.Members[1], s.Members[2])
	s.CheckLatestValues(again)
	expectIndexedWrites(t, again, s.Written()[before:])
}

// checkEarlyJoin starts a node that asks to join before there is anything from which it could
// start.
func checkEarlyJoin(s *drill.Service, via *drill.Node) {
	s.Helper()
	url := fixture.Must(via.URL())(s)
	early := s.Start(map[string]any{
		"type": "Join", "service_certificate_file": s.CertFile(),
		"join": map[string]any{
			"target_rpc_address": strings.TrimPrefix(url, "https://"), "retry_timeout": "200ms",
		},
	}, drill.NodeFiles{})
	early.WaitLog("should be part of network to accept new nodes")
	early.Kill()
}

// The ledger is only read, and the folder for the new files does not exist yet. If there is no
// ledger to read, the name of its folder may be mistyped.
func TestIntoANewFolder(t *testing.T) {
	s := newConsortium(t, 1, "")
	s.Adjust = frequentSnapshots
	first := killedService(s, 40)
	old := first.Files().Ledger
	whole := fixture.Must(chunk.DirOptions{CommittedOnly: true}.Open(old))(t)
	mistyped := s.TryRecover(drill.NodeFiles{
		Snapshots: first.Files().Snapshots, ReadOnly: []string{t.TempDir()},
	})
	fixture.Contains(t, mistyped.WaitFailure(), "name the folder of the ledger")
	s.ForgetWritesAfter(whole.Last())
	n := s.Recover(drill.NodeFiles{ReadOnly: []string{old}})
	s.Reopen(n, s.Members[0])
	s.CheckLatestValues(n)
}

// extractNewestSnapshot moves the newest snapshot of a dead node to a folder of its own.
func extractNewestSnapshot(t *testing.T, n *drill.Node) (path string) {
	t.Helper()
	path, _ = findNewestSnapshot(t, n)
	to := filepath.Join(t.TempDir(), filepath.Base(path))
	fixture.Check(t, os.Rename(path, to))
	return to
}

func findNewestSnapshot(t *testing.T, n *drill.Node) (path string, seqno ledger.Seqno) {
	pattern := filepath.Join(n.Dir, "snapshots", "*.committed")
	for _, at := range fixture.Must(filepath.Glob(pattern))(t) {
		if name, _ := snapshot.ParseName(filepath.Base(at)); name.Seqno > seqno {
			path, seqno = at, name.Seqno
		}
	}
	return path, seqno
}

// The forged snapshot has a receipt of the service, and shares of its own secret for the true
// members. These open it, but no node ever made it.
func TestAForgedSnapshotAlone(t *testing.T) {
	for name, deals := range map[string]bool{
		"with the true shares": false, "with shares of its own secret": true,
	} {
		t.Run(name, func(t *testing.T) {
			s := newConsortium(t, 2, "", "", "")
			s.Adjust, s.ForgesShares = frequentSnapshots, deals
			s.WriteValues(openService(s, 1), 25)
			s.KillAll()

			n := s.TryRecover(drill.NodeFiles{}) // the forged one is there
			s.ReadIdentity(n)
			n.WaitState("PartOfPublicNetwork")
			s.VoteToOpen(n)
			s.SubmitOwn(s.Members[0], n)
			share := fixture.Must(s.Members[1].Share(n))(t)
			if sub, err := s.Members[1].Submit(n, share); err == nil {
				t.Errorf("the last share is accepted: %+v", sub)
			}
			if said := n.WaitFailure(); !strings.Contains(said, "nobody gets the secrets") ||
				!strings.Contains(said, s.Forged().String()) {
				t.Errorf("%s", said)
			}
		})
	}
}

// The first machine that is up again was off earlier and lacks later commits. It does not reopen
// the service until another one answers, which has a longer ledger. The third one comes late and
// joins.
func TestAfterAPowerCut(t *testing.T) {
	for _, key := range []string{"self_healing_open", "sealing_recovery"} {
		t.Run(key, func(t *testing.T) { recoverAfterAPowerCut(t, key == "sealing_recovery") })
	}
}

func recoverAfterAPowerCut(t *testing.T, hasNewKey bool) {
	s, m := newSealingConsortium(t, 1, "", "")
	m.hasNewKey = hasNewKey
	first := openService(s, 3)
	second, behind := s.Nodes[1], s.Nodes[2]
	s.Pass(first, unattended)
	s.WriteValues(first, 5)
	behind.WaitWholeLedger()
	behind.Kill()
	s.WriteValues(s.Leader(), 5)
	m.previous = waitSealed(t, first, 1)
	s.KillAll()

	addresses := []string{ports.Address(t), ports.Address(t), ports.Address(t)}
	lost := s.Cert
	m.healing, m.failover, m.own = addresses, "1s", addresses[0]
	early := s.Recover(behind.Files())
	early.WaitLog("more than half of the nodes have to answer")
	var state boot.Answer
	if err := early.Get(boot.Path, &state); err != nil ||
		!strings.Contains(state.WaitingFor, "more than half") {
		t.Errorf("its state says %+v, %v", state, err)
	}
	if status, _ := early.Status(); status != "Recovering" {
		t.Errorf("the service is %s with one node of three", status)
	}
	s.CertHistory, s.Cert = s.CertHistory[:len(s.CertHistory)-1], lost // its identity is never used
	m.own = addresses[1]
	winner := s.TryRecover(first.Files())
	givesWay := func(n *drill.Node) {
		t.Helper()
		if said := n.WaitFailure(); !strings.Contains(said,
			addresses[1]+" goes on with the service") ||
			!strings.Contains(said, "command Join") {
			t.Errorf("it ends with: %s", said)
		}
	}
	givesWay(early)
	s.ReadIdentity(winner)
	s.WaitOpen()
	s.CheckLatestValues(winner)

	m.own = addresses[2]
	files := second.Files()
	files.Identity = lost
	givesWay(s.TryRecover(files))
	m.own = ""
	s.CheckLatestValues(s.Add(winner, drill.NodeFiles{}))
	fixture.Fails(t, winner.Get(boot.Path, &state), "no election", "after the opening")
}
