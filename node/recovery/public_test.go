package recovery

import (
	"path/filepath"
	"testing"

	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/node/snapshots"
	"concordat/tests/fixture"
)

// The manual says that a second recovery needs a snapshot of the recovered service, or else the
// whole ledger. A boot does not.
func TestOnlyABootStartsFromASnapshotOfAnEarlierService(t *testing.T) {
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
}
