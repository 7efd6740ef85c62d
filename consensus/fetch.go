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
	"concordat/ledger/chunk"
)

const (
	// fetchPatience is how long a peer may send nothing. A peer needs much less to read a piece,
	// and a connection that hangs is detected in this time.
	fetchPatience = 10 * time.Second
	// fetchReport is the time between two log lines about the progress of a fetch.
	fetchReport = 2 * time.Second
)

// errGap means that the missing entries do not fit into memory.
var errGap = errors.New("this node is too far behind the others to catch up while it runs; restart it, and it will join from the files")

// runFetch gets entries that a follower lacks and that are no longer in the leader's log. A new
// request of the core replaces the running one.
func (r *Replica) runFetch() {
	var a attempts
	for {
		select {
		case <-r.quit:
			return
		case <-r.wakeFetch:
		}
		if err := r.fetchAll(&a); err != nil {
			r.fail(err)
			return
		}
	}
}

// attempts has the results of the fetches since the last success.
type attempts struct {
	failed int
	full   bool // a peer sent more than fits
}

// fetchAll fetches until the core has no request left.
func (r *Replica) fetchAll(a *attempts) error {
	for {
		var f *core.Fetch
		r.locked(func(*core.Core) { f, r.mu.fetch = r.mu.fetch, nil })
		if f == nil {
			return nil
		}
		peer := r.source(f, a.failed)
		g, err := r.fetchOne(f, peer)
		if errors.Is(err, errGap) {
			if a.full { // two peers sent too much, or the only one did
				return err
			}
			a.full = true
		}
		if err == nil {
			err = r.verifyFetched(g)
		}
		if err == nil {
			err = r.install(f, peer, g.entries)
		}
		if err == nil {
			*a = attempts{}
		} else if !errors.Is(err, core.ErrStale) {
			a.failed++
			r.log.Warn("entries that this node lacks could not be fetched; it asks again",
				"peer", peer, "first", f.From, "last", f.To.Last.Seqno, "err", err)
			r.locked(func(c *core.Core) { c.FetchFailed(f) })
		}
	}
}

// source returns the peer to ask: the one that made the offer, and after a failure the others in
// turn, since its files may be missing or damaged.
func (r *Replica) source(f *core.Fetch, failed int) uint64 {
	list := []uint64{f.Peer}
	for _, id := range f.To.Group.Voters {
		if id != f.Peer && id != r.cfg.ID {
			list = append(list, id)
		}
	}
	return list[failed%len(list)]
}

// install lets the core check the fetched entries and continue after them.
func (r *Replica) install(f *core.Fetch, peer uint64, entries []byte) error {
	from, err := r.now(), ErrStopped
	r.locked(func(c *core.Core) { err = c.Install(f, entries) })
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
func (r *Replica) verifyFetched(g *gathering) error {
	e, err := ledger.ParseEntry(g.entries[g.lastAt:])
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

// fetchOne collects the entries of one gap in memory.
func (r *Replica) fetchOne(f *core.Fetch, peer uint64) (*gathering, error) {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	watch := make(chan struct{})
	defer close(watch)
	progress := make(chan struct{}, 1)
	go r.watchFetch(cancel, progress, watch)
	g := &gathering{limit: r.cfg.FetchBytes, next: f.From, last: f.To.Last.Seqno, started: r.now(),
		now: r.now, report: func(g *gathering) {
			r.log.Info("fetching entries that this node lacks", "peer", peer,
				"seqno", g.next-1, "to", g.last,
				"bytes", len(g.entries), "mb_per_second", g.rate())
		}}
	err := r.cfg.Transport.Fetch(ctx, peer, f.From, f.To.Last.Seqno, func(entries []byte) error {
		ring(progress)
		return g.add(entries)
	})
	switch {
	case g.full:
		return nil, fmt.Errorf("%w: it lacks entries %d to %d, and %d bytes only reach %d", errGap,
			f.From, g.last, g.limit, g.next-1)
	case err != nil && context.Cause(ctx) != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, err
	case g.next != g.last+1:
		return nil, fmt.Errorf("the peer sent entries up to %d of %d", g.next-1, g.last)
	}
	return g, nil
}

// watchFetch ends a fetch when the replica stops, when no entries come for a long time, or when the
// core requests another one.
func (r *Replica) watchFetch(cancel context.CancelCauseFunc, progress, done <-chan struct{}) {
	patience := time.NewTimer(fetchPatience)
	defer patience.Stop()
	for {
		select {
		case <-done:
			return
		case <-r.quit:
			cancel(ErrStopped)
			return
		case <-progress:
			patience.Reset(fetchPatience)
		case <-patience.C:
			cancel(fmt.Errorf("the peer sent nothing for %v", fetchPatience))
			return
		case <-r.wakeFetch: // for the same fetch, or for another one
			another := false
			r.locked(func(*core.Core) { another = r.mu.fetch != nil })
			if another {
				cancel(core.ErrStale)
				return
			}
		}
	}
}

// gathering has the entries of one gap so far.
type gathering struct {
	limit      int
	next, last ledger.Seqno
	entries    []byte
	lastAt     int // offset of the last of them
	full       bool

	started, reported time.Duration
	now               func() time.Duration
	report            func(*gathering)
}

// add adds a piece of whole entries. It only reads their headers.
func (g *gathering) add(piece []byte) error {
	if len(g.entries)+len(piece) > g.limit {
		g.full = true
		return errGap
	}
	for rest := piece; len(rest) > 0; g.next++ {
		g.lastAt = len(g.entries) + len(piece) - len(rest)
		var err error
		if _, rest, err = ledger.Cut(rest); err != nil {
			return fmt.Errorf("the peer sent other data than entry %d", g.next)
		}
		if g.next > g.last {
			return fmt.Errorf("the peer sent more entries than were asked for, which was up to %d",
				g.last)
		}
	}
	g.entries = append(g.entries, piece...)
	if now := g.now(); now-max(g.started, g.reported) >= fetchReport {
		g.reported = now
		g.report(g)
	}
	return nil
}

func (g *gathering) rate() float64 {
	return float64(len(g.entries)) / 1e6 / max((g.now()-g.started).Seconds(), 1e-3)
}

// ReadRange returns entries from first on, back to back, for a peer that fetches. It returns
// entries up to last, or up to what the group has committed (core.Reached), about maxBytes but at
// least one. next is the seqno after them. Bytes from files are not authenticated; the peer checks
// them.
func (r *Replica) ReadRange(first, last ledger.Seqno, maxBytes int) (entries []byte,
	next ledger.Seqno, err error) {
	r.locked(func(c *core.Core) { last = c.LastForPeer(last) })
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
	if !r.locked(func(c *core.Core) { run, first, count = c.Segment(s) }) {
		return nil, 0, ErrStopped
	}
	if run == nil {
		return r.disk.Ledger.ReadRun(s, last, maxBytes)
	}
	if run, err = skip(run, first, s); err != nil {
		return nil, 0, err
	}
	if to = first + uint64(count) - 1; to <= last {
		return run, to, nil
	}
	rest, err := skip(run, s, last+1)
	return run[:len(run)-len(rest)], last, err
}

// skip returns the entries from a seqno on, of a run that begins with first.
func skip(run []byte, first, from ledger.Seqno) (_ []byte, err error) {
	for ; first < from; first++ {
		if _, run, err = ledger.Cut(run); err != nil {
			return nil, fmt.Errorf("the ledger entry %d cannot be read: %w", first, err)
		}
	}
	return run, nil
}
