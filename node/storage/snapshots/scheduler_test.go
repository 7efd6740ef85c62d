package snapshots

import (
	"testing"
	"time"
)

func TestSnapshotsByTime(t *testing.T) {
	timer := &IntervalTimer{Interval: time.Hour, MinTx: 2}
	start := time.Unix(0, 0)
	for i, c := range []struct {
		minutes      int
		newest, last uint64
		leads, want  bool
	}{
		{0, 10, 100, true, false},    // its age is unknown
		{59, 10, 100, true, false},   //
		{60, 10, 100, false, false},  // another node is primary
		{61, 10, 12, true, false},    // only its own evidence came since
		{62, 10, 13, true, true},     // late, but as soon as there is a transaction
		{63, 10, 14, true, false},    // it is being made
		{122, 10, 14, true, true},    // and failed
		{130, 150, 200, true, false}, // a newer one, by count
		{189, 150, 200, true, false}, //
		{190, 150, 200, true, true},  //
	} {
		if got := timer.Due(start.Add(time.Duration(c.minutes)*time.Minute), c.newest, c.last,
			c.leads); got != c.want {
			t.Errorf("%d: due is %v after %d minutes", i, got, c.minutes)
		}
	}
}
