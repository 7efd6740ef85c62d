package admission

import (
	"testing"
	"time"

	"concordat/node/host/budget"
)

// One caller keeps as many votes of 16 KiB under way as it may. The link carries 625 kB/s,
// as 10 Mbit/s do to two backups. Another caller's write must get its turn within the five seconds.
func TestVotesLeaveRoomForOthers(t *testing.T) {
	const voteSize, writeSize, bytesPerSecond = 16 << 10, 300 << 10, 625_000
	var member, user budget.Caller = 1, 2
	b := &NewGate(1024).backlog
	w := &waiter{caller: user, size: writeSize, admitted: make(chan struct{})}
	var underWay []share
	var queuedAt time.Duration
	for now := time.Duration(0); now < time.Minute; now += voteSize * time.Second / bytesPerSecond {
		for s, ok := b.tryAddVote(member, voteSize); ok; s, ok = b.tryAddVote(member, voteSize) {
			underWay = append(underWay, s)
		}
		if len(underWay) > 0 {
			b.measure(voteSize, now)
			b.remove(underWay[0])
			underWay = underWay[1:]
		}
		if queuedAt == 0 && now > 3*time.Second {
			queuedAt = now
			b.enqueue(w)
		}
		b.admitWaiters()
		select {
		case <-w.admitted:
			if now-queuedAt > 5*time.Second {
				t.Errorf("the write waited for %v", now-queuedAt)
			}
			return
		default:
		}
	}
	t.Errorf("the write was not admitted in a minute: %d bytes wait, and the limit is %d",
		b.bytes, b.limit())
}
