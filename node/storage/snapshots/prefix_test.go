package snapshots

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// writeChunks writes 20 entries. The first 8 of them fill a chunk.
func writeChunks(t *testing.T) (dir string, w *chunk.Writer) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "ledger")
	w = fixture.Must(chunk.Open(dir, chunk.Options{}))(t)
	key := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{3}, secret.Size)))(t)
	for s := ledger.Seqno(1); s <= 20; s++ {
		var flags ledger.Flags
		if s == 8 {
			flags = ledger.FlagChunkAfter
		}
		value := bytes.Repeat([]byte{byte(s)}, int(s)*30)
		raw, _, _, err := ledger.AppendEntry(nil, ledger.TxID{View: 2, Seqno: s},
			flags, ledger.Digest{},
			ledger.WriteSet{{Name: "public:t", Writes: []ledger.Write{{
				Key: []byte("k"), Value: value,
			}}}}, key)
		if err == nil {
			err = w.Append(raw)
		}
		fixture.Check(t, err)
	}
	fixture.Check(t, w.Commit(16))
	return dir, w
}

// The prefix is a complete chunk with only committed entries. It stays the same after the file has
// grown and was completed.
func TestThePrefixOfAnOpenChunk(t *testing.T) {
	dir, w := writeChunks(t)
	chunks := NewChunks(filepath.Join(dir, "missing"), dir)
	name, err := chunks.PrefixOf(10, 16)
	if err != nil || name != "ledger_9-16.committed" {
		t.Fatalf("%s, %v", name, err)
	}
	first := readPrefix(t, chunks, name)
	copied := t.TempDir()
	fixture.Write(t, filepath.Join(copied, name), first)
	d, err := chunk.DirOptions{CommittedOnly: true}.Open(copied)
	if err != nil || d.First() != 9 || d.Last() != 16 || len(d.Damaged()) > 0 {
		t.Fatalf("%d to %d, %v, %v", d.First(), d.Last(), d.Damaged(), err)
	}
	for s := d.First(); s <= d.Last(); s++ {
		got, err := d.ReadEntry(s)
		want, werr := w.ReadEntry(s)
		if err != nil || werr != nil || !bytes.Equal(got, want) {
			t.Errorf("entry %d: %v, %v", s, err, werr)
		}
	}
	fixture.Check(t, w.Commit(20))
	if !bytes.Equal(readPrefix(t, chunks, name), first) {
		t.Error("the prefix changes with its file")
	}
	for _, c := range []struct{ seqno, signed ledger.Seqno }{{17, 16}, {3, 16}, {0, 16}} {
		if name, err := chunks.PrefixOf(c.seqno, c.signed); !errors.Is(err, ErrNotFound) {
			t.Errorf("%+v: %s, %v", c, name, err)
		}
	}
	for _, name := range []string{
		"ledger_9-17.committed", "ledger_9", "ledger_9-16", "ledger_10-16.committed",
		"../ledger_9-16.committed", "",
	} {
		if f, err := chunks.OpenPrefix(name, 16); !errors.Is(err, ErrNotFound) {
			t.Errorf("%s: %v, %v", name, f, err)
		}
	}
}

// readPrefix reads a prefix in several parts, as clients do.
func readPrefix(t *testing.T, chunks *Chunks, name string) []byte {
	t.Helper()
	f := fixture.Must(chunks.OpenPrefix(name, 16))(t)
	defer f.Close()
	var all []byte
	for at := int64(0); at < f.Size; at += 100 {
		part := fixture.Must(io.ReadAll(io.NewSectionReader(f, at, min(100, f.Size-at))))(t)
		all = append(all, part...)
	}
	if int64(len(all)) != f.Size {
		t.Fatalf("%d bytes of %d", len(all), f.Size)
	}
	return all
}

// A directory is listed only once, but new files are seen at once.
func TestALongLedgerIsListedOnce(t *testing.T) {
	dir := t.TempDir()
	write := func(first ledger.Seqno) {
		name := chunk.Name{First: first, Last: first + 9, Committed: true}.String()
		fixture.Write(t, filepath.Join(dir, name), "x")
	}
	const many = 1000
	for i := range ledger.Seqno(many) {
		write(1 + 10*i)
	}
	past := time.Now().Add(-time.Minute)
	fixture.Check(t, os.Chtimes(dir, past, past))
	chunks := NewChunks(dir)
	if n := testing.AllocsPerRun(10, func() {
		if name, err := chunks.ChunkOf(55); err != nil || name != "ledger_51-60.committed" {
			t.Errorf("%s, %v", name, err)
		}
	}); n > many/10 {
		t.Errorf("%v allocations to find one of %d chunks", n, many)
	}
	for i := range ledger.Seqno(20) {
		first := 1 + 10*(many+i)
		write(first)
		if _, err := chunks.ChunkOf(first); err != nil {
			t.Errorf("the chunk from %d is not seen: %v", first, err)
		}
	}
}
