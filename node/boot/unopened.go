// unopened.go lets a founding go on whose nodes lost their quorum before the opening. Such a ledger
// has nothing that the invitation lacks, so the founder's node begins again with a new key. The
// other nodes join once their members have verified that attempt, and named its certificate.

package boot

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
)

// mayFoundAgain reports whether the founder's unopened service has ended for good. Half of its
// voters then wait, so the others have no quorum, and an opening would be on one of these disks.
// The ledger here may be old, so the largest group that any of them knows counts.
func (v *View) mayFoundAgain() bool {
	own := v.Self.Unopened
	waiting, voters := map[string]bool{v.Self.Node: true}, own.Voters
	for _, s := range v.Seen {
		if s.Phase == Open || s.isSuccessor() || !s.Floor.IsZero() {
			return false
		}
		if s.Phase == Waiting && s.Unopened.Service == own.Service {
			waiting[s.Node], voters = true, max(voters, s.Unopened.Voters)
		}
	}
	return v.Self.IsFounder && own.Service != "" && 2*len(waiting) >= voters
}

// isOtherAttempt reports whether a founder has begun this node's service again, after another one.
func (a *Answer) isOtherAttempt(service string) bool {
	return a.Attempt > 0 && a.Recoveries == 0 && a.Service != service
}

// isUnopened reports whether no file here shows more than a service that has yet to open.
func (d *Disk) isUnopened() bool {
	return d.err == nil && d.serviceRow().Status == tables.ServiceOpening && d.floor == d.position
}

// prepareNextAttempt leaves a folder from which the next start founds. After a power cut at any
// step, that start either founds or comes here again.
func (b *Boot) prepareNextAttempt() error {
	tx := b.disk.state.Begin()
	attempt, _, err := tables.FoundingAttempt.Get(tx)
	tx.Release()
	if err != nil {
		return err
	}
	if err := b.cfg.Node.InstructFounding(attempt + 1); err != nil {
		return err
	}
	return b.disk.discard()
}

// discard empties the folder of an unopened ledger. If that were only set aside, a later boot could
// take it for a longer version of the next attempt's ledger.
func (d *Disk) discard() error {
	dir := d.folders.Ledger
	files, errFiles := listFiles(dir)
	entries, err := os.ReadDir(dir)
	err = errors.Join(err, errFiles)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		isLedger := slices.ContainsFunc(files, func(f file) bool { return f.path == path })
		if err == nil && !isLedger && !textfile.IsVolumeMetadata(e) {
			err = os.RemoveAll(path)
		}
	}
	for _, f := range slices.Backward(files) { // the last one first, so that there is no gap
		if err == nil {
			err = os.Remove(f.path)
		}
	}
	return errors.Join(err, chunk.OS.SyncDir(dir))
}
