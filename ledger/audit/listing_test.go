package audit

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
)

// A file that is moved while the directories are listed is in none of the first listings.
func TestAListingIsRepeatedUntilItIsStable(t *testing.T) {
	const name = "ledger_1-2.committed"
	archive, own, moved := t.TempDir(), t.TempDir(), false
	fixture.Write(t, filepath.Join(own, name), "")
	got := fixture.Must(listStable([]string{archive, own}, func(dir string) ([]os.DirEntry, error) {
		if dir == own && !moved {
			moved = true
			fixture.Check(t, os.Rename(filepath.Join(own, name), filepath.Join(archive, name)))
		}
		return os.ReadDir(dir)
	}))(t)
	fixture.Equal(t, len(got[0]), 1, "files in the archive")
	fixture.Equal(t, len(got[1]), 0, "files in the ledger directory")
}
