package founding

import (
	"fmt"
	"math/bits"

	"concordat/node/cluster/boot"
)

// member is an organisation's folder, with the follower or `join` that runs in it.
type member struct {
	seat           int
	pinned         *service // the attempt that it has verified
	hasSeenOpening bool
}

// stepMember lets a member do one thing. It asks the founder's node, and those of its attempt.
func (w *world) stepMember(m *member) {
	if m.hasSeenOpening {
		return
	}
	for seat := range w.members {
		if n := w.nodeAt(seat); n != nil && n.log != nil && n.service.origin == m.pinned &&
			!w.isHidden() {
			w.act(m, n.service)
			return
		}
	}
	n := w.nodeAt(0)
	if n != nil && n.log != nil && (m.pinned == nil || n.service.attempt > m.pinned.attempt) {
		m.pinned, w.machines[m.seat].trusted = n.service.origin, n.service.origin
		w.step(fmt.Sprintf("member %d trusts attempt %d", m.seat, m.pinned.attempt))
	}
}

func (w *world) act(m *member, s *service) {
	e, own := s.committed, uint(1)<<m.seat
	switch size := len(w.members); {
	case e.phase != boot.Founded:
		m.hasSeenOpening = true
		w.step(fmt.Sprintf("member %d sees the opening", m.seat))
	case !w.isIdle(s):
	case e.active&own == 0:
		w.write(s, fmt.Sprint("the activation of ", m.seat), func(e *entry) { e.active |= own })
	case e.votes&own == 0 && bits.OnesCount(e.active) == size && len(e.voters) == size:
		w.write(s, fmt.Sprint("the vote of ", m.seat), func(e *entry) {
			if e.votes |= own; 2*bits.OnesCount(e.votes) > size {
				e.phase = boot.Open
			}
		})
	}
}
