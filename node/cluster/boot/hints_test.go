package boot

import (
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestDamagedHintsAreLeftOut(t *testing.T) {
	f := &Folders{Ledger: t.TempDir()}
	fixture.Equal(t, len(f.readHints()), 0)
	fixture.Write(t, f.hintsPath(), "a:1\r\n\xff\x00\n[::1]:2\nb")
	fixture.Equal(t, strings.Join(f.readHints(), " "), "a:1 [::1]:2")
	fixture.Write(t, f.hintsPath(), strings.Repeat("a:1\n", 1000))
	fixture.Equal(t, len(f.readHints()), maxSalvaged)
}

func TestABootNamesTheDamagedSnapshotOfAnArchivedLedger(t *testing.T) {
	const name = "snapshot_77_78.committed"
	f := layout{1: "-", 78: ""}.write(t, name)
	fixture.Check(t, read(t, f).err)
	flipByte(t, filepath.Join(f.Snapshots[0], name))
	fixture.Contains(t, new(Boot).ledgerObstacle(read(t, f)), name, "backup restore")
}
