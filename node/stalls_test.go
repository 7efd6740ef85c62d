package node

import (
	"testing"
	"time"

	"concordat/consensus"
	"concordat/consensus/wellness"
	"concordat/ledger"
	"concordat/node/storage/capacity"
	"concordat/tests/fixture"
)

func TestAFlushThatASnapshotHoldsBack(t *testing.T) {
	var h heldFlush
	now := time.Now()
	for _, step := range []struct {
		about       string
		after       time.Duration
		writersWait bool
		flushed     ledger.Seqno
		frozenFor   time.Duration
		want        time.Duration
	}{
		{"a frozen folder harms no writer yet", time.Hour, false, 7, time.Hour, 0},
		{"now it does", 6 * time.Second, true, 7, time.Hour, 6 * time.Second},
		{"the flush has moved", time.Second, true, 8, time.Hour, 0},
		{"a large snapshot in a working folder", snapshotGrace, true, 8, 0, 0},
		{"it does not end", 6 * time.Second, true, 8, 0, 6 * time.Second},
	} {
		now = now.Add(step.after)
		got := h.age(now, step.writersWait, step.flushed, step.frozenFor, capacity.Status{})
		fixture.Equal(t, got, step.want, step.about)
	}
}

func TestAFlushThatWaitsForSpace(t *testing.T) {
	for _, c := range []struct {
		about       string
		own         capacity.Level
		service     *capacity.Level
		writersWait bool
		want        time.Duration
	}{
		{"only the primary lacks space", capacity.Reserve, new(capacity.Ample), true, time.Hour},
		{"only its disk is full", capacity.Full, new(capacity.Low), true, time.Hour},
		{"writes still fit into memory", capacity.Reserve, new(capacity.Ample), false, 0},
		{"the service is at the reserve", capacity.Reserve, new(capacity.Reserve), true, 0},
		{"a backup", capacity.Reserve, nil, true, 0},
	} {
		var h heldFlush
		disks := capacity.Status{Report: capacity.Report{State: c.own}, Service: c.service}
		now := time.Now()
		h.age(now, c.writersWait, 7, 0, disks)
		fixture.Equal(t, h.age(now.Add(time.Hour), c.writersWait, 7, 0, disks), c.want, c.about)
	}
}

func TestAStalledNodeShedsItsUsersUnlessAllDisksAreFull(t *testing.T) {
	var well wellness.Report
	stalled := wellness.Report{Stall: wellness.Stall{Part: wellness.Disk, Age: time.Minute}}
	for _, tt := range []struct {
		about     string
		own, peer wellness.Report
		space     capacity.Level
		want      bool
	}{
		{"it is well", well, stalled, capacity.Reserve, false},
		{"only its disk is full", stalled, well, capacity.Reserve, true},
		{"all disks are frozen", stalled, stalled, capacity.Ample, true},
		{"all disks are full", stalled, stalled, capacity.Reserve, false},
	} {
		h := consensus.Health{
			Own: tt.own, Peers: map[uint64]wellness.Report{2: stalled, 3: tt.peer},
		}
		fixture.Equal(t, shedsUsers(h, tt.space), tt.want, tt.about)
	}
}
