package upkeep

import (
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestSnapshotsByTime(t *testing.T) {
	timer := &Timer{Interval: time.Hour, MinTx: 2}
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

func TestNodesThatAreGone(t *testing.T) {
	var p Pending
	at := func(minutes int) time.Time {
		return time.Unix(0, 0).Add(time.Duration(minutes) * time.Minute)
	}
	silent := func(minutes, want int, waiting ...string) {
		t.Helper()
		if gone := p.Silent(at(minutes), waiting, time.Hour); len(gone) != want {
			t.Errorf("after %d minutes %v are gone, want %d", minutes, gone, want)
		}
	}
	p.Heard("trusted long ago", at(0))
	silent(0, 0, "a", "b")
	fixture.Equal(t, len(p.heard), 2, "nodes are remembered")
	p.Heard("a", at(30))
	p.Heard("a", at(20)) // by another goroutine
	silent(59, 0, "a", "b")
	silent(60, 1, "a", "b")
	p.Forget() // another node is primary, and hears them meanwhile
	silent(200, 0, "a", "b")
	silent(260, 2, "a", "b")
}

// TestAWaitingNodeKeepsItsAddressAfterAnElection: the new primary never heard of it. Otherwise
// anybody could ask for the address then, and the waiting node would lose its row.
func TestAWaitingNodeKeepsItsAddressAfterAnElection(t *testing.T) {
	var p Pending
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		id    string
		waits bool
		after time.Duration
		want  bool
	}{
		{"waits", true, 0, true}, {"waits", true, 9 * time.Second, true},
		{"waits", true, 10 * time.Second, false}, {"died with a vote", false, 0, false},
	} {
		fixture.Equal(t, p.Lately(c.id, c.waits, now.Add(c.after), 10*time.Second), c.want, c.id,
			"after", c.after)
	}
}
