package server

import "context"

// Park says that the handler or its Stream waits without end, for a client that loses nothing if it
// has to connect again. Parked sessions beyond half of a full interface make room for new ones. The
// context ends then, and as that of UntilHangup does. The caller must call unpark.
func (s *Session) Park(ctx context.Context) (_ context.Context, unpark func()) {
	ctx, stop := s.UntilHangup(ctx)
	if s.slot == nil {
		return ctx, stop
	}
	s.slot.addParked(1)
	return ctx, func() {
		s.slot.addParked(-1)
		stop()
	}
}

func (p *sessionSlot) addParked(n int) {
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	if p.usage[resourceSessions] > 0 { // otherwise it was evicted
		p.setParkedLocked(p.parked + n)
	}
}

func (p *sessionSlot) setParkedLocked(n int) {
	p.pool.parked += min(n, 1) - min(p.parked, 1)
	p.parked = n
}

// isParkedLocked reports whether all that a session does is parked.
func (p *sessionSlot) isParkedLocked() bool {
	return p.parked > 0 && p.parked >= p.runningStreams+p.sendingStreams
}
