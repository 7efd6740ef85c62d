package server

import "time"

func (p *place) set(state int64, at time.Duration) { p.state.Store(int64(at)<<stateBits | state) }

// Wait says that the session waits for a request, and since when.
func (p *place) Wait(since time.Time) { p.set(waiting, since.Sub(p.pool.epoch)) }

// Send says that the session waits for its client to take an answer, or for other nodes.
func (p *place) Send(now time.Time) { p.set(answering, now.Sub(p.pool.epoch)) }

// Resume ends Wait or Send. It returns false when the session has lost its place meanwhile: then it
// must not go on.
func (p *place) Resume() bool {
	s := p.state.Load()
	return s != gone && p.state.CompareAndSwap(s, running)
}

// Run says that a stream has a whole request, which runs now. It returns false when the session has
// lost its place.
func (p *place) Run() bool { return p.stream(1, 0) }

// Answer says that a stream's request has run, and that its answer is being sent.
func (p *place) Answer() { p.stream(-1, 1) }

// Again takes Answer back: the request goes on. It returns false when the session has lost its
// place meanwhile.
func (p *place) Again() bool { return p.stream(1, -1) }

// Done says that the client has the answer.
func (p *place) Done() { p.stream(0, -1) }

// stream counts streams. A session with several runs while one of them does.
func (p *place) stream(run, send int) bool {
	p.pool.mu.Lock() // makeRoom holds it too
	defer p.pool.mu.Unlock()
	p.running, p.sending = p.running+run, p.sending+send
	now := p.pool.now().Sub(p.pool.epoch)
	p.Heard()
	switch {
	case p.state.Load() == gone:
		return false
	case p.running > 0:
		p.set(running, now)
	case p.sending > 0:
		p.set(answering, now)
	default:
		p.set(waiting, now)
	}
	return true
}

// Heard notes that the session has sent a whole request.
func (p *place) Heard() {
	if p.rank.Load() == silent {
		p.rank.CompareAndSwap(silent, heard)
	}
}

// Known records that the session's caller is registered with the service.
func (p *place) Known() {
	if p.rank.Load() != known {
		p.rank.Store(known)
	}
}

// Move says that bytes of a stream's body move: its session counts as waiting only from now on. An
// anonymous client that sends a body counts as waiting all the time.
func (p *place) Move(now time.Time) {
	s := p.state.Load()
	if kind := s & (1<<stateBits - 1); kind == answering ||
		kind == waiting && p.rank.Load() == known {
		p.state.CompareAndSwap(s, int64(now.Sub(p.pool.epoch))<<stateBits|kind)
	}
}
