package store

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"concordat/ledger"
	"concordat/ledger/kv"
)

// Options set the directory of the spill files and the memory that may be used. The zero value
// keeps everything in memory.
type Options struct {
	// Dir is the directory of the spill files; "" keeps them in memory too. It is created if
	// needed, and earlier spill files in it are removed. A directory with anything else in it is
	// refused, because it is probably a mistake.
	Dir string
	// CacheBytes bounds Pebble's cache of plaintext blocks.
	CacheBytes int64
	// MemTableBytes is the size of one memtable.
	MemTableBytes uint64
	// Bulk is for a base that is written in large batches and read once, from end to end. It merges
	// tables only when there are many.
	Bulk bool
	// Rand is the source of the file keys. Nil means the system's.
	Rand io.Reader
	// ShouldRetry is called with an error of writing a spill file, on a goroutine that may wait. If
	// it returns true, the write is retried with the same bytes. Nil: every error is final.
	ShouldRetry func(error) bool
	// AwaitSpace, if set, is called before a spill file grows by so many bytes, and may wait.
	AwaitSpace func(bytes int64)
	// Disk is shared by the bases on one disk. Nil gives the base one of its own.
	Disk *Disk
}

// Base is a kv.Base in Pebble.
type Base struct {
	// db is a *pebble.DB, which dbOf returns. No field or method of Base may name a type of
	// Pebble: every package that reaches Base would compile Pebble's generic trees once more.
	db         any
	spill      *spillFS // nil in memory
	disk       *Disk
	waits      writeWaits
	keyBuffers sync.Pool
	failure    atomic.Pointer[error]
	unlockDir  func() error // of the directory
	closing    sync.Once
}

var _ kv.Base = (*Base)(nil)

func dbOf(b *Base) *pebble.DB { return b.db.(*pebble.DB) }

// rootDir is the directory that Pebble uses inside its file system.
const rootDir = "state"

// Open returns an empty base.
func Open(o Options) (*Base, error) {
	if o.Dir == "" {
		return openOn(nil, func() error { return nil }, o)
	}
	host, err := openDir(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("open the spill directory: %w", err)
	}
	return openOn(host, host.close, o)
}

// openOn opens a base whose tables are on host, or in memory if that is nil.
func openOn(host hostFS, unlockDir func() error, o Options) (_ *Base, err error) {
	b := &Base{unlockDir: unlockDir, disk: cmp.Or(o.Disk, new(Disk))}
	b.keyBuffers.New = func() any { return new([]byte) }
	var fs vfs.FS = vfs.NewMem()
	if host != nil {
		b.spill = newSpillFS(timedHost{host, b.disk}, cmp.Or(o.Rand, rand.Reader), b.recordFailure)
		if o.ShouldRetry != nil {
			b.spill.shouldRetry = o.ShouldRetry
		}
		b.spill.awaitSpace = o.AwaitSpace
		fs = b.spill
	}
	if b.db, err = pebble.Open(rootDir, pebbleOptions(b, o, fs)); err != nil {
		return nil, errors.Join(fmt.Errorf("open the state store: %w", err), b.unlockDir())
	}
	return b, nil
}

func pebbleOptions(b *Base, o Options, fs vfs.FS) *pebble.Options {
	if o.CacheBytes == 0 {
		o.CacheBytes = DefaultCacheBytes
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = DefaultMemTableBytes
	}
	p := &pebble.Options{
		FS:                          fs,
		CacheSize:                   o.CacheBytes,
		DisableWAL:                  true,
		FormatMajorVersion:          pebble.FormatNewest,
		MemTableSize:                o.MemTableBytes,
		MemTableStopWritesThreshold: 4,
		MaxOpenFiles:                cmp.Or(b.disk.TablesPerBase, maxOpenFiles),
		L0CompactionThreshold:       maxL0Tables,
		MaxManifestFileSize:         maxManifestBytes,
		// WriteDelay slows the flusher long before. It spares the loading of a snapshot.
		L0StopWritesThreshold: 1000,
		Logger:                silentLogger{b},
		EventListener: &pebble.EventListener{
			BackgroundError: b.recordFailure,
			WriteStallBegin: b.waits.beginStall,
			WriteStallEnd:   b.waits.endStall,
			DataCorruption:  func(i pebble.DataCorruptionInfo) { b.recordFailure(i.Details) },
		},
	}
	if o.Bulk {
		p.L0CompactionThreshold = maxL0TablesBulk
	} else { // the second compaction begins at ten sublevels, before the writer has to pause
		p.CompactionConcurrencyRange = func() (lower, upper int) { return 1, 2 }
	}
	// Compression would tell the disk's owner about the content, and costs more than it saves.
	p.ApplyCompressionSettings(func() pebble.DBCompressionSettings {
		return pebble.DBCompressionNone
	})
	for i := range p.TargetFileSizes {
		p.TargetFileSizes[i] = tableBytes
	}
	for i := range p.Levels {
		p.Levels[i].FilterPolicy = bloom.FilterPolicy(bloomBits)
	}
	p.Experimental.FileCacheShards = 4
	return p
}

// silentLogger keeps Pebble from writing logs and from ending the process.
type silentLogger struct{ b *Base }

func (silentLogger) Infof(string, ...any)  {}
func (silentLogger) Errorf(string, ...any) {}

// Fatalf is called for broken invariants of Pebble. It does not return.
func (q silentLogger) Fatalf(format string, args ...any) {
	err := fmt.Errorf("pebble: "+format, args...)
	q.b.recordFailure(err)
	panic(err)
}

// recordFailure makes every later use of the base an error.
func (b *Base) recordFailure(err error) { b.failure.CompareAndSwap(nil, &err) }

