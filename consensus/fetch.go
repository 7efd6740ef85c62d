package consensus

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"concordat/consensus/core"
	"concordat/ledger"
	"concordat/ledger/base/silence"
	"concordat/ledger/chunk"
)

const (
	// fetchIdleTimeout is how long a peer may send no bytes. A peer needs much less to read a
	// piece, and a connection that hangs is detected in this time.
	fetchIdleTimeout = 10 * time.Second
	// fetchReportInterval is the interval between log lines about the progress of a fetch.
	fetchReportInterval = 2 * time.Second
)

// errGapTooLarge means that the missing entries do not fit into memory.
var errGapTooLarge = errors.New("this node is too far behind the others to catch up while it runs; restart it, and it will join from the files")

// runFetch fetches entries that a follower lacks and that are no longer in the leader's log. A new
// request of the core replaces the running one.
func (r *Replica) runFetch() {
	var a fetchAttempts
	for {
		var recheck <-chan time.Time
		if a.fetched != nil {
			recheck = time.After(fetchIdleTimeout)
		}
		select {
		case <-r.quit:
			return
		case <-recheck:
			if r.Committed().Seqno >= a.fetched.first { // raft has brought the entries meanwhile
				a.fetched = nil
			}
		case <-r.wakeFetch:
		}
		if err := r.fetchPending(&a); err != nil {
			r.stopWithError(err)
			return
		}
	}
}

// fetchAttempts has the results of the fetches since the last success.
type fetchAttempts struct {
	failed     int
	overflowed bool // a peer sent more than fits
	// fetched has the entries that an interrupted fetch got; nil for none. They are committed, so
	// the next fetch goes on after them, whichever peer and leader it has.
	fetched *fetchBuffer
	// spoiled says that fetched entries were wrong. From then on no peer continues the entries of
	// another, since one with damaged files would spoil them in each of its turns.
	spoiled bool
}

// recordFailure decides what the next fetch keeps. A peer that has brought entries is asked again.
func (a *fetchAttempts) recordFailure(interrupted bool, hadBytes int) {
	if !interrupted {
		a.fetched, a.spoiled = nil, true
	} else if !a.fetched.refused && len(a.fetched.entries) > hadBytes {
		return
	}
	if a.failed++; a.spoiled {
		a.fetched = nil
	}
}

// bufferFor returns the buffer into which a fetch continues.
func (a *fetchAttempts) bufferFor(f *core.Fetch, maxBytes int) *fetchBuffer {
	if b := a.fetched; b == nil || b.refused || b.first != f.From || b.next > f.To.Last.Seqno+1 {
		a.fetched = &fetchBuffer{maxBytes: maxBytes, first: f.From, next: f.From}
	}
	a.fetched.last = f.To.Last.Seqno
	return a.fetched
}

// fetchPending fetches until the core has no request left.
func (r *Replica) fetchPending(a *fetchAttempts) error {
	for {
		var f *core.Fetch
		r.withCore(func(*core.Core) { f, r.mu.fetch = r.mu.fetch, nil })
		if f == nil {
			return nil
		}
		peer := r.pickFetchPeer(f, a.failed)
		buf := a.bufferFor(f, r.cfg.FetchBytes)
		had := len(buf.entries)
		err := r.fetchGap(buf, peer)
		interrupted := err != nil
		if errors.Is(err, errGapTooLarge) {
			if a.overflowed { // two peers sent too much, or the only one did
				return err
			}
			a.overflowed = true
		}
		if err == nil {
			err = r.verifyFetched(buf)
		}
		if err == nil {
			err = r.installFetched(f, peer, buf.entries)
		}
		if err == nil {
			*a = fetchAttempts{}
		} else if !errors.Is(err, core.ErrStale) {
			a.recordFailure(interrupted, had)
			r.log.Warn("entries that this node lacks could not be fetched; it asks again",
				"peer", peer, "first", f.From, "last", f.To.Last.Seqno, "err", err)
			r.withCore(func(c *core.Core) { c.FetchFailed(f) })
		}
	}
}

