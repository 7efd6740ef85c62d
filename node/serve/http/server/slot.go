package server

import "time"

func (p *sessionSlot) setState(state int64, at time.Duration) {
	p.state.Store(int64(at)<<stateBits | state)
}

// markReading records that the session waits for a request, and since when.
func (p *sessionSlot) markReading(since time.Time) {
	p.setState(stateReading, since.Sub(p.pool.epoch))
}

// markResponding records that the session waits for its client to take a response, or for other
// nodes.
func (p *sessionSlot) markResponding(now time.Time) {
	p.setState(stateResponding, now.Sub(p.pool.epoch))
}

// resumeRunning ends markReading or markResponding. It returns false when the session was evicted
// meanwhile: then it must not go on.
func (p *sessionSlot) resumeRunning() bool {
	s := p.state.Load()
	return s != stateEvicted && p.state.CompareAndSwap(s, stateRunning)
}

// startStream records that a stream has a whole request, which runs now. It returns false when the
// session was evicted.
func (p *sessionSlot) startStream() bool { return p.updateStreams(1, 0) }

// startStreamResponse records that a stream's request has run, and that its response is being sent.
func (p *sessionSlot) startStreamResponse() { p.updateStreams(-1, 1) }

// resumeStream undoes startStreamResponse: the request runs again. It returns false when the
// session was evicted meanwhile.
func (p *sessionSlot) resumeStream() bool { return p.updateStreams(1, -1) }

// Done records that the client has the response.
func (p *sessionSlot) Done() { p.updateStreams(0, -1) }

// updateStreams adds to the numbers of running and of sending streams, and sets the state from
// them. It returns false for an evicted session. A session with several runs while one of them
// does.
func (p *sessionSlot) updateStreams(run, send int) bool {
	p.pool.mu.Lock() // evictUntilFits holds it too
	defer p.pool.mu.Unlock()
	p.runningStreams, p.sendingStreams = p.runningStreams+run, p.sendingStreams+send
	now := p.pool.now().Sub(p.pool.epoch)
	p.markRequestReceived()
	switch {
	case p.state.Load() == stateEvicted:
		return false
	case p.runningStreams > 0:
		p.setState(stateRunning, now)
	case p.sendingStreams > 0:
		p.setState(stateResponding, now)
	default:
		p.setState(stateReading, now)
	}
	return true
}

// markRequestReceived notes that the session has sent a whole request.
func (p *sessionSlot) markRequestReceived() {
	if p.rank.Load() == rankSilent {
		p.rank.CompareAndSwap(rankSilent, rankAnonymous)
	}
}

// markRegistered records that the session's caller is registered with the service.
func (p *sessionSlot) markRegistered() {
	if p.rank.Load() != rankRegistered {
		p.rank.Store(rankRegistered)
	}
}

// recordProgress records that bytes of a stream's body were transferred: its session counts as
// waiting only from now on. An anonymous client that sends a body counts as waiting all the time.
func (p *sessionSlot) recordProgress(now time.Time) {
	s := p.state.Load()
	if kind := s & (1<<stateBits - 1); kind == stateResponding ||
		kind == stateReading && p.rank.Load() == rankRegistered {
		p.state.CompareAndSwap(s, int64(now.Sub(p.pool.epoch))<<stateBits|kind)
	}
}
