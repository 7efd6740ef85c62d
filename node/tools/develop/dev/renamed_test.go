package dev

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// TestARunningNodeRenamesAFile: it does so between the listing and the reading of its folder.
func TestARunningNodeRenamesAFile(t *testing.T) {
	dir := t.TempDir()
	from := fixture.Dir(t, "ccf-services", "solo_js", "ledger")
	fixture.Check(t, os.CopyFS(dir, os.DirFS(from)))
	calls, read := 0, ledger.Seqno(0)
	err := withLedger([]string{dir}, func(d *chunk.Dir) error {
		if calls++; calls == 1 {
			was := d.Chunks()[0].Path
			now := filepath.Join(dir, "renamed")
			fixture.Check(t, os.Rename(was, now))
			defer os.Rename(now, was)
		}
		return d.Walk(1, func(it chunk.Item) error { read = it.Seqno; return nil })
	})
	if err != nil || calls != 2 || read < 50 {
		t.Errorf("%d calls, read up to %d, %v", calls, read, err)
	}
}
