package backup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/keyring"
)

// Check reads a backup back. It audits all of it, from the first entry on.
type Check struct {
	From        Store
	Staging     string
	ServiceCert []byte
	// NodeSignatures is as in Job.
	NodeSignatures bool
	// AtLeast, unless zero, is a transaction known to be committed. The backup must have it.
	// Without it, a backup that was reset to an older state would pass.
	AtLeast    ledger.TxID
	OnProgress func(Progress)
	// Sources have the files with which Verify replaces damaged ones.
	Sources []Source
	Pacer   *Pacer
}

func (c *Check) trustAnchor() trustAnchor { return trustAnchor{c.ServiceCert, c.NodeSignatures} }

// Verdict is the content of a backup, after all of it was read.
type Verdict struct {
	Last      ledger.TxID
	Root      ledger.Digest
	Chunks    int
	Bytes     int64
	Entries   uint64
	Snapshots []string // those proven by the ledger, oldest first
	Models    []string // the names of their sealed files
	// Keyrings are the files of the keyring that a recovery can use, oldest first. ExpiredKeyrings
	// should have been removed. LacksKeyring: the ledger needs such a file, and there is none.
	Keyrings, ExpiredKeyrings []keyring.Name
	LacksKeyring              bool
	// Unproven are snapshots with a good receipt, whose evidence is in a lost chunk.
	Unproven []string
	// End is the last seqno that the backup should have. Recoverable is the last transaction that a
	// recovery keeps, zero if none can begin. Service is the certificate of the service there.
	End         ledger.Seqno
	Recoverable ledger.TxID
	Service     []byte
	Damage      []Damage
	Repaired    []string
	// Warnings say why damage was not repaired, or not noted in the backup.
	Warnings []string
}

// Outcome says what a recovery from the verified files keeps.
func (v *Verdict) Outcome() string {
	switch kept := v.Recoverable; {
	case kept.IsZero():
		return "NO recovery can begin with this ledger"
	case kept.Seqno < v.End:
		return fmt.Sprintf("A recovery keeps the state at %s, and LOSES the transactions %d to %d",
			kept, kept.Seqno+1, v.End)
	case v.LacksKeyring:
		return fmt.Sprintf("A recovery keeps the state up to %s, but LOSES all sealed values", kept)
	}
	return fmt.Sprintf("A recovery keeps the whole state, up to %s", v.Recoverable)
}

// Err returns an error that names the damage, nil if there is none.
func (v *Verdict) Err() error {
	if len(v.Damage) == 0 {
		return nil
	}
	return fmt.Errorf("%w. %s", damageError(v.Damage), v.Outcome())
}

// Verify audits everything in the backup, repairs what the sources have, and notes the remaining
// damage in the backup. For a damaged backup it returns both a verdict and its error.
func (c *Check) Verify(ctx context.Context) (*Verdict, error) {
	run, err := c.scanAndRepair(ctx)
	if err != nil {
		return nil, err
	}
	v := &run.verdict
	if err := c.verifyKeyring(ctx, c.From, run.keyringRecord(), v); err != nil {
		return nil, err
	}
	if err := saveDamage(ctx, c.From, v.Damage); err != nil {
		v.Warnings = append(v.Warnings, fmt.Sprintf(
			"backup run and backup serve do not learn this result: let this command write %s: %v",
			damageName, err))
	}
	if err := run.checkAtLeast(); err != nil {
		return nil, err
	}
	return v, v.Err()
}

// VerifyLedger audits a folder of ledger files that has no backup.json, and whose last file may
// still grow. The verdict has the last signature, and the root that it signed. From is not used.
// The damage in the verdict is that of the keyring beside the folder.
func (c *Check) VerifyLedger(dir string) (*Verdict, error) {
	var record keyring.Record
	r, err := audit.Verify([]string{dir}, audit.Options{
		ServiceCert: c.ServiceCert, NodeSignatures: c.NodeSignatures, AtLeast: c.AtLeast,
		Seen: func(seen audit.Seen) {
			if seen.Entry != nil {
				record = cmp.Or(findKeyringRecord(seen.Entry), record)
			}
		},
	})
	switch {
	case err != nil:
		return nil, err
	case !r.OK() || r.LastSigned.IsZero():
		return nil, fmt.Errorf("%w: %s", ErrRefused, formatFindings(r))
	}
	v := &Verdict{
		Last: r.LastSigned, Root: r.SignedRoot, Chunks: len(r.Files), Entries: r.LastSigned.Seqno,
	}
	for _, f := range r.Files {
		if info, err := os.Stat(f.Path); err == nil { // else it was completed meanwhile
			v.Bytes += info.Size()
		}
	}
	return v, c.verifyKeyring(context.Background(), Dir(filepath.Dir(dir)), record, v)
}
