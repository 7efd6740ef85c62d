package feed

import (
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/tools/follow/macstore"
	"concordat/tests/fixture"
)

// truncatingFile is a file that is emptied just before each write at an offset.
type truncatingFile struct{ chunk.File }

func (f truncatingFile) WriteAt(b []byte, at int64) (int, error) {
	if err := f.Truncate(0); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, at)
}

func TestATruncationJustBeforeAWriteLeavesNoHole(t *testing.T) {
	w := &feedFile{
		Outlet: &Outlet{Cursors: macstore.New(t.TempDir(), nil), FS: chunk.OS},
		name:   fixture.Save(t, "feed", LineStart+"2.1\"}\n"),
	}
	fixture.Check(t, w.openAndResume())
	defer w.close()
	w.file = truncatingFile{w.file}
	fixture.Check(t, w.appendLines([]byte("next\n"), ledger.TxID{View: 2, Seqno: 2}))
	fixture.Equal(t, string(fixture.File(t, w.name)), "next\n")
}
