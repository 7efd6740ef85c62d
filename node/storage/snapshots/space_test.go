package snapshots

import (
	"math"
	"os"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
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

// The disk is above its reserve when the snapshot begins, but has no room for it.
func TestNoSnapshotTakesTheReserve(t *testing.T) {
	s := newService(t)
	var rows []ledger.Write
	for i := range 20 {
		rows = append(rows, ledger.Write{Key: []byte{byte(i)}, Value: largeValue})
	}
	s.state.Apply(ledger.TxID{View: 2, Seqno: 9}, ledger.WriteSet{{Name: "t", Writes: rows}})
	attempt := func(free int64, forced bool) (left int64, err error) {
		s.files.FS = &hostileDisk{
			FS: chunk.OS, written: func(_ string, b []byte) { free -= int64(len(b)) },
			beforeRead: func(chunk.File, int64) {},
		}
		m, d := s.maker(), s.due(9, forced)
		m.cfg.HasFreeSpace = func(_ string, bytes int64) bool { return bytes <= free }
		s.gate <- struct{}{}
		_, _, err = m.makeSnapshot(t.Context(), &d)
		return free, err
	}
	for _, free := range []int64{10 << 20, 30 << 20} { // too little for the sort, or for the entry
		left, err := attempt(free, false)
		fixture.Fails(t, err, "ledger.free_space_reserve")
		fixture.Equal(t, left >= 0, true, "bytes above the reserve", left)
		fixture.Equal(t, len(s.listed()), 0, "files")
	}
	fixture.Fails(t, fixture.Err(attempt(0, true)), "ledger.free_space_reserve")
	fixture.Must(attempt(100<<20, true))(t)
	s.unpinned()
}

func TestACopyTakesNoReserve(t *testing.T) {
	c, _, log := trio(t)
	c.FS = KeepReserve(chunk.OS, func(string, int64) bool { return false })
	fixture.Fails(t, c.Copy(t.Context(), 115), "ledger.free_space_reserve")
	fixture.Equal(t, len(fixture.Must(os.ReadDir(c.Dirs[0]))(t)), 0, "files", log)
}
