package audit

import (
	"crypto/rand"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/snapshotfile"
)

// TestSnapshotsThatOnlyTheTailVouchesFor: somebody who can write to the folder appends an entry to
// the ledger, with evidence of a snapshot of his own.
func TestSnapshotsThatOnlyTheTailVouchesFor(t *testing.T) {
	f := newForge(t)
	f.addDataEntry()
	f.sign(nil)
	leaf := f.leaves[f.id.Seqno]
	file := fixture.Must(snapshotfile.Seal(&snapshot.State{
		Seqno: f.id.Seqno, Leaf: leaf, Views: []ledger.Seqno{1, 1},
		Maps: []snapshot.Map{{
			Name: "public:records", Version: 2,
			Items: []snapshot.Item{{Key: []byte("k"), Value: []byte("forged"), Version: 2}},
		}},
	}, nil, f.secret))(t)
	digest := fixture.Must(snapshot.Parse(file))(t).Digest()
	name := filepath.Join(t.TempDir(), snapshot.Name{
		Seqno: f.id.Seqno, Evidence: f.id.Seqno + 1,
	}.String())
	writeFile(t, name, file)
	f.addWith(0, digest, writeRow(snapshot.EvidenceTable, ledger.SingleKey,
		string(snapshot.Evidence{Hash: digest, Version: f.id.Seqno}.Marshal())))
	o := Options{ServiceCert: f.serviceCert, Snapshots: []string{name}}
	if r := mustVerify(t, o, f.writeDir()); r.OK() || r.Altered() || r.Snapshots != 0 {
		t.Errorf("nobody signed its evidence:\n%s", r.Summary())
	}
	f.sign(nil)
	if r := mustVerify(t, o, f.writeDir()); !r.OK() || r.Snapshots != 1 {
		t.Errorf("the service signed its evidence:\n%s", r.Summary())
	}
}

// TestMadeUpReceipts: a receipt that the service never gave says nothing about its ledger.
func TestMadeUpReceipts(t *testing.T) {
	f, stranger := newForge(t), newForge(t)
	f.sign(nil)
	name := filepath.Join(t.TempDir(), "receipt.json")
	given := func(by *ledgerForge) *Report {
		r := &receipt.Receipt{Cert: string(by.nodeCert), NodeID: by.node.ID(),
			Components: &receipt.Components{
				CommitEvidence: "ce:2.2:" + strings.Repeat("0", 64), Claims: &ledger.Digest{},
			}}
		root := r.Root()
		r.Signature = fixture.Must(by.node.SignDigestDER(rand.Reader, root[:]))(t)
		writeFile(t, name, r.Marshal())
		return mustVerify(t, Options{ServiceCert: f.serviceCert, Receipts: []string{name}},
			f.writeDir())
	}
	if r := given(stranger); r.OK() || r.Altered() ||
		!hasFinding(r, Unproven, "receipt.json", "proves nothing") {
		t.Errorf("a stranger's:\n%s", r.Summary())
	}
	if r := given(f); !r.Altered() || !hasFinding(r, Invalid, "receipt.json",
		"of another history") {
		t.Errorf("a true one of another history:\n%s", r.Summary())
	}
	trusted := f.serviceCert
	f.pretendRecovery(stranger.serviceCert)
	f.serviceCert = trusted
	if r := given(stranger); r.OK() || r.Altered() {
		t.Errorf("a stranger's, whom an unsigned entry names:\n%s", r.Summary())
	}
}
