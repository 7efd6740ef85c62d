package recovery

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
)

// A recovery takes such a snapshot only if the ledger lacks its beginning. A boot always does.
func TestWhoStartsFromASnapshotOfAnEarlierService(t *testing.T) {
	service := fixture.Dir(t, "ccf-services", "recover_twice_log")
	dir := fixture.Must(chunk.OpenDir(filepath.Join(service, "ledger")))(t)
	cert := fixture.Must(keys.ParseCertPEM(fixture.File(t, service, "common/service_cert.pem")))(t)
	verify := func(name string, boots bool) error {
		l := fixture.Must(snapshots.Load(filepath.Join(service, "snapshots", name), 0))(t)
		defer l.Close()
		r := (&Recovery{}).Begin(Inputs{Previous: cert, InheritsSeats: boots})
		return r.verifySnapshot(dir, l)
	}
	fixture.NoError(t, verify("snapshot_77_78.committed", false), "of the last service")
	fixture.Fails(t, verify("snapshot_12_13.committed", false), "snapshot_12_13")
	fixture.NoError(t, verify("snapshot_12_13.committed", true), "a boot")

	archived := t.TempDir()
	fixture.Check(t, os.CopyFS(archived, os.DirFS(filepath.Join(service, "ledger"))))
	remove := func(pattern string) {
		fixture.Check(t, os.Remove(fixture.Find(t, archived, pattern)[0]))
		dir = fixture.Must(chunk.OpenDir(archived))(t)
	}
	remove("ledger_1-*")
	fixture.NoError(t, verify("snapshot_12_13.committed", false), "without the first file")
	remove("ledger_13-*")
	fixture.Fails(t, verify("snapshot_12_13.committed", false), "which proves it")
}
