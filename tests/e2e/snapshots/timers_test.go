//go:build integration

package snapshots

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// Runs a service with all timers of CCF's configuration, set to short times: snapshots by time that
// backups copy, the removal of old files, and that of the row of a node that never joined.
func TestPeriodicSnapshotsAndCleanup(t *testing.T) {
	archive := t.TempDir()
	j := startAdjusted(t, func(_ string, config map[string]any) {
		config["snapshots"] = map[string]any{
			"tx_count": 1_000_000, "time_interval": "100ms", "min_tx_count": 20,
			"backup_fetch": map[string]any{
				"enabled": true, "max_attempts": 100, "retry_interval": "100ms",
			},
		}
		config["ledger"].(map[string]any)["read_only_directories"] = []any{archive}
		config["files_cleanup"] = map[string]any{
			"max_snapshots": 1, "max_committed_ledger_chunks": 0, "interval": "100ms",
		}
		config["pending_node_timeout"] = "2s"
	})
	for _, n := range j.All() {
		if _, err := os.Stat(filepath.Join(n.Dir, "snapshots")); err != nil {
			t.Errorf("node %d has no folder for snapshots from the start: %v", n.Index, err)
		}
	}
	j.write(500)
	_, old := j.waitSnapshot(0)
	j.write(500)
	j.waitSnapshot(old.Seqno)
	backup := j.Backups()[0]
	service.Wait(t, "the backup has a snapshot, and the primary one alone", func() bool {
		return countFiles(t, filepath.Join(backup.Dir, "snapshots")) > 0 &&
			countFiles(t, filepath.Join(j.node.Dir, "snapshots")) == 1
	})

	// Ledger files are removed once the archive has them, and no entry is missing.
	here := testcluster.LedgerDir(j.node)
	if n := j.firstSeqno(j.node); n != 1 {
		t.Fatalf("without a copy the ledger begins with %d", n)
	}
	for _, path := range glob(t, here) {
		fixture.Write(t, filepath.Join(archive, filepath.Base(path)), fixture.File(t, path))
	}
	service.Wait(t, "the first ledger file is gone", func() bool {
		_, err := os.Stat(filepath.Join(here, firstChunk(t, archive)))
		return os.IsNotExist(err)
	})
	j.expectSameState(j.node)
	begins := j.firstSeqno(j.node)
	if _, newest := j.waitSnapshot(0); begins > newest.Seqno+1 {
		t.Errorf("the ledger begins with %d, and the newest snapshot is of %d",
			begins, newest.Seqno)
	}

	j.Kill(j.AddPending())
	service.Wait(t, "the row of a node that is gone is removed", func() bool {
		r := j.send("GET", j.node.URL+"/node/network/nodes?status=Pending")
		return !strings.Contains(r.Body, "Pending")
	})

	if report, err := audit.Verify([]string{here, archive},
		audit.Options{CommittedOnly: true}); err != nil || !report.OK() || report.First.Seqno != 1 {
		t.Errorf("the ledger: %+v %v", report, err)
	}
}

func glob(t testing.TB, dir string) []string {
	t.Helper()
	return fixture.Find(t, dir, "*.committed")
}

func countFiles(t *testing.T, dir string) int { return len(glob(t, dir)) }

// firstChunk returns the ledger file with the first entry in a folder.
func firstChunk(t *testing.T, dir string) string {
	for _, path := range glob(t, dir) {
		if n, ok := chunk.ParseName(filepath.Base(path)); ok && n.First == 1 {
			return n.String()
		}
	}
	t.Fatal("there is no first ledger file")
	return ""
}
