package public

import (
	"errors"
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// RecoverFromSnapshot lets a new service go on after the snapshot that the state came from, when no
// ledger is left. self is this node. It made its keys after any genuine snapshot, so a snapshot
// that names it is forged.
//
// Only the last signature in that state is certain. A client who can choose claims digests can get
// a receipt for a forged snapshot (snapshot.ProvenWith). So a service that begins like this must
// give nothing to other nodes before the ledger secret has proven the snapshot.
func RecoverFromSnapshot(c Config, state *kv.Store, self string) (*Result, error) {
	tx := state.Begin()
	err := c.verifySnapshotState(tx, self)
	tx.Release()
	if err == nil && c.Ready != nil {
		err = c.Ready()
	}
	if err != nil {
		return nil, err
	}
	o := c.Start
	res := &Result{Origin: o, Root: o.Peaks.Root()}
	res.Origin.View = o.Last.View + 2
	res.Files, err = chunk.RecoverWithoutLedger(c.Dir, o.Last.Seqno,
		chunk.Options{FS: c.FS, NoSync: c.NoSync, Archives: c.Archives})
	if err != nil {
		return nil, fmt.Errorf("ledger.directory: %w", err)
	}
	return res, nil
}

// VerifyStartSnapshot checks that a ledger without its beginning went on after this snapshot: its
// first entry must name the snapshot. The receipt in the file does not help here. It is by the
// service before, and its transaction is lost.
func VerifyStartSnapshot(d *chunk.Dir, s *snapshot.Snapshot) error {
	at := s.Seqno + 1
	if d.First() != at {
		return fmt.Errorf("the ledger does not begin after %d", s.Seqno)
	}
	e, err := d.Parse(at)
	if err == nil {
		err = s.ExpectedEvidence(snapshot.Name{Evidence: at}).CheckEntry(e)
	}
	if err == nil && !hasSignatureAfter(d, at) {
		err = fmt.Errorf("the ledger has no signature after %d, where it is proven", at)
	}
	return err
}

func (c *Config) verifySnapshotState(tx *kv.Tx, self string) error {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return err
	}
	cert, err := keys.ParseCertPEM([]byte(service.Cert))
	if err != nil || keys.CertKeyID(cert) != keys.CertKeyID(c.Service) {
		return unusableError("the snapshot at %d is that of another service than the certificate in command.recover.previous_service_identity_file", c.Start.Last.Seqno)
	}
	if tables.EndorsedCerts.Has(tx, self) || tx.Map(tables.NodesInfo).Has([]byte(self)) {
		return ErrForged
	}
	signature := receipt.LastSignature(c.Start.Last.Seqno, func(table string) []byte {
		row, _ := tx.Map(table).Get(tables.Z8)
		return row
	})
	if err := c.Verifier.VerifyPast(c.Start.Last, c.Start.Peaks.Root(), signature); err != nil {
		return unusableError("the snapshot at %d: %w: use another one", c.Start.Last.Seqno, err)
	}
	return nil
}

// ErrForged is returned for a snapshot that cannot be from before the recovery.
var ErrForged = errors.New("the snapshot knows this node, which has only just begun: somebody forged it: take it out of the folder of snapshots")

// NeedsSnapshot reports whether a ledger lacks entries before a snapshot.
func NeedsSnapshot(d *chunk.Dir, name snapshot.Name) bool {
	var last uint64
	for _, file := range d.Chunks() {
		if file.First == last+1 {
			last = file.Last
		}
	}
	return last < name.Seqno
}
