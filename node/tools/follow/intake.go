// intake.go keeps what a read has fetched in vain so far for the next read of the same source, and
// tells how a long read is doing.

package follow

import (
	"fmt"
	"time"

	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/recover/backup"
)

// intake is what one source has sent, and no signature covers yet. It is never continued with the
// bytes of another source, so that a forgery is blamed on its sender.
type intake struct {
	buffer   *entryBuffer
	transfer backup.Transfer
}

func (in *intake) size() int { return in.buffer.size + in.transfer.Held() }

// pauseIntake keeps the intake of a read that was interrupted. All paused ones together get as much
// memory as a running one. What may be a recovery that is given up later is fetched again.
func (s *readSession) pauseIntake() {
	if s.source.lookahead != nil || s.size() == 0 {
		return
	}
	total := s.size()
	for _, other := range s.paused {
		total += other.size()
	}
	if s.paused == nil || total > s.opts.MaxUnsigned {
		s.paused = map[*trackedSource]pausedIntake{}
	}
	s.paused[s.source] = pausedIntake{s.intake, verified.KeyID(s.source.loadState().Claim.Service)}
}

// pausedIntake has the id of the service that its source claimed then.
type pausedIntake struct {
	*intake
	service string
}

// resumeIntake begins a read with the source's paused intake, unless the follower or the source has
// moved on since.
func (s *readSession) resumeIntake() {
	old, ok := s.paused[s.source]
	delete(s.paused, s.source)
	if !ok || old.buffer.head != s.Signed || s.source.lookahead != nil ||
		old.service != verified.KeyID(s.source.loadState().Claim.Service) {
		s.resetBuffer()
		return
	}
	s.intake = old.intake
	s.transfer.OnBytes = s.countBytes
}

// transferInterval is the time between two reports of a long read.
const transferInterval = 10 * time.Second

// transferMeter counts the bytes since the last report, or since the copy was last up to date.
type transferMeter struct {
	since time.Time
	bytes int
	goal  uint64 // the seqno that the source claimed at that time
}

// countBytes records bytes that have arrived, or a response without any.
func (s *readSession) countBytes(n int) {
	var claimed uint64
	s.source.updateState(s.Follower, func(c *sourceplan.Source) {
		c.Received(n)
		claimed = c.Claim.Commit.Seqno
	})
	m, head := &s.meter, s.headSeqno()
	if head >= m.goal {
		*m = transferMeter{since: time.Now(), goal: claimed}
	}
	m.bytes += n
	if took := time.Since(m.since); took >= transferInterval && n > 0 {
		s.opts.OnTransfer(fmt.Sprintf(
			"fetching the ledger from %s at %.0f kB/s: %d of %d transactions are verified",
			s.source, float64(m.bytes)/1000/took.Seconds(), head, claimed))
		*m = transferMeter{since: time.Now(), goal: claimed}
	}
}
