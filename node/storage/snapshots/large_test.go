package snapshots

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"runtime"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/ledger/store"
	"concordat/tests/fixture"
)

var largeMiB = flag.Int("mib", 64, "the size of a large snapshot, which takes twice as much disk")

// largeValue is a private value that is easy to find.
var largeValue = bytes.Repeat([]byte("a private value."), 1<<16)

// hostileDisk shows a test what is written, and lets it change the sort's file.
type hostileDisk struct {
	chunk.FS
	written    func(path string, b []byte)
	beforeRead func(sort chunk.File, at int64)
}

func (d *hostileDisk) Create(path string) (chunk.File, error) {
	file, err := d.FS.Create(path)
	return &hostileFile{file, d, path}, err
}

type hostileFile struct {
	chunk.File
	disk *hostileDisk
	path string
}

func (f *hostileFile) WriteAt(b []byte, at int64) (int, error) {
	f.disk.written(f.path, b)
	return f.File.WriteAt(b, at)
}

func (f *hostileFile) ReadAt(b []byte, at int64) (int, error) {
	f.disk.beforeRead(f.File, at)
	return f.File.ReadAt(b, at)
}

// The host flips a bit of the sort's file before the first pass over it, or before the second. What
// it has seen of the snapshot by then is the beginning of the true one, so no IV has encrypted two
// plaintexts.
func TestTheHostLearnsNothingByChangingTheSort(t *testing.T) {
	s := newService(t)
	var rows []ledger.Write
	for i := range 20 {
		rows = append(rows, ledger.Write{Key: []byte{byte(i)}, Value: largeValue})
	}
	s.state.Apply(ledger.TxID{View: 2, Seqno: 9}, ledger.WriteSet{{Name: "t", Writes: rows}})
	attempt := func(changeInPass int) (seen []byte, err error) {
		pass := 0
		s.files.FS = &hostileDisk{FS: chunk.OS, written: func(path string, b []byte) {
			if bytes.Contains(b, largeValue[:16]) {
				t.Fatalf("%s has plaintext", path)
			}
			if !strings.HasSuffix(path, ".sort") {
				seen = append(seen, b...)
			}
		}, beforeRead: func(sort chunk.File, at int64) {
			if at != 0 {
				return
			}
			if pass++; pass == changeInPass {
				b := make([]byte, 1)
				fixture.Must(sort.ReadAt(b, 10<<20))(t)
				fixture.Must(sort.WriteAt([]byte{b[0] ^ 1}, 10<<20))(t)
			}
		}}
		d := s.due(9, true)
		s.gate <- struct{}{}
		_, _, err = s.maker().makeSnapshot(t.Context(), &d)
		return seen, err
	}
	var seen [2][]byte
	for i := range seen {
		var err error
		if seen[i], err = attempt(i + 1); !errors.As(err, new(*store.TamperError)) {
			t.Errorf("pass %d: %v", i+1, err)
		}
		fixture.Equal(t, len(s.listed()), 0, "files")
		fixture.Equal(t, s.claims, ledger.Digest{}, "evidence")
	}
	whole := fixture.Must(attempt(0))(t)
	fixture.Equal(t, len(seen[0]), 0, "bytes written before the tag is known")
	fixture.Equal(t, len(seen[1]) > 1<<20 && bytes.HasPrefix(whole, seen[1]), true, len(seen[1]))
	fixture.SlicesEqual(t, s.listed(), []string{"snapshot_9_10.committed"})
	s.unpinned()
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Makes a snapshot of -mib MiB as a node does, verifies it and reads each row.
func TestALargeSnapshotNeedsLittleMemory(t *testing.T) {
	s := newService(t)
	file := fixture.Must(s.files.createPending(snapshot.Name{Seqno: 1, Evidence: 2}))(t)
	defer file.abort()
	scratch := scratchFile{files: s.files, path: file.path + ".sort"}
	defer scratch.close()
	before, peak, calls := liveHeap(), int64(0), 0
	observe := func() error {
		if calls++; calls%16 == 0 {
			peak = max(peak, liveHeap()-before)
		}
		return nil
	}
	b := snapshot.NewBuilder(1, ledger.Digest{}, nil)
	b.NewScratch, b.Pause = scratch.create, observe
	b.BeginMap("t", 1)
	for i := range uint64(*largeMiB) {
		b.Add(binary.BigEndian.AppendUint64(nil, i), largeValue, i+1)
	}
	digest := fixture.Must(b.Finish(file, s.key))(t)

	read := fixture.Must(snapshot.Read(file.file))(t)
	fixture.Equal(t, read.Digest(), digest)
	seen := map[uint64]bool{}
	for next := Batches(fixture.Must(read.Open(s.key))(t)); observe() == nil; {
		part, ok, err := next()
		if fixture.Check(t, err); !ok {
			break
		}
		for _, row := range part.Puts {
			i := binary.BigEndian.Uint64(row.Key)
			if seen[i] = true; row.Version != i+1 || !bytes.Equal(row.Value, largeValue) {
				t.Fatalf("row %d differs", i)
			}
		}
	}
	fixture.Equal(t, len(seen), *largeMiB, "rows")
	t.Logf("%d bytes, with at most %d MiB of live heap", file.size, peak>>20)
	fixture.Equal(t, peak <= snapshot.MaxBuilderMemory, true, peak, "bytes of memory")
}
