package private

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sort"
	"sync"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
	"concordat/ledger/store"
)

// Errors of Run. All others come from the disk, or name a wrong position in the ledger, such as
// *prefix.ForgedError.
var (
	// ErrSecrets means that the secrets do not reach back to the first entry.
	ErrSecrets = errors.New("the older private data cannot be opened")
	// ErrRoot means that the last root is not the one that the node knows.
	ErrRoot = errors.New("the ledger that was read is another one")
)

// Replay says what to read.
type Replay struct {
	// Dir is the folder for the shadow's files, which only this process can read; "" keeps the
	// shadow in memory. Run empties the folder first.
	Dir string
	// Entries reads whole entries from first on, up to last or about maxBytes. It returns the seqno
	// after them as next. One goroutine calls it. The caller owns the bytes.
	Entries func(first, last ledger.Seqno, maxBytes int) (raw []byte, next ledger.Seqno, err error)
	// Secrets has the ledger secrets for all entries that are read, also those that the entries
	// announce: usually a prefix.ChainSecrets.
	Secrets prefix.Secrets
	ViewAt  func(ledger.Seqno) ledger.View
	Last    ledger.TxID   // T
	Root    ledger.Digest // over everything up to and including Last; zero if not known
	// Snapshot is where to start, nil for the beginning of the ledger.
	Snapshot *From
	// OnProgress, if set, is called now and then with the last seqno that was read, by the
	// goroutine of Run.
	OnProgress func(done, target ledger.Seqno)

	maxBufferBytes int // 0 is the usual
}

// From is a verified snapshot.
type From struct {
	Origin prefix.Origin
	// NextPart returns the next part of a private map, and false after the last one.
	NextPart func() (kv.MapBatch, bool, error)
}

// startOrigin returns where the replay begins.
func (r *Replay) startOrigin() (o prefix.Origin) {
	if r.Snapshot != nil {
		o = r.Snapshot.Origin
	}
	return o
}

// Run reads the ledger and returns the Shadow, which the caller must close. After an error, or the
// end of ctx, only empty files remain in Dir, which the next Run removes.
func (r *Replay) Run(ctx context.Context) (*Shadow, error) {
	if err := r.checkPreconditions(); err != nil {
		return nil, err
	}
	base, err := store.Open(store.Options{
		Dir: r.Dir, Bulk: true, CacheBytes: shadowCacheBytes, MemTableBytes: shadowMemTableBytes,
	})
	if err != nil {
		return nil, fmt.Errorf("private recovery: %w", err)
	}
	s := &Shadow{base: base, at: r.Last}
	if err := r.fillShadow(ctx, s); err != nil {
		return nil, fmt.Errorf("private recovery: %w", errors.Join(err, s.Close()))
	}
	return s, nil
}

// checkPreconditions returns an error, before anything is read, if the replay cannot succeed.
func (r *Replay) checkPreconditions() error {
	first, last := r.startOrigin().Last.Seqno+1, r.Last.Seqno
	if first > last+1 {
		return fmt.Errorf("private recovery: the snapshot is of %d, and the replay is to end at %d: begin with an older one", first-1, last)
	}
	n := sort.Search(int(last+1-first), func(i int) bool {
		_, ok := r.Secrets.At(first + ledger.Seqno(i))
		return ok
	})
	switch known := first + ledger.Seqno(n); {
	case known == first:
		return nil
	case known > last:
		return fmt.Errorf("%w: no ledger secret of the entries %d to %d is known: submit the members' recovery shares", ErrSecrets, first, last)
	default:
		return fmt.Errorf("%w: the oldest ledger secret that is known is that from %d on, so that %d to %d stay sealed: recover from a snapshot of %d or later, or with the ledger files in which the older secrets are stored",
			ErrSecrets, known, first, known-1, known-1)
	}
}

func (r *Replay) fillShadow(ctx context.Context, s *Shadow) error {
	ctx, stop := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	w := newShadowWriter(s, cmp.Or(r.maxBufferBytes, maxBufferBytes))
	if r.Snapshot != nil {
		if err := w.loadSnapshot(ctx, r.Snapshot); err != nil {
			return err
		}
	}
	all.Go(func() { w.writeLoop() })
	err := r.replayEntries(ctx, w)
	if err = errors.Join(err, w.finish(err == nil)); err != nil {
		return err
	}
	return ctx.Err()
}

// replayEntries checks all entries in order, and passes their changes to the writer.
func (r *Replay) replayEntries(ctx context.Context, w *shadowWriter) error {
	o := r.startOrigin()
	chain := prefix.New(o, r.Secrets, 0, r.ViewAt)
	err := reader.Read(ctx, r.entrySource(o.Last.Seqno+1), r.Secrets, func(e *reader.Entry) error {
		c, err := chain.VerifyPrepared(e.Prepared)
		if err != nil {
			return err
		}
		w.buffer.addWriteSet(c.Entry.Seqno, c.Writes)
		if r.OnProgress != nil {
			r.OnProgress(c.Entry.Seqno, r.Last.Seqno)
		}
		return w.flushIfFull(ctx)
	})
	if err != nil {
		return err
	}
	return r.verifyEnd(chain)
}

// entrySource reads the entries from a seqno on.
func (r *Replay) entrySource(first ledger.Seqno) reader.Source {
	return func(_ context.Context, f func(chunk.Item) error) error {
		for last := r.Last.Seqno; first <= last; {
			raw, next, err := r.Entries(first, last, blockBytes)
			if err != nil {
				return err
			}
			if next <= first || next > last+1 {
				return fmt.Errorf("the ledger gave entries %d to %d where those from %d on were asked for", first, next, first)
			}
			at, err := reader.SplitEntries(raw, first, f)
			if err != nil {
				return err
			}
			if at != next {
				return fmt.Errorf("the ledger gave %d entries where %d were asked for, from %d on",
					at-first, next-first, first)
			}
			first = next
		}
		return nil
	}
}

// verifyEnd compares the end of the ledger with what the node knows about it.
func (r *Replay) verifyEnd(chain *prefix.Prefix) error {
	switch {
	case chain.Last() != r.Last:
		return fmt.Errorf("%w: it ends with %v, and this node committed %v: restore the ledger files from another copy", ErrRoot, chain.Last(), r.Last)
	case !r.Root.IsZero() && chain.Root() != r.Root:
		return fmt.Errorf("%w: its root at %v is not the one that this node committed: restore the ledger files from another copy", ErrRoot, r.Last)
	}
	return nil
}
