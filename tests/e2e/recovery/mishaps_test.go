//go:build integration

package recovery

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
)

// During the recovery members removed the keys that the new shares need. The node reports that,
// waits, and opens the service once members have corrected it.
func TestMembersRestoreKeysThatBlockOpening(t *testing.T) {
	const badKey = "-----BEGIN RSA PUBLIC KEY-----\nAAAA\n-----END RSA PUBLIC KEY-----\n"
	for name, key := range map[string]any{"no keys": nil, "a bad key": badKey} {
		t.Run(name, func(t *testing.T) {
			s := newConsortium(t, 2, "", "", "")
			first := killedService(s, 6)
			n := s.Recover(first.Files())
			for _, m := range s.Members[1:] {
				s.Pass(n, setMemberAction(m, key))
				s.Activate(n)
			}
			s.VoteToOpen(n)
			s.SubmitOwn(s.Members[0], n)
			s.SubmitOwn(s.Members[1], n)
			n.WaitLog("members have to mend this")
			for _, m := range s.Members[1:] {
				s.Pass(n, setMemberAction(m, string(m.EncryptionPublic)))
				s.Activate(n)
			}
			s.WaitOpen()
			s.CheckLatestValues(n)
			s.VerifyWrites(n, s.Written(), "")
			n.Stop()
			auditLedgers(s, t, n)
		})
	}
}

func setMemberAction(m *drill.Member, key any) drill.Action {
	args := map[string]any{"cert": string(m.Cert)}
	if key != nil {
		args["encryption_pub_key"] = key
	}
	return drill.Action{Name: "set_member", Args: args}
}

// TestAMistakeInTheConfiguration: it is found before the ledger's files are taken over.
func TestAMistakeInTheConfiguration(t *testing.T) {
	s := newConsortium(t, 1, "")
	first := killedService(s, 10)
	s.Adjust = func(config map[string]any) { config["service_data_json_file"] = "missing.json" }
	n := s.TryRecover(first.Files())
	fixture.Contains(t, n.WaitFailure(), "missing.json")
	expectLedgerUnchanged(s, first.Files().Ledger, n)
}

// An operator copied only complete committed files, which end at the newest snapshot. No later
// signature shows that the snapshot is of this ledger.
func TestTheNewestSnapshotIsTheEnd(t *testing.T) {
	s := newConsortium(t, 1, "")
	s.Adjust = frequentSnapshots
	first := killedService(s, 40)
	var newest snapshot.Name
	for _, path := range mustGlob(t, first.Dir, "snapshots", "*.committed") {
		if name, ok := snapshot.ParseName(filepath.Base(path)); ok && name.Seqno > newest.Seqno {
			newest = name
		}
	}
	ledger := t.TempDir()
	for _, path := range mustGlob(t, first.Dir, "ledger", "*.committed") {
		if name, ok := chunk.ParseName(filepath.Base(path)); ok && name.Last <= newest.Seqno {
			fixture.Check(t, os.Link(path, filepath.Join(ledger, filepath.Base(path))))
		}
	}
	n := s.Recover(drill.NodeFiles{Ledger: ledger, Snapshots: first.Files().Snapshots})
	fixture.Contains(t, n.Log(), "is skipped", newest.String())
}

func mustGlob(t *testing.T, parts ...string) []string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join(parts...))
	if err != nil || len(list) == 0 {
		t.Fatalf("%s: %d files, %v", filepath.Join(parts...), len(list), err)
	}
	return list
}

// No node has the ledger from before the snapshot. Receipts still lead to the newest identity.
func TestTwoRecoveriesOfNewFilesOnly(t *testing.T) {
	s := newConsortium(t, 1, "")
	s.Adjust = func(config map[string]any) {
		frequentSnapshots(config)
		if join, ok := config["command"].(map[string]any)["join"].(map[string]any); ok {
			join["fetch_ledger"] = false
		}
	}
	first := openService(s, 1)
	s.WriteValues(first, 40)
	late := s.Add(first, drill.NodeFiles{})
	s.WriteValues(s.Leader(), 10)
	if hasFirstChunk(t, late.Files().Ledger) {
		t.Fatal("the node that joined has the whole ledger")
	}
	for n, round := late, 0; round < 2; round++ {
		s.KillAll()
		n = s.Recover(n.Files())
		s.Reopen(n, s.Members[0])
		s.CheckLatestValues(n)
		s.WriteValues(n, 4)
		if round == 1 {
			list := s.Written() // the last ten are of all three services
			s.VerifyWrites(n, list[len(list)-10:], "")
		}
	}
}
