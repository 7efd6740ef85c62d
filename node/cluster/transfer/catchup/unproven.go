package catchup

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
	"concordat/ledger/snapshot"
	"concordat/node/storage/snapshots"
)

// unprovenLog remembers entries whose tags this node cannot check. They are entries of the old
// service during a recovery, whose ledger secrets the node does not have. At first they go only
// into the files. Later a signature follows whose tag the node can check, and its root covers them
// all. Only then they are read again and applied, up to one checkpoint after the other, which must
// have the same roots as the first time. So a changed file or a lying node cannot change the state,
// and no hook sees forged entries.
type unprovenLog struct {
	choice     *snapshots.Choice // the snapshot to start from, nil for none
	filled     bool              // the snapshot is in the state
	witness    snapshot.ExpectedEvidence
	witnessErr error // why the ledger does not prove the snapshot, nil if it does

	checkpoints          []rootCheckpoint
	bytesSinceCheckpoint int // number of bytes after the last checkpoint

	lastMismatch ledger.Seqno // the last signature whose root did not fit
	restarted    bool         // the catch-up has begun again
}

// rootCheckpoint is a signature in the ledger, with the root over everything up to and including
// it.
type rootCheckpoint struct {
	to   ledger.Seqno
	root ledger.Digest
}

// checkpointBytes is the least size of the entries between two checkpoints. They stay in memory
// until the root is checked. The checkpoint is the next signature after that size.
const checkpointBytes = 4 << 20

// setSnapshot sets the snapshot to start from. It counts as not proven until the ledger proves it.
func (u *unprovenLog) setSnapshot(c *snapshots.Choice) {
	u.choice, u.witness = c, c.Snapshot.ExpectedEvidence(c.Name)
	u.witnessErr = fmt.Errorf(
		"%w: the ledger ends before the transaction at %d, which should prove it",
		snapshot.ErrInvalid, u.witness.At)
}

// recordEntry remembers an entry that was checked but not applied. behind is the check after that
// entry.
func (u *unprovenLog) recordEntry(c *prefix.VerifiedEntry, behind *prefix.Prefix) {
	at := c.Entry.Seqno
	if at == u.witness.At {
		u.witnessErr = u.witness.CheckEntry(c.Entry)
	}
	u.bytesSinceCheckpoint += len(c.Entry.Raw)
	if c.Signature && u.bytesSinceCheckpoint >= checkpointBytes {
		u.checkpoints, u.bytesSinceCheckpoint = append(u.checkpoints, rootCheckpoint{
			at, behind.Root(),
		}), 0
	}
}

// truncateAfter drops the checkpoints after a seqno, whose entries are read again.
func (u *unprovenLog) truncateAfter(after ledger.Seqno) {
	for n := len(u.checkpoints); n > 0 && u.checkpoints[n-1].to > after; n-- {
		u.checkpoints = u.checkpoints[:n-1]
	}
}

// applyProven applies the entries that the signature just checked has proven.
func (r *syncer) applyProven() error {
	u := r.unproven
	if u.witnessErr != nil {
		r.Log.Warn("catch-up: the ledger does not know the snapshot, which is not used; the whole ledger is read", "file", u.choice.Path, "because", u.witnessErr)
		u.choice.Close()
		r.origin, r.start, r.applied = prefix.Origin{}, 0, 0
		r.unproven = &unprovenLog{}
		return r.restartFromOrigin(errors.New("it continues after that snapshot"))
	}
	if err := r.flushConfirmed(); err != nil {
		return err
	}
	if u.choice != nil && !u.filled {
		if err := r.loadSnapshot(u.choice); err != nil {
			return err
		}
		u.filled = true
	}
	r.Log.Info("catch-up: a signature proves the public ledger of before the recovery; applying it",
		"signature", r.signed.Last.String())
	check := r.newChecker(r.origin)
	for _, s := range append(u.checkpoints, rootCheckpoint{r.signed.Last.Seqno, r.check.Root()}) {
		if err := r.replayToCheckpoint(check, s); err != nil {
			if own := (*localError)(nil); errors.As(err, &own) {
				return err
			}
			if u.restarted {
				return diskError(fmt.Errorf("its files change while this node reads them: start it again with a folder that nobody else writes to: %w", err))
			}
			return r.restartFromOrigin(err)
		}
	}
	r.unproven = nil
	return nil
}

// replayToCheckpoint reads the entries up to a checkpoint again, from the files and, for the
// entries after them, from memory. It applies them if the root is the same as the first time.
func (r *syncer) replayToCheckpoint(check *prefix.Prefix, s rootCheckpoint) error {
	var list []prefix.VerifiedEntry
	keep := func(it chunk.Item) error {
		c, err := check.VerifyNext(it.Raw)
		list = append(list, c)
		return err
	}
	for next := check.Last().Seqno + 1; next <= s.to; next = check.Last().Seqno + 1 {
		raw := bytes.Clone(r.unconfirmed) // a copy, because the state keeps the bytes
		if written := r.confirmed.Last.Seqno; next <= written {
			var err error
			if raw, _, err = r.files.ReadRun(next, min(s.to, written), writeBytes); err != nil {
				return err
			}
		}
		if _, err := reader.SplitEntries(raw, next, keep); err != nil {
			return err
		}
	}
	if check.Root() != s.root {
		return fmt.Errorf("the entries up to %d are not those that were read before", s.to)
	}
	for i := range list {
		if err := r.applyOnce(&list[i]); err != nil {
			return err
		}
	}
	return nil
}

// handleRootMismatch handles a signed root from another node that does not fit the entries before
// it. The first time, the unconfirmed entries are fetched again. If that does not help, the others
// are wrong, too: an attacker signed roots over forged entries. Then the catch-up begins again.
func (r *syncer) handleRootMismatch() error {
	u, at := r.unproven, r.nextSeqno()
	if u != nil && u.lastMismatch == at {
		return r.restartFromOrigin(fmt.Errorf("the root signed at %d is over another one", at))
	}
	if u != nil {
		u.lastMismatch = at
	}
	r.discardUnconfirmed()
	return nil
}

// restartFromOrigin begins the catch-up again, without the files that were in the ledger directory.
// Entries that this node fetched itself before it was trusted may be used a second time.
func (r *syncer) restartFromOrigin(why error) error {
	r.Log.Warn("catch-up: what was read is not the ledger of this service; it is fetched again from other nodes", "because", why)
	for _, c := range r.caches {
		c.bad, c.from, c.to = r.unproven.restarted || filepath.Base(c.path) != prefetchDir, 0, 0
	}
	r.unproven.restarted = true
	if err := r.files.Close(); err != nil {
		return diskError(err)
	}
	if _, err := quarantineFiles(r.Dir, nil, nil, r.Log); err != nil {
		return diskError(err)
	}
	r.buffer = r.buffer[:0]
	r.resetTo(r.origin)
	return r.reopenFiles(r.start)
}

// reopenFiles opens the files to go on after a seqno.
func (r *syncer) reopenFiles(last ledger.Seqno) (err error) {
	r.files, err = chunk.Resume(r.Dir, last, chunk.Options{
		NoSync: r.NoSync, Archives: chunk.ReadableArchives(r.Archives), Recovery: r.PublicOnly,
	})
	if err != nil {
		return diskError(err)
	}
	return nil
}