func (b *Base) firstFailure() error {
	if err := b.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// pebbleGetter is implemented by the database and its snapshots.
type pebbleGetter interface {
	Get(key []byte) (value []byte, closer io.Closer, err error)
}

// Get implements kv.Base.
func (b *Base) Get(dst []byte, mapName string, key []byte) ([]byte, ledger.Seqno, bool, error) {
	return b.getFrom(dbOf(b), dst, mapName, key)
}

func (b *Base) getFrom(from pebbleGetter, dst []byte, mapName string, key []byte) ([]byte,
	ledger.Seqno, bool, error) {
	if err := b.firstFailure(); err != nil {
		return dst, 0, false, err
	}
	buf := b.keyBuffers.Get().(*[]byte)
	defer b.keyBuffers.Put(buf)
	*buf = appendEntryKey((*buf)[:0], mapName, key)
	found, closer, err := from.Get(*buf)
	if errors.Is(err, pebble.ErrNotFound) {
		return dst, 0, false, nil
	}
	if err != nil {
		return dst, 0, false, fmt.Errorf("read map %q: %w", mapName, err)
	}
	version, value, err := splitValue(found)
	dst = append(dst, value...)
	return dst, version, err == nil, errors.Join(err, closer.Close())
}

// Write implements kv.Base.
func (b *Base) Write(batch kv.Batch) error {
	if err := b.firstFailure(); err != nil {
		return err
	}
	w := dbOf(b).NewBatchWithSize(encodedSize(batch))
	defer w.Close() //nolint:errcheck // its memory only
	var key, value []byte
	var err error
	for i := 0; i < len(batch) && err == nil; i++ {
		key, value, err = encodeMap(w, &batch[i], key, value)
	}
	if err == nil {
		err = commitBatch(b, w)
	}
	if err != nil {
		return fmt.Errorf("write the state: %w", err)
	}
	return b.firstFailure()
}

// commitBatch counts as an operation on the disk, since it waits while all memtables wait for that.
func commitBatch(b *Base, w *pebble.Batch) error {
	defer b.disk.end(b.disk.begin())
	b.waits.unpacedBytes.Add(int64(w.Len()))
	return w.Commit(pebble.NoSync)
}

// encodedSize returns an upper bound for the size of a batch, so that its memory does not grow.
func encodedSize(batch kv.Batch) int {
	const perRow = 1 + 2*binary.MaxVarintLen32 + 8 // kind, lengths, version
	n := 12                                        // Pebble's own header
	for i := range batch {
		m := &batch[i]
		name := len(appendName(nil, m.Name, endOfName))
		n += 2*perRow + 8 + name
		for j := range m.Puts {
			n += perRow + name + len(m.Puts[j].Key) + len(m.Puts[j].Value)
		}
		for _, k := range m.Deletes {
			n += perRow + name + len(k)
		}
	}
	return n
}

// encodeMap uses the caller's scratch memory, and returns it.
func encodeMap(w *pebble.Batch, m *kv.MapBatch, key, value []byte) (_, _ []byte, err error) {
	key, value = appendMapKey(key[:0], m.Name), appendMapRow(value[:0], m.Row)
	if err = w.Set(key, value, nil); err != nil {
		return nil, nil, err
	}
	key = appendName(key[:0], m.Name, endOfName)
	prefix := len(key)
	for i := range m.Puts {
		p := &m.Puts[i]
		op := w.SetDeferred(prefix+len(p.Key), 8+len(p.Value))
		copy(op.Key, key[:prefix])
		copy(op.Key[prefix:], p.Key)
		binary.LittleEndian.PutUint64(op.Value, p.Version)
		copy(op.Value[8:], p.Value)
		if err = op.Finish(); err != nil {
			return nil, nil, err
		}
	}
	for _, k := range m.Deletes {
		key = append(key[:prefix], k...)
		if err = w.Delete(key, nil); err != nil {
			return nil, nil, err
		}
	}
	return key, value, nil
}

// Compact merges all tables into one level. Reads go on meanwhile. It helps after a large Load,
// because otherwise each read would search all its tables for a while.
func (b *Base) Compact(ctx context.Context) error {
	if err := b.firstFailure(); err != nil {
		return err
	}
	if err := dbOf(b).Compact(ctx, []byte{0}, []byte{0xff}, true); err != nil {
		return fmt.Errorf("compact the state: %w", err)
	}
	return b.firstFailure()
}

// ErrClosed is the error of every use after Close.
var ErrClosed = errors.New("the state store is closed")

// Close implements kv.Base. Views must have been closed; a second call does nothing.
func (b *Base) Close() (err error) {
	b.closing.Do(func() {
		b.recordFailure(ErrClosed)
		err = errors.Join(dbOf(b).Close(), b.unlockDir())
	})
	return err
}

// Stats are figures for dashboards.
type Stats struct {
	SpillFiles  int
	SpillBytes  int64 // on disk, blocks and their tags
	CacheHits   int64
	CacheMisses int64
	MemTables   uint64 // bytes
}

// Stats returns the current figures.
func (b *Base) Stats() Stats {
	m := dbOf(b).Metrics()
	st := Stats{
		CacheHits: m.BlockCache.Hits, CacheMisses: m.BlockCache.Misses, MemTables: m.MemTable.Size,
	}
	if b.spill != nil {
		st.SpillFiles, st.SpillBytes = b.spill.diskUsage()
	}
	return st
}

// Err returns why the base can no longer be used: a failed disk, a block that was changed, or
// Close. It is nil while all is well.
func (b *Base) Err() error { return b.firstFailure() }
