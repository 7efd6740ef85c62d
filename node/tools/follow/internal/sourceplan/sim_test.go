package sourceplan

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"concordat/ledger"
)

// behaviour is what a simulated source does.
type behaviour int

const (
	honest      behaviour = iota
	slow                  // honest, but a response takes longer than MinStallTimeout
	trickling             // sends true entries one at a time, just fast enough
	stalling              // claims too much, and lets each request for entries time out
	unreachable           // fails each request
	forging               // sends forged entries, which no comparison finds
	endless               // feeds a lookahead for ever
	foreign               // fails each comparison
	dropping              // has a recovery that lacks the head
	behaviours            // their number
)

const (
	simStep       = 50 * time.Millisecond
	inflatedClaim = 1 << 20
)

var errTimeout = errors.New("timeout")

// simSource is a source, the core's state of it, and what the test knows about it.
type simSource struct {
	behaviour  behaviour
	latency    time.Duration // of a read's request
	forgedFrom ledger.Seqno

	state   Source
	prober  Prober
	probe   *Probe    // nil between two probes
	probeAt time.Time // when that probe ends, or the next one begins

	alwaysHonest bool
	unrepented   bool // it forged an entry, and has sent no true one in its place since
	excluded     bool // its last probe met a fault
	willExclude  bool // the running probe did
	probed       bool
	failedAt     time.Time
}

// sim plays package follow, the service and the sources, on a clock of its own.
type sim struct {
	t       *testing.T
	seed    uint64
	rand    *rand.Rand
	now     time.Time
	sources []*simSource

	commit, head     ledger.Seqno // of the service, and of the copy
	writing, blocked bool

	scheduler         Scheduler
	read              *Read
	respondAt, tickAt time.Time
}

func newSim(t *testing.T, seed uint64) *sim {
	m := &sim{t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), commit: 1, head: 1}
	m.now = time.Unix(0, 0)
	for range 2 + m.rand.IntN(4) {
		m.sources = append(m.sources, &simSource{})
	}
	return m
}

func (m *sim) require(ok bool, format string, args ...any) {
	if !ok {
		m.t.Helper()
		m.t.Fatalf("seed %d, second %d: %s", m.seed, m.now.Unix(), fmt.Sprintf(format, args...))
	}
}

func (m *sim) randomDelay(limit time.Duration) time.Duration {
	return time.Duration(m.rand.Int64N(int64(limit)))
}

func (m *sim) setBehaviour(s *simSource, b behaviour) {
	s.behaviour, s.latency = b, m.randomDelay(MinStallTimeout/2)
	switch b {
	case slow:
		s.latency = MinStallTimeout + m.randomDelay(time.Minute)
	case trickling:
		s.latency = MinStallTimeout - TickInterval
	}
	if b <= trickling {
		s.unrepented, s.forgedFrom = false, 0
	}
}

func (m *sim) observe() Observation {
	o := Observation{Now: m.now, Head: m.head, Writing: m.writing, Blocked: m.blocked}
	o.Sources = make([]Source, len(m.sources))
	for i, s := range m.sources {
		o.Sources[i] = s.state
	}
	return o
}

// entryRange returns the true entries from one seqno to another.
func entryRange(from, to ledger.Seqno) (list [][]byte) {
	for seqno := from; seqno <= to; seqno++ {
		list = append(list, binary.BigEndian.AppendUint64(nil, seqno))
	}
	return list
}

// serveRecheck returns a source's response to a probe's request for entries.
func (m *sim) serveRecheck(s *simSource, from ledger.Seqno) ([]byte, error) {
	switch {
	case s.behaviour <= trickling:
		return bytes.Join(entryRange(from, min(from+3, m.commit)), nil), nil
	case s.behaviour == forging && from < s.forgedFrom:
		return bytes.Join(entryRange(from, from), nil), nil
	case s.behaviour == forging:
		return []byte("a forged entry"), nil
	}
	return nil, errTimeout
}