// pickFetchPeer returns the peer to fetch from: the one that made the offer, and after a failure
// the others in turn, since its files may be missing or damaged.
func (r *Replica) pickFetchPeer(f *core.Fetch, failed int) uint64 {
	list := []uint64{f.Peer}
	for _, id := range f.To.Group.Voters {
		if id != f.Peer && id != r.cfg.ID {
			list = append(list, id)
		}
	}
	return list[failed%len(list)]
}

// installFetched lets the core check the fetched entries and continue after them.
func (r *Replica) installFetched(f *core.Fetch, peer uint64, entries []byte) error {
	from, err := r.now(), ErrStopped
	r.withCore(func(c *core.Core) { err = c.Install(f, entries) })
	if err == nil {
		r.log.Info("this node has caught up from a peer", "peer", peer, "first", f.From,
			"last", f.To.Last.Seqno,
			"bytes", len(entries), "installed_in",
			(r.now() - from).Round(time.Millisecond).String())
	}
	return err
}

// verifyFetched checks the signatures of the last signature transaction, which covers everything
// before it. The core checks that the signed root is that of these entries. A peer's disk is not
// trusted, so after a bad signature the entries are only fetched again.
func (r *Replica) verifyFetched(buf *fetchBuffer) error {
	e, err := ledger.ParseEntry(buf.entries[buf.lastOffset:])
	if err != nil {
		return err
	}
	root, err := signedRoot(e)
	if err != nil {
		return err
	}
	return r.cfg.Verifier.Verify(e.ID(), root, e.Public.Writes)
}

// signedRoot returns the root that a signature transaction says it signs.
func signedRoot(e *ledger.Entry) (root ledger.Digest, err error) {
	for _, w := range e.Public.Writes {
		if w.Name != core.SignaturesTable || len(w.Writes) == 0 {
			continue
		}
		var row struct{ Root string }
		if err := json.Unmarshal(w.Writes[0].Value, &row); err != nil {
			return root, fmt.Errorf("the signature at %v cannot be read: %w", e.ID(), err)
		}
		b, err := hex.DecodeString(row.Root)
		if err == nil && len(b) == len(root) {
			return ledger.Digest(b), nil
		}
	}
	return root, fmt.Errorf("the entry %v, which is to be the last, is no signature", e.ID())
}

// fetchGap collects the entries that a buffer still lacks.
func (r *Replica) fetchGap(buf *fetchBuffer, peer uint64) error {
	if buf.next > buf.last {
		return nil
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	go r.watchFetch(ctx, cancel)
	ctx, timer := silence.WithTimeout(ctx, fetchIdleTimeout)
	defer timer.Stop()
	began, reported, had := r.now(), r.now(), len(buf.entries)
	err := r.cfg.Transport.Fetch(ctx, peer, buf.next, buf.last, func(entries []byte) error {
		timer.Progress()
		err := buf.appendEntries(entries)
		buf.refused = err != nil
		if now := r.now(); err == nil && now-reported >= fetchReportInterval {
			reported = now
			r.log.Info("fetching entries that this node lacks", "peer", peer,
				"seqno", buf.next-1, "to", buf.last, "bytes", len(buf.entries),
				"mb_per_second", float64(len(buf.entries)-had)/1e6/(now-began).Seconds())
		}
		return err
	})
	switch {
	case buf.overflowed:
		return fmt.Errorf("%w: it lacks entries %d to %d, and %d bytes only reach %d",
			errGapTooLarge, buf.first, buf.last, buf.maxBytes, buf.next-1)
	case err != nil && context.Cause(ctx) != nil:
		return context.Cause(ctx)
	case err != nil:
		return err
	case buf.next != buf.last+1:
		return fmt.Errorf("the peer sent entries up to %d of %d", buf.next-1, buf.last)
	}
	return nil
}

// watchFetch ends a fetch when the replica stops, or when the core requests another one.
func (r *Replica) watchFetch(ctx context.Context, cancel context.CancelCauseFunc) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.quit:
			cancel(ErrStopped)
			return
		case <-r.wakeFetch: // for the same fetch, or for another one
			another := false
			r.withCore(func(*core.Core) { another = r.mu.fetch != nil })
			if another {
				cancel(core.ErrStale)
				notify(r.wakeFetch) // in case the fetch has just ended by itself
				return
			}
		}
	}
}

