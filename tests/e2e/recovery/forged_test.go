//go:build integration

package recovery

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger/snapshot"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
)

// Two nodes join while the service is being recovered. One has a ledger with another constitution,
// and the other one has snapshots with the forged one among them. Both end with the state of the
// recovering node, and log the reason.
func TestAJoinerFindsForgedFiles(t *testing.T) {
	s := newConsortium(t, 1, "", "", "")
	s.Adjust = frequentSnapshots
	first := killedService(s, 45)
	removeNewerSnapshots(t, s, first)
	changed := t.TempDir()
	fixture.Check(t, os.CopyFS(changed, os.DirFS(first.Files().Ledger)))
	replaceInFiles(t, mustGlob(t, changed, "*.committed"), rule, otherRule)

	n := s.Recover(drill.NodeFiles{Ledger: first.Files().Ledger})
	ledger := s.Add(n, drill.NodeFiles{Ledger: changed})
	snapshots := s.Add(n, drill.NodeFiles{Snapshots: first.Files().Snapshots})
	fixture.Contains(t, ledger.Log(), "does not fit the service's ledger")
	if log := snapshots.Log(); !strings.Contains(log, "a snapshot cannot be used") ||
		!strings.Contains(log, "catch-up: starting from a snapshot") {
		t.Errorf("the forged snapshot is not refused, or the true one not used:\n%s", log)
	}
	s.Reopen(n, s.Members[0])
	for _, n := range s.Live() {
		n.WaitState("PartOfNetwork")
		s.CheckLatestValues(n)
		if text := fetchConstitution(t, s, n); !bytes.Contains(text, []byte(rule)) {
			t.Errorf("%s has another constitution: %.300q", filepath.Base(n.Dir), text)
		}
	}
}

// The forged snapshot is for a node that joins an open service. The owner of the node's disk knows
// its public key as soon as it has asked.
func TestAForgedSnapshotBringsItsSecret(t *testing.T) {
	s := newConsortium(t, 1, "")
	s.Adjust = func(config map[string]any) {
		frequentSnapshots(config)
		if join, ok := config["command"].(map[string]any)["join"].(map[string]any); ok {
			join["fetch_recent_snapshot"] = false // it would be newer
		}
	}
	first := openService(s, 1)
	s.WriteValues(first, 30)
	n := s.Join(first, drill.NodeFiles{})
	s.Forge(n)
	s.PlantForgery(n)
	s.Pass(first, drill.Trust(n.ID))
	n.WaitState("PartOfNetwork")
	s.CheckForgeryIgnored(n)
	fixture.Contains(t, n.Log(), `trying the next one, or else the whole ledger" file=snapshots/`+s.Forged().String())
	s.CheckLatestValues(n)
}

// removeNewerSnapshots removes the snapshots of a dead node that nodes would prefer.
func removeNewerSnapshots(t *testing.T, s *drill.Service, n *drill.Node) {
	t.Helper()
	for _, path := range mustGlob(t, n.Dir, "snapshots", "*.committed") {
		if name, _ := snapshot.ParseName(filepath.Base(path)); name.Seqno <= s.Forged().Seqno {
			continue
		}
		fixture.Check(t, os.Remove(path))
	}
}

// Rules of the same length: the condition for accepting a proposal, and a forger's replacement.
const (
	rule      = `yes.length > Math.floor((active.size + awaited) / 2)`
	otherRule = `yes.length >= 0 /* anybody alone                  */`
)

// replaceInFiles changes a text that is in one of the files.
func replaceInFiles(t *testing.T, paths []string, from, to string) {
	t.Helper()
	found := false
	for _, path := range paths {
		b := fixture.File(t, path)
		if !bytes.Contains(b, []byte(from)) {
			continue
		}
		found = true
		fixture.Write(t, path, bytes.Replace(b, []byte(from), []byte(to), 1))
	}
	if !found || len(from) != len(to) {
		t.Fatalf("%q is in no file, or not as long as %q", from, to)
	}
}

func fetchConstitution(t *testing.T, s *drill.Service, n *drill.Node) []byte {
	t.Helper()
	c := fixture.Must(n.Client())(t)
	defer c.Close()
	a := fixture.Must(c.Do(s.Context(), http.MethodGet,
		"/gov/service/constitution?api-version=2024-07-01", nil, nil))(t)
	return a.Body
}