// runProbe goes through the phases of a probe. Its result is recorded later.
func (m *sim) runProbe(s *simSource) *Probe {
	p := s.prober.Begin(s.state, m.head, m)
	claim, err := Claim{Commit: ledger.TxID{View: 2, Seqno: m.commit}}, error(nil)
	switch s.behaviour {
	case unreachable:
		err = errTimeout
	case stalling, forging, endless, foreign:
		claim.Commit.Seqno += inflatedClaim
	}
	p.Claimed(claim, 0, err)
	var fault *Fault
	if p.NeedsComparison(m.now) {
		switch s.behaviour {
		case foreign:
			fault = NewFault(Foreign, "another service")
		case dropping:
			fault = DropFault(NewFault(Differs, "another history"), m.head)
		}
		p.Compared(fault, m.now)
	}
	s.willExclude = err != nil || fault != nil
	for {
		from, ok := p.NextRecheck()
		if !ok {
			return p
		}
		theirs, err := m.serveRecheck(s, from)
		p.Responded(theirs, err)
		for len(theirs) > 0 {
			from, ok := p.NextRecheck()
			if !ok {
				break
			}
			theirs = p.Match(theirs, entryRange(from, min(from+1, m.head)))
		}
	}
}

func (m *sim) stepProbe(s *simSource) {
	switch {
	case m.now.Before(s.probeAt):
	case s.probe == nil:
		s.probe, s.probeAt = m.runProbe(s), m.now
		if !s.alwaysHonest && m.rand.IntN(2) == 0 {
			s.probeAt = m.now.Add(m.randomDelay(ProbeTimeout))
		}
	default:
		s.state.ProbeEnded(s.probe)
		s.probe, s.probeAt = nil, m.now.Add(ProbeInterval)
		s.probed, s.excluded = true, s.willExclude
	}
}

// respond plays one response to the running read. It returns the fault that ends the read, or nil.
func (m *sim) respond(s *simSource) *Fault {
	switch s.behaviour {
	case honest, slow, trickling:
		if m.head < m.commit {
			m.head++
			if s.behaviour != trickling {
				m.head = m.commit
			}
			s.state.Delivered(m.head)
		}
	case endless:
		s.state.LookedAhead(s.state.reached + 1)
	case unreachable:
		return NewFault(Unreachable, "no route")
	case forging:
		if s.forgedFrom == 0 {
			s.forgedFrom = m.head + 1
		}
		s.unrepented = true
		return NewFault(Lies, "a forged entry")
	}
	return nil
}

func (m *sim) beginRead() {
	m.read = m.scheduler.Next(m.observe())
	if m.read == nil {
		return
	}
	s := m.sources[m.read.Source]
	m.require(s.probed && !s.excluded, "a source is read without a good probe")
	m.require(m.now.Sub(s.failedAt) >= minBackoff, "a source is read without a backoff")
	m.respondAt, m.tickAt = m.now.Add(s.latency), m.now.Add(TickInterval)
}

func (m *sim) stepRead() {
	s := m.sources[m.read.Source]
	var fault *Fault
	if !m.writing && !m.blocked && !m.now.Before(m.respondAt) {
		fault, m.respondAt = m.respond(s), m.now.Add(s.latency)
	}
	stop := fault != nil
	if !stop && !m.now.Before(m.tickAt) {
		stop, m.tickAt = m.read.Tick(m.observe()), m.now.Add(TickInterval)
		m.require(stop || !s.excluded, "a read goes on after a probe found a fault")
	}
	if !stop {
		return
	}
	stall := m.scheduler.Finish(m.read, s.state)
	m.require(stall == nil || !m.writing && !m.blocked, "a source is blamed for the own disk")
	if fault == nil {
		fault = stall
	}
	if fault != nil {
		s.state.ReadFailed(fault, Range{m.head, m.head + 2}, m.now)
		s.failedAt = m.now
	}
	m.read = nil
}

// step lets simStep pass, and checks what must hold at any time.
func (m *sim) step() {
	m.now = m.now.Add(simStep)
	for _, s := range m.sources {
		m.stepProbe(s)
	}
	if m.read == nil {
		m.beginRead()
	} else {
		m.stepRead()
	}
	for _, s := range m.sources {
		fault := s.state.ReadFault
		m.require(!s.unrepented || fault != nil && fault.Is(ErrRefused), "a forgery is forgotten")
	}
}

// stepUntil fails unless something comes true within a time.
func (m *sim) stepUntil(timeout time.Duration, what string, done func() bool) {
	deadline := m.now.Add(timeout)
	for !done() {
		m.require(m.now.Before(deadline), "%s: not within %s", what, timeout)
		m.step()
	}
}