// fetchBuffer collects the fetched entries of one gap.
type fetchBuffer struct {
	maxBytes          int
	first, next, last ledger.Seqno
	entries           []byte
	lastOffset        int // offset of the last of them
	// refused says that a piece was not taken, and overflowed that it was too large for that.
	refused, overflowed bool
}

// appendEntries adds a piece of whole entries. It only reads their headers.
func (b *fetchBuffer) appendEntries(piece []byte) error {
	if len(b.entries)+len(piece) > b.maxBytes {
		b.overflowed = true
		return errGapTooLarge
	}
	for rest := piece; len(rest) > 0; b.next++ {
		b.lastOffset = len(b.entries) + len(piece) - len(rest)
		var err error
		if _, rest, err = ledger.Cut(rest); err != nil {
			return fmt.Errorf("the peer sent other data than entry %d", b.next)
		}
		if b.next > b.last {
			return fmt.Errorf("the peer sent more entries than were asked for, which was up to %d",
				b.last)
		}
	}
	b.entries = append(b.entries, piece...)
	return nil
}

// ReadRange returns entries from first on, back to back, for a peer that fetches. It returns
// entries up to last, or up to what the group has committed (core.GroupCommit), about maxBytes but
// at least one. next is the seqno after them. Bytes from files are not authenticated; the peer
// checks them.
func (r *Replica) ReadRange(first, last ledger.Seqno, maxBytes int) (entries []byte,
	next ledger.Seqno, err error) {
	r.withCore(func(c *core.Core) { last = c.LastForPeer(last) })
	runs, next, err := r.readRuns(first, last, maxBytes)
	return bytes.Join(runs, nil), next, err
}

// ReadRuns is ReadRange for clients: it ends at Committed, and makes no copy. The runs follow each
// other, and must not be changed.
func (r *Replica) ReadRuns(first, last ledger.Seqno, maxBytes int) (runs [][]byte,
	next ledger.Seqno, err error) {
	return r.readRuns(first, min(last, r.Committed().Seqno), maxBytes)
}

func (r *Replica) readRuns(first, last ledger.Seqno, maxBytes int) (runs [][]byte,
	next ledger.Seqno, err error) {
	if first == 0 || first > last {
		return nil, first, fmt.Errorf("%w: %d", ErrUncommitted, first)
	}
	size := 0
	for next = first; next <= last; {
		run, to, err := r.readRun(next, last, maxBytes-size)
		if errors.Is(err, chunk.ErrNotFound) && size > 0 {
			break // a gap between files, which another node may fill
		}
		if err != nil {
			return nil, first, err
		}
		if size+len(run) <= maxBytes {
			runs, size, next = append(runs, run), size+len(run), to+1
			continue
		}
		rest := run
		for ; next <= to && len(rest) > 0; next++ {
			one, after, err := ledger.Cut(rest)
			if err != nil {
				return nil, first, fmt.Errorf("the ledger entry %d cannot be read: %w", next, err)
			}
			if size > 0 && size+len(one) > maxBytes {
				last = next - 1
				break
			}
			size, rest = size+len(one), after
		}
		runs = append(runs, run[:len(run)-len(rest)])
	}
	return runs, next, nil
}

// readRun reads some entries from s on, at least one: the rest of the segment if it is in memory,
// otherwise entries from one file.
func (r *Replica) readRun(s, last ledger.Seqno, maxBytes int) (run []byte,
	to ledger.Seqno, err error) {
	var first ledger.Seqno
	var count int
	if !r.withCore(func(c *core.Core) { run, first, count = c.Segment(s) }) {
		return nil, 0, ErrStopped
	}
	if run == nil {
		return r.disk.Ledger.ReadRun(s, last, maxBytes)
	}
	if run, err = skipEntries(run, first, s); err != nil {
		return nil, 0, err
	}
	if to = first + uint64(count) - 1; to <= last {
		return run, to, nil
	}
	rest, err := skipEntries(run, s, last+1)
	return run[:len(run)-len(rest)], last, err
}

// skipEntries returns the entries from a seqno on, of a run that begins with first.
func skipEntries(run []byte, first, from ledger.Seqno) (_ []byte, err error) {
	for ; first < from; first++ {
		if _, run, err = ledger.Cut(run); err != nil {
			return nil, fmt.Errorf("the ledger entry %d cannot be read: %w", first, err)
		}
	}
	return run, nil
}
