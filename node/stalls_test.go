package node

import (
	"testing"
	"time"

	"concordat/ledger"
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
		fixture.Equal(t, h.age(now, step.writersWait, step.flushed, step.frozenFor), step.want,
			step.about)
	}
}
