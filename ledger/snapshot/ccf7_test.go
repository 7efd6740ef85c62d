package snapshot_test

import (
	"crypto/rand"
	"path/filepath"
	"slices"
	"testing"

	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ccf7"
	"concordat/tests/fixture/snapshotfile"
)

// A snapshot of CCF 7 has a COSE receipt, and evidence that cannot be written again. A client with
// a receipt for a snapshot under a secret of its own still proves nothing.
func TestSnapshotsOfReleasedCCF7(t *testing.T) {
	service := ccf7.New(t, "export function apply() {}", ccf7.Form{})
	path := service.Snapshot()
	name, _ := snapshot.ParseName(filepath.Base(path))
	made := fixture.Must(snapshot.Parse(fixture.File(t, path)))(t)
	own := fixture.Must(secret.Generate(rand.Reader))(t)
	entry := fixture.Must(snapshotfile.Seal(&made.State, nil, own))(t)
	claimed := snapshot.Name{Seqno: name.Seqno, Evidence: service.Last.Seqno + 1, Committed: true}
	proof := service.Register(fixture.Must(snapshot.Parse(entry))(t).Digest())
	forged := fixture.Must(snapshot.Parse(slices.Concat(entry, proof)))(t)
	service.Stop()
	files := fixture.Must(chunk.OpenDir(service.Ledger()))(t)

	v := fixture.Must(made.Verify(service.Cert, name, receipt.Options{}))(t)
	fixture.Equal(t, v.Form, receipt.FormCOSE)
	fixture.Check(t, made.VerifyEvidenceEntry(name,
		fixture.Must(files.ReadEntry(name.Evidence))(t)))
	fixture.Check(t, made.VerifyWithSecret(name, service.Secret))

	fixture.Must(forged.Verify(service.Cert, claimed, receipt.Options{}))(t)
	claim := fixture.Must(files.ReadEntry(claimed.Evidence))(t)
	other := fixture.Must(snapshot.Parse(slices.Concat(made.Entry, proof)))(t)
	for about, err := range map[string]error{
		"by its entry":    forged.VerifyEvidenceEntry(claimed, claim),
		"its own secret":  forged.VerifyWithSecret(claimed, own),
		"the true secret": forged.VerifyWithSecret(claimed, service.Secret),
		"another receipt": fixture.Err(other.Verify(service.Cert, claimed, receipt.Options{})),
	} {
		fixture.Fails(t, err, snapshot.ErrInvalid, about)
	}
}
