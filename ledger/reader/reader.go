// Package reader reads a ledger that exists already: entries go from a Source, such as a folder or
// another node, through the check of package prefix, into a state, files or a report. Catch-up and
// both parts of a recovery use it. Package audit is separate on purpose, so that a mistake here
// does not hide itself.
//
// Goroutines, all ended when Read returns: one runs the Source, and some parse entries, check their
// tags and hash them ("ledger checks"). The caller of Read gets the entries in order.
package reader

import (
	"context"
	"runtime"
	"runtime/pprof"
	"sync"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
)

const (
	// blockBytes is how many bytes of entries a goroutine checks at once.
	blockBytes = 64 << 10
	// largeBlockBytes is the size of a block that must be done before the next entry is read.
	largeBlockBytes = 1 << 20
	// maxWorkers limits the memory: each goroutine that checks has two blocks.
	maxWorkers = 8
)

// Source passes entries to f in the order of the ledger. It ends with the first error of f. The
// bytes of the entries must not change afterwards.
type Source func(ctx context.Context, f func(chunk.Item) error) error

// DirSource is the Source of the entries in a folder from a seqno on.
func DirSource(d *chunk.Dir, from ledger.Seqno) Source {
	return func(_ context.Context, f func(chunk.Item) error) error { return d.Walk(from, f) }
}

// SplitEntries passes entries that lie back to back to f. The first one has seqno `at`. It returns
// the seqno after them.
func SplitEntries(run []byte, at ledger.Seqno,
	f func(chunk.Item) error) (next ledger.Seqno, err error) {
	for ; len(run) > 0; at++ {
		it := chunk.Item{Seqno: at}
		if it.Raw, run, err = ledger.Cut(run); err != nil {
			return at, prefix.Forgedf("the entry at %d cannot be read: %v", at, err)
		}
		if err := f(it); err != nil {
			return at, err
		}
	}
	return at, nil
}

// Entry is an entry on its way to Prefix.VerifyPrepared.
type Entry struct {
	chunk.Item
	*prefix.Prepared
}

// entryBlock has some consecutive entries. They may be read once prepared is closed. consumed is
// closed when the caller has had them.
type entryBlock struct {
	entries            []Entry
	bytes              int
	prepared, consumed chan struct{}
}

// Read passes the entries of a Source to f, in order, until one of them returns an error. Entries
// before an error of the Source are passed first. secrets may be nil.
func Read(ctx context.Context, from Source, secrets prefix.Secrets, f func(*Entry) error) error {
	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	workers := min(runtime.GOMAXPROCS(0), maxWorkers)
	// Each worker has two blocks: one that it checks, and the next one, so that it never waits.
	l := pipeline{make(chan *entryBlock, workers), make(chan *entryBlock, 2*workers), &entryBlock{}}
	sourceErr := make(chan error, 1)
	wg.Go(func() { sourceErr <- l.readSource(ctx, from) })
	for range workers {
		wg.Go(func() {
			pprof.Do(ctx, pprof.Labels("goroutine", "ledger checks"), func(context.Context) {
				l.prepareBlocks(secrets)
			})
		})
	}
	for b := range l.ordered {
		<-b.prepared
		if err := ctx.Err(); err != nil {
			return err
		}
		for i := range b.entries {
			if err := f(&b.entries[i]); err != nil {
				return err
			}
		}
		close(b.consumed)
	}
	return <-sourceErr
}

// pipeline has the blocks between the Source and the caller. A block is owned in turn by the
// Source's goroutine, which fills it, by one worker, which prepares it, and by the caller of Read.
type pipeline struct {
	work, ordered chan *entryBlock
	filling       *entryBlock // owned by the Source's goroutine
}

// readSource runs the Source, and sends its entries in blocks to the workers and to the caller.
func (l *pipeline) readSource(ctx context.Context, from Source) error {
	defer close(l.work)
	defer close(l.ordered)
	err := from(ctx, func(it chunk.Item) error {
		l.filling.entries = append(l.filling.entries, Entry{Item: it})
		if l.filling.bytes += len(it.Raw); l.filling.bytes < blockBytes {
			return nil
		}
		return l.sendBlock(ctx)
	})
	if failed := l.sendBlock(ctx); err == nil {
		err = failed
	}
	return err
}

func (l *pipeline) sendBlock(ctx context.Context) error {
	b := l.filling
	b.prepared, b.consumed = make(chan struct{}), make(chan struct{})
	l.filling = &entryBlock{entries: make([]Entry, 0, len(b.entries))}
	for _, to := range []chan *entryBlock{l.work, l.ordered} {
		select {
		case to <- b:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if b.bytes < largeBlockBytes {
		return nil
	}
	select {
	case <-b.consumed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *pipeline) prepareBlocks(secrets prefix.Secrets) {
	for b := range l.work {
		for i := range b.entries {
			b.entries[i].Prepared = prefix.Prepare(b.entries[i].Raw, secrets)
		}
		close(b.prepared)
	}
}
