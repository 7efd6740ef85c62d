package snapshots

import (
	"path/filepath"
	"testing"

	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

func TestRecordedSnapshotsAreIntact(t *testing.T) {
	for _, r := range allRecorded(t) {
		fixture.NoError(t, CheckIntact(chunk.OS, r.path))
	}
}

func TestADamagedSnapshotGivesWayOnlyToAGoodOne(t *testing.T) {
	const bad, newer = "snapshot_70_71.committed", "snapshot_115_116.committed"
	name, _ := snapshot.ParseName(bad)
	for _, step := range []struct {
		good   string
		isHere bool
	}{{bad, false}, {newer, false}, {newer, true}} {
		c, o, _ := trio(t)
		o.files[bad][5000] ^= 1
		o.files[newer][5000] ^= 1
		c.put(t, bad, o.files[bad])
		c.put(t, newer, o.files[newer])
		fixture.Equal(t, c.Replace(t.Context(), name) != nil, true, "only older ones are good")
		fixture.Equal(t, len(fixture.Find(t, c.Dirs[0], "*.committed")), 2)

		o.files[step.good][5000] ^= 1
		if step.isHere {
			c.put(t, newer, o.files[newer])
			clear(o.files)
		}
		fixture.Check(t, c.Replace(t.Context(), name), step)
		fixture.NoError(t, CheckIntact(chunk.OS, filepath.Join(c.Dirs[0], step.good)), step)
		fixture.Equal(t, len(fixture.Find(t, c.Dirs[0], bad+chunk.UnusableSuffix)), 1, step)
	}
}
