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
	"concordat/ledger/chunk"
	"concordat/node/transfer/catchup"
)

// mayFoundAgain reports whether the founder's unopened service has ended for good. Half of its
// voters then wait, so the others have no quorum, and an opening would be on one of these disks.
func (v *View) mayFoundAgain() bool {
	showsOpening := func(s *Seen) bool {
		return s.Phase == Open || s.isSuccessor() || !s.Floor.IsZero()
	}
	waits := func(s *Seen) bool { return s.Phase == Waiting }
	return v.Self.MayFoundAgain && v.find(showsOpening) == nil &&
		2*countVoting(v.missingSeats(waits)) <= countVoting(v.Self.Seats)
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

// discard deletes an unopened ledger. If it were only set aside, a later boot could take it for a
// longer version of the next attempt's ledger.
func (d *Disk) discard() error {
	dir := d.folders.Ledger
	files, err := listFiles(dir)
	err = errors.Join(err, os.RemoveAll(filepath.Join(dir, catchup.QuarantineDir)),
		os.RemoveAll(d.folders.hintsPath()))
	for _, f := range slices.Backward(files) { // the last one first, so that there is no gap
		if err == nil {
			err = os.Remove(f.path)
		}
	}
	return errors.Join(err, chunk.OS.SyncDir(dir))
}
