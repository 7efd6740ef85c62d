package snapshots

import (
	"math"
	"os"
	"testing"

	"concordat/tests/fixture"
)

// Nodes ended while they made or fetched snapshots that no node will make or fetch again.
func TestUnfinishedOlderSnapshotsAreRemoved(t *testing.T) {
	s := newService(t)
	fixture.Check(t, os.MkdirAll(s.files.Dir, 0o755))
	for _, name := range []string{
		"snapshot_1_2", "snapshot_2_3.committed", "snapshot_3_4", "snapshot_3_4.mine", "snapshot_7_8",
	} {
		fixture.Check(t, os.WriteFile(s.files.filePath(name), []byte("x"), 0o600))
	}
	d := s.due(5, false)
	s.gate <- struct{}{}
	_, _, err := s.maker().makeSnapshot(t.Context(), &d)
	fixture.Check(t, err)
	fixture.SlicesEqual(t, s.listed(), []string{
		"snapshot_2_3.committed", "snapshot_3_4.mine", "snapshot_5_9.committed", "snapshot_7_8",
	})

	c, _, _ := trio(t)
	c.put(t, "snapshot_70_71", []byte("x"))
	c.Choose(t.Context(), math.MaxUint64).Close()
	fixture.Equal(t, len(fixture.Must(os.ReadDir(c.Dirs[0]))(t)), 1, "files after a fetch")
}
