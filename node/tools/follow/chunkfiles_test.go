package follow

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/secret"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
)

// manyFiles writes a ledger with two entries in each file.
func manyFiles(t *testing.T, dir string, files uint64) {
	w := fixture.Must(chunk.Open(dir, chunk.Options{NoSync: true}))(t)
	key := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{3}, secret.Size)))(t)
	for i := range 2 * files {
		flags := ledger.FlagChunkAfter
		if i%2 == 0 {
			flags = 0
		}
		raw, _, _, err := ledger.AppendEntry(nil, ledger.TxID{View: 2, Seqno: i + 1}, flags,
			ledger.Digest{}, entryWithWrite("public:t", "k", "v").Public.Writes, key)
		fixture.Check(t, err)
		fixture.Check(t, w.AppendCommitted(raw))
	}
	fixture.Check(t, w.Close())
}

func TestALongLedgerIsReadInWindows(t *testing.T) {
	const files = 3*ledgerdir.WindowFiles + 7
	dir := t.TempDir()
	m, folder := memdir.In(dir), &Folder{Dirs: []string{filepath.Join(dir, ledgerdir.Folder)}}
	manyFiles(t, folder.Dirs[0], files)
	walked := func(from ledger.Seqno) (next ledger.Seqno, err error) {
		next = from
		err = m.Walk()(from, func(e *ledger.Entry) error {
			fixture.Equal(t, e.Seqno, next)
			next++
			return nil
		})
		return next, err
	}
	for _, from := range []ledger.Seqno{1, 2, 2*ledgerdir.WindowFiles + 1, 2 * files, 2*files + 1} {
		fixture.Equal(t, fixture.Must(walked(from))(t), 2*files+1, from)
		next := from
		for n := uint64(1); n > 0; next += n {
			n = fixture.Must(chunk.CountEntries(fixture.Must(folder.Entries(t.Context(), next,
				0))(t)))(t)
			fixture.Equal(t, len(folder.mu.window.Chunks()) <= ledgerdir.WindowFiles+1, true, next)
		}
		fixture.Equal(t, next, 2*files+1, from)
	}
	fixture.Equal(t, len(fixture.Must(folder.ledgerDirs().OpenTail())(t).Chunks()),
		ledgerdir.TailFiles)

	// A gap between two windows is no end.
	gone := chunk.Name{First: 2*ledgerdir.WindowFiles + 3, Last: 2*ledgerdir.WindowFiles + 4,
		Committed: true}
	fixture.Check(t, os.Remove(filepath.Join(folder.Dirs[0], gone.String())))
	next, err := walked(1)
	fixture.Fails(t, err, "lacks the entries from 131 to 132")
	fixture.Equal(t, next, gone.First)
	has := fixture.Must(ledgerdir.ContiguousEnd(folder.Dirs[0],
		ledgerdir.RangeFrom(chunk.OS, 2*files)))(t)
	fixture.Equal(t, has, gone.First-1)
}
