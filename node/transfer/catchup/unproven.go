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
	"concordat/node/snapshots"
)

// unproven remembers entries whose tags this node cannot check. They are entries of the old service
// during a recovery, whose ledger secrets the node does not have. At first they go only into the
// files. Later a signature follows whose tag the node can check, and its root covers them all. Only
// then they are read again and applied, in stretches that must have the same roots as the first
// time. So a changed file or a lying node cannot change the state, and no hook sees forged entries.
type unproven struct {
	choice  *snapshots.Choice // the snapshot to start from, nil for none
	filled  bool              // the snapshot is in the state
	witness snapshot.Witness
	denied  error // why the ledger does not prove the snapshot, nil if it does

	stretches []stretch
	since     int // number of bytes after the last stretch

	misfit ledger.Seqno // the last signature whose root did not fit
	twice  bool         // the catch-up has begun again
}

// stretch is a part of the ledger that ends with a signature. Its root is over everything up to and
// including that.
type stretch struct {
	to   ledger.Seqno
	root ledger.Digest
}

// stretchBytes is the least size of a stretch. A stretch is kept in memory until its root is
// checked, and ends with the next signature after that size.
const stretchBytes = 4 << 20

// beginWith sets the snapshot to start from. It counts as not proven until the ledger proves it.
func (u *unproven) beginWith(c *snapshots.Choice) {
	u.choice, u.witness = c, c.Snapshot.Witness(c.Name)
	u.denied = fmt.Errorf("%w: the ledger ends before the transaction at %d, which should prove it",
		snapshot.ErrInvalid, u.witness.At)
}

// note remembers an entry that was checked but not applied. behind is the check after that entry.
func (u *unproven) note(c *prefix.Checked, behind *prefix.Prefix) {
	at := c.Entry.Seqno
	if at == u.witness.At {
		u.denied = u.witness.Check(c.Entry)
	}
	if u.since += len(c.Entry.Raw); c.Signature && u.since >= stretchBytes {
		u.stretches, u.since = append(u.stretches, stretch{at, behind.Root()}), 0
	}
}

// forget forgets the stretches that end after a seqno, whose entries are read again.
func (u *unproven) forget(after ledger.Seqno) {
	for n := len(u.stretches); n > 0 && u.stretches[n-1].to > after; n-- {
		u.stretches = u.stretches[:n-1]
	}
}

// proven applies the entries that the signature just checked has proven.
func (r *run) proven() error {
	u := r.unproven
	if u.denied != nil {
		r.Log.Warn("catch-up: the ledger does not know the snapshot, which is not used; the whole ledger is read", "file", u.choice.Path, "because", u.denied)
		r.origin, r.start, r.applied = prefix.Origin{}, 0, 0
		r.unproven = &unproven{}
		return r.again(errors.New("it continues after that snapshot"))
	}
	if err := r.write(); err != nil {
		return err
	}
	if u.choice != nil && !u.filled {
		if err := r.fill(u.choice); err != nil {
			return err
		}
		u.filled = true
	}
	r.Log.Info("catch-up: a signature proves the public ledger of before the recovery; applying it",
		"signature", r.signed.Last.String())
	check := r.checkFrom(r.origin)
	for _, s := range append(u.stretches, stretch{r.signed.Last.Seqno, r.check.Root()}) {
		if err := r.replay(check, s); err != nil {
			if own := (*ownError)(nil); errors.As(err, &own) {
				return err
			}
			if u.twice {
				return ofDisk(fmt.Errorf("its files change while this node reads them: start it again with a folder that nobody else writes to: %w", err))
			}
			return r.again(err)
		}
	}
	r.unproven = nil
	return nil
}

// replay reads a stretch again, from the files and, for the entries after them, from memory. It
// applies the stretch if the root is the same as the first time.
func (r *run) replay(check *prefix.Prefix, s stretch) error {
	var list []prefix.Checked
	keep := func(it chunk.Item) error {
		c, err := check.Entry(it.Raw)
		list = append(list, c)
		return err
	}
	for next := check.Last().Seqno + 1; next <= s.to; next = check.Last().Seqno + 1 {
		raw := bytes.Clone(r.held) // a copy, because the state keeps the bytes
		if written := r.sure.Last.Seqno; next <= written {
			var err error
			if raw, _, err = r.files.ReadRun(next, min(s.to, written), writeBytes); err != nil {
				return err
			}
		}
		if _, err := reader.Run(raw, next, keep); err != nil {
			return err
		}
	}
	if check.Root() != s.root {
		return fmt.Errorf("the entries up to %d are not those that were read before", s.to)
	}
	for i := range list {
		if err := r.apply(&list[i]); err != nil {
			return err
		}
	}
	return nil
}

// misfit handles a signed root from another node that does not fit the entries before it. The first
// time, the entries that are not certain are fetched again. If that does not help, the others are
// wrong, too: an attacker signed roots over forged entries. Then the catch-up begins again.
func (r *run) misfit() error {
	u, at := r.unproven, r.next()
	if u != nil && u.misfit == at {
		return r.again(fmt.Errorf("the root signed at %d is over another one", at))
	}
	if u != nil {
		u.misfit = at
	}
	r.doubt()
	return nil
}

// again begins the catch-up again, without the files that were in the ledger directory. Entries
// that this node fetched itself before it was trusted may be used a second time.
func (r *run) again(why error) error {
	r.Log.Warn("catch-up: what was read is not the ledger of this service; it is fetched again from other nodes", "because", why)
	for _, c := range r.cache {
		c.bad, c.from, c.to = r.unproven.twice || filepath.Base(c.at) != prefetched, 0, 0
	}
	r.unproven.twice = true
	if err := r.files.Close(); err != nil {
		return ofDisk(err)
	}
	if _, err := setAside(r.Dir, nil, nil, r.Log); err != nil {
		return ofDisk(err)
	}
	r.buffer = r.buffer[:0]
	r.goOn(r.origin)
	return r.resume(r.start)
}

// resume opens the files to go on after a seqno.
func (r *run) resume(last ledger.Seqno) (err error) {
	r.files, err = chunk.Resume(r.Dir, last, chunk.Options{
		NoSync: r.NoSync, Archives: chunk.Readable(r.Archives), Recovery: r.PublicOnly,
	})
	if err != nil {
		return ofDisk(err)
	}
	return nil
}
