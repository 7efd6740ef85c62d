//go:build integration

package backup

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// foundService starts a service of one node that serves its files over HTTP.
func foundService(t *testing.T, more ...string) (*drill.Service, *drill.Node) {
	t.Helper()
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, "", ""))
	s.Threshold = 2
	s.Adjust = func(config map[string]any) {
		interfaces := config["network"].(map[string]any)["rpc_interfaces"].(map[string]any)
		for _, i := range interfaces {
			i.(map[string]any)["enabled_operator_features"] =
				append([]string{"SnapshotRead", "LedgerChunkRead"}, more...)
		}
	}
	n := s.Found()
	s.Pass(n, drill.App(), s.OpenAction())
	s.WaitOpen()
	return s, n
}

// backUpUnderLoad backs up the service while users write, and continues until everything that they
// wrote is copied.
func backUpUnderLoad(t *testing.T, s *drill.Service, n *drill.Node, to backupTarget,
	from ...string) (all commandOutput) {
	t.Helper()
	meanwhile := to.command(t, "run", s.CertFile(), from...)
	fixture.Check(t, meanwhile.Start())
	s.WriteValues(n, 20)
	all = meanwhile.expectSuccess(t, meanwhile.Wait())
	written := s.Written()
	end := written[len(written)-1].ID
	s.Pass(n, drill.Action{Name: "trigger_snapshot"})
	for limit := time.Now().Add(drill.Timeout); ; time.Sleep(100 * time.Millisecond) {
		a := to.mustRun(t, "run", s.CertFile(), from...)
		all.Copied += a.Copied
		last := fixture.Must(ledger.ParseTxID(a.Last))(t)
		if last.Seqno >= end.Seqno && a.Newest > 0 {
			all.Last, all.Root = a.Last, a.Root
			return all
		}
		if time.Now().After(limit) {
			t.Fatalf("the backup reaches %s, and %s was committed long ago", last, end)
		}
	}
}

// restoreAndRecover restores a backup and recovers the service from it.
func restoreAndRecover(t *testing.T, s *drill.Service, from backupTarget) *drill.Node {
	t.Helper()
	to := filepath.Join(t.TempDir(), "restored")
	a := from.mustRun(t, "restore", s.CertFile(), to)
	if len(a.Snapshots) == 0 {
		t.Error("no snapshot came back")
	}
	cert := fixture.File(t, to, "service_cert.pem")
	n := s.Recover(drill.NodeFiles{
		Ledger:    filepath.Join(to, "ledger"),
		Snapshots: filepath.Join(to, "snapshots"), Identity: cert,
	})
	s.ReopenWithAnyShares(n)
	s.VerifyWrites(n, s.Written(), "")
	return n
}

// TestServiceIsRecoveredFromBackups: while the service runs, it is copied to a folder, from its
// own folders, and to a bucket, over HTTP. Its machine is lost, and it is recovered from the folder
// with everything that the copy has. Then it runs again and is lost again. This time it is
// recovered from the bucket, whose backup continued after the first recovery.
func TestServiceIsRecoveredFromBackups(t *testing.T) {
	folder, bucket := backupTarget{name: filepath.Join(t.TempDir(), "backup")},
		newStore(t).target("banking")
	s, n := foundService(t)
	files := []string{
		"--ledger", filepath.Join(n.Dir, "ledger"),
		"--snapshots", filepath.Join(n.Dir, "snapshots"),
	}
	overHTTP := func(n *drill.Node) []string {
		return []string{"--url", fixture.Must(n.URL())(t)}
	}
	for range 2 { // the second round copies what the first one did not
		was := map[string]string{}
		if _, err := os.Stat(folder.name); err == nil {
			was = s.Fingerprint(filepath.Join(folder.name, "ledger"))
		}
		// The folder last: the service is recovered from it, so it has to reach the end.
		b, a := backUpUnderLoad(t, s, n, bucket, overHTTP(n)...),
			backUpUnderLoad(t, s, n, folder, files...)
		if a.Copied == 0 || b.Copied == 0 {
			t.Errorf("%d and %d chunks were copied", a.Copied, b.Copied)
		}
		now := s.Fingerprint(filepath.Join(folder.name, "ledger"))
		for path, print := range was {
			fixture.Equal(t, now[path], print, path, "was copied before, and is another now")
		}
	}
	for _, p := range []backupTarget{folder, bucket} {
		if a := p.mustRun(t, "verify", s.CertFile()); !a.Valid || a.Chunks == 0 ||
			len(a.Snapshots) == 0 {
			t.Errorf("%s: %+v", p.name, a)
		}
	}
	s.KillAll()

	n = restoreAndRecover(t, s, folder)
	backUpUnderLoad(t, s, n, bucket, overHTTP(n)...)
	s.KillAll()
	restoreAndRecover(t, s, bucket)
}

// TestABackupWithoutAGap: one run has all that is committed, from an interface or from folders. An
// interface with LedgerChunkCreate also leaves it in complete files, for earlier releases.
func TestABackupWithoutAGap(t *testing.T) {
	s, n := foundService(t, "LedgerChunkCreate")
	to := backupTarget{name: filepath.Join(t.TempDir(), "backup")}
	url := []string{"--url", fixture.Must(n.URL())(t)}
	for i, from := range [][]string{url, url, {"--ledger", filepath.Join(n.Dir, "ledger")}} {
		s.WriteValues(n, 3)
		written := s.Written()
		end := written[len(written)-1].ID
		a := to.mustRun(t, "run", s.CertFile(), from...)
		to.mustRun(t, "verify", s.CertFile(), "--at-least", end.String())
		if a.Missing == nil || i == 0 && a.ChunksEnd < end.Seqno {
			t.Errorf("%+v after %s", a, end)
		}
	}
}
