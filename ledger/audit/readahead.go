package audit

import (
	"encoding/binary"
	"os"
	"runtime"
	"slices"
	"sync"

	"concordat/ledger"
)

const (
	// blockBytes is how much of a file is read and prepared at once.
	blockBytes = 256 << 10
	// largeEntryBytes is the size from which entries are read one at a time. So entries of
	// gigabytes are never in memory together.
	largeEntryBytes = 4 << 20
)

// preparedEntry is an entry with everything that can be known of it without the entries before it.
type preparedEntry struct {
	raw []byte
	e   ledger.Entry
	err error // why it cannot be read
	// nextIsReadable is set only for a damaged entry: the next one begins where this one ends, or
	// the entries of the file end there.
	nextIsReadable bool
	leaf           ledger.Digest
	private        privateResult
	// writesServiceTable: the entry writes to a table of the service itself.
	writesServiceTable bool
	root               *signedRoot // nil unless it is a signature transaction
}

// reset prepares p for another entry. It does not clear the fields that parse overwrites: those are
// hundreds of bytes for each entry of a ledger.
func (p *preparedEntry) reset(raw []byte) {
	p.raw, p.err, p.nextIsReadable, p.private, p.writesServiceTable, p.root = raw, nil, false,
		privateResult{}, false, nil
}

func (p *preparedEntry) parse() bool {
	p.err = p.e.Parse(p.raw)
	return p.err == nil
}

// entryBlock is a run of whole entries. They may be used once done is closed.
type entryBlock struct {
	raw     []byte
	entries []preparedEntry
	done    chan struct{}
}

// blockPool keeps unused blocks for reuse. Unlike a sync.Pool it keeps them through a garbage
// collection, because they are few and large.
type blockPool struct {
	mu   sync.Mutex
	free []*entryBlock
}

func (f *blockPool) get() *entryBlock {
	f.mu.Lock()
	defer f.mu.Unlock()
	b := &entryBlock{}
	if n := len(f.free); n > 0 {
		b, f.free = f.free[n-1], f.free[:n-1]
	} else {
		b.raw = make([]byte, blockBytes)
	}
	b.done, b.entries = make(chan struct{}), b.entries[:0]
	return b
}

func (f *blockPool) put(b *entryBlock) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.free = append(f.free, b)
}

// readahead is a pipeline that reads and prepares a byte range of a file before its entries are
// visited. One goroutine reads and others prepare. At most five blocks for each core are in memory,
// and twice that where two files meet.
type readahead struct {
	from, end int64
	ordered   chan *entryBlock
	stop      chan struct{}
	running   sync.WaitGroup
}

// startReadahead starts the goroutines of a readahead. The caller must close it.
func (w *chunkWalker) startReadahead(handle *os.File, from, end int64, v entryVisitor) *readahead {
	workers := runtime.GOMAXPROCS(0)
	work := make(chan *entryBlock, workers)
	l := &readahead{
		from: from, end: end, ordered: make(chan *entryBlock, 2*workers), stop: make(chan struct{}),
	}
	l.running.Go(func() {
		defer close(work)
		defer close(l.ordered)
		w.readBlocks(handle, from, end, func(b *entryBlock) bool {
			return sendBlock(work, b, l.stop) && sendBlock(l.ordered, b, l.stop)
		})
	})
	for range workers + 1 { // one more than can run, for when one waits
		l.running.Go(func() {
			for b := range work {
				for i := range b.entries {
					v.prepareEntry(&b.entries[i])
				}
				close(b.done)
			}
		})
	}
	return l
}

func (l *readahead) close() {
	if l != nil {
		close(l.stop)
		l.running.Wait()
	}
}

func sendBlock(to chan<- *entryBlock, b *entryBlock, stop <-chan struct{}) bool {
	select {
	case to <- b:
		return true
	case <-stop:
		return false
	}
}

// prefetchedFile is a file that is opened, with its readahead running, while the one before it is
// still visited. So no core waits at the end of a file.
type prefetchedFile struct {
	handle    *os.File
	readahead *readahead
}

// prefetchFile opens a complete file. It reports no errors: for any other file it returns nil, and
// walkFile reports what is wrong.
func (w *chunkWalker) prefetchFile(f *chunkFile, v entryVisitor) *prefetchedFile {
	handle, err := os.Open(f.path)
	if err != nil {
		return nil
	}
	var head [fileHeaderSize]byte
	if _, err := handle.ReadAt(head[:], 0); err == nil {
		if end := binary.LittleEndian.Uint64(head[:]); end > fileHeaderSize && end < 1<<62 {
			return &prefetchedFile{handle, w.startReadahead(handle, fileHeaderSize, int64(end), v)}
		}
	}
	_ = handle.Close()
	return nil
}

func (e *prefetchedFile) close() {
	if e != nil {
		e.readahead.close()
		_ = e.handle.Close()
	}
}

// visitWithReadahead visits the entries of a file from an offset on, while the next ones are
// prepared. It ends with the file, or at an entry that is large or out of order, which it leaves to
// readEntry. It returns false if the visitor abandons the file.
func (w *chunkWalker) visitWithReadahead(c *chunkCursor, v entryVisitor,
	from int64) (to int64, ok bool) {
	l := c.readahead
	if c.readahead = nil; l == nil || l.from != from || l.end != c.end {
		l.close()
		l = w.startReadahead(c.handle, from, c.end, v)
	}
	defer l.close()
	for b := range l.ordered {
		<-b.done
		for i := range b.entries {
			if !w.visitEntry(c, v, &b.entries[i], from) {
				return from, false
			}
			from += int64(len(b.entries[i].raw))
		}
		w.pool.put(b)
	}
	return from, true
}

// readBlocks reads blocks until the entries end, or until one must be left to readEntry.
func (w *chunkWalker) readBlocks(handle *os.File, from, end int64, yield func(*entryBlock) bool) {
	for from < end {
		b := w.pool.get()
		size := b.readEntries(handle, from, end)
		if size == 0 || !yield(b) {
			return
		}
		from += size
	}
}

// readEntries reads as many whole entries as fit, at least one, and returns their size. It returns
// 0 if the first entry must be left to readEntry.
func (b *entryBlock) readEntries(handle *os.File, from, end int64) (size int64) {
	for {
		rest := b.raw[:min(int64(len(b.raw)), end-from)]
		if _, err := handle.ReadAt(rest, from); err != nil {
			return 0
		}
		var need uint64
		for len(rest) >= ledger.HeaderSize {
			h, err := ledger.ParseHeader(rest)
			if err != nil {
				return size
			}
			if need = h.Total(); need > uint64(len(rest)) {
				break
			}
			if len(b.entries) == cap(b.entries) {
				b.entries = slices.Grow(b.entries, 1)
			}
			b.entries = b.entries[:len(b.entries)+1]
			b.entries[len(b.entries)-1].reset(rest[:need:need])
			rest, size = rest[need:], size+int64(need)
		}
		if size > 0 || need <= uint64(len(b.raw)) || need > largeEntryBytes ||
			int64(need) > end-from {
			return size
		}
		b.raw = make([]byte, need)
	}
}
