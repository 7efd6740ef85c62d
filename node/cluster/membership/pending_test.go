package membership

import (
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestNodesThatAreGone(t *testing.T) {
	var p PendingNodes
	at := func(minutes int) time.Time {
		return time.Unix(0, 0).Add(time.Duration(minutes) * time.Minute)
	}
	silent := func(minutes, want int, waiting ...string) {
		t.Helper()
		if gone := p.Expired(at(minutes), waiting, time.Hour); len(gone) != want {
			t.Errorf("after %d minutes %v are gone, want %d", minutes, gone, want)
		}
	}
	p.MarkSeen("trusted long ago", at(0))
	silent(0, 0, "a", "b")
	fixture.Equal(t, len(p.lastSeen), 2, "nodes are remembered")
	p.MarkSeen("a", at(30))
	p.MarkSeen("a", at(20)) // by another goroutine
	silent(59, 0, "a", "b")
	silent(60, 1, "a", "b")
	p.Reset() // another node is primary, and hears them meanwhile
	silent(200, 0, "a", "b")
	silent(260, 2, "a", "b")
}

// TestAWaitingNodeKeepsItsAddressAfterAnElection: the new primary never heard of it. Otherwise
// anybody could ask for the address then, and the waiting node would lose its row.
func TestAWaitingNodeKeepsItsAddressAfterAnElection(t *testing.T) {
	var p PendingNodes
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
		fixture.Equal(t, p.SeenWithin(c.id, c.waits, now.Add(c.after), 10*time.Second), c.want,
			c.id,
			"after", c.after)
	}
}
