package sourceplan

import (
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// site is a follower with its own node, which is source 0, and two others that have every commit.
type site struct {
	t         *testing.T
	o         Observation
	probers   [3]Prober
	scheduler Scheduler
	read      *Read

	commit, ownCommit ledger.Seqno
	entryBytes        int
	// ownFault is what a probe of the own node meets, and serveOwn replaces its responses.
	ownFault error
	serveOwn func(*Source) *Fault
	began    [3]ledger.Seqno

	fromOthers ledger.Seqno // entries that crossed a link
}

func newSite(t *testing.T) *site {
	s := &site{t: t, commit: 1, ownCommit: 1, entryBytes: 200}
	s.o = Observation{Now: time.Unix(0, 0), Head: 1, Sources: make([]Source, 3)}
	s.o.Sources[0].IsOwn = true
	return s
}

func (s *site) commitOf(source int) ledger.Seqno {
	if source == 0 {
		return s.ownCommit
	}
	return s.commit
}

func (s *site) probe() {
	for i := range s.o.Sources {
		p, err := s.probers[i].Begin(s.o.Sources[i], s.o.Head, s), error(nil)
		if i == 0 {
			err = s.ownFault
		}
		p.Claimed(Claim{
			Commit: ledger.TxID{View: 2, Seqno: s.commitOf(i)},
			Began:  ledger.TxID{Seqno: s.began[i]},
		}, 0, err)
		s.o.Sources[i].ProbeEnded(p)
	}
}

func (s *site) respond(i int) *Fault {
	source := &s.o.Sources[i]
	if i == 0 && s.serveOwn != nil {
		return s.serveOwn(source)
	}
	entries := max(s.commitOf(i), s.o.Head) - s.o.Head
	source.Received(int(entries) * s.entryBytes)
	if entries > 0 {
		s.o.Head += entries
		source.Delivered(s.o.Head)
	}
	if i != 0 {
		s.fromOthers += entries
	}
	return nil
}

// run lets seconds pass. each is called at the beginning of each of them.
func (s *site) run(seconds int, each func(second int)) {
	for second := range seconds {
		each(second)
		s.probe()
		for range time.Second / TickInterval {
			s.o.Now = s.o.Now.Add(TickInterval)
			s.tick()
		}
	}
}

func (s *site) tick() {
	if s.read == nil {
		if s.read = s.scheduler.Next(s.o); s.read == nil {
			return
		}
	}
	source := &s.o.Sources[s.read.Source]
	fault := s.respond(s.read.Source)
	if fault == nil && !s.read.Tick(s.o) {
		return
	}
	if stall := s.scheduler.Finish(s.read, *source); fault == nil {
		fault = stall
	}
	if fault != nil {
		source.ReadFailed(fault, Range{}, s.o.Now)
	}
	s.read = nil
}

// writeWithLag commits a transaction each second, which the own node gets some seconds later.
func (s *site) writeWithLag(seconds ledger.Seqno) func(int) {
	return func(int) {
		s.commit++
		s.ownCommit = max(s.ownCommit, s.commit-min(seconds, s.commit))
	}
}

func TestAnOwnNodeThatIsMerelyBehindIsNotLeft(t *testing.T) {
	s := newSite(t)
	s.run(300, s.writeWithLag(5))
	fixture.Equal(t, s.o.Head, s.ownCommit)

	// A burst of 100 MB crosses its link in ten minutes, a megabyte at a time.
	s.entryBytes, s.commit = 1<<20, s.commit+95
	s.run(600, func(second int) {
		if second%6 == 5 {
			s.ownCommit++
		}
	})
	fixture.Equal(t, s.o.Head, s.commit)
	fixture.Equal(t, s.fromOthers, 0)
	fixture.Equal(t, s.o.Sources[0].Fault(), nil)
}

func TestTheFollowerLeavesItsOwnNodeAndReturns(t *testing.T) {
	const soon, late = 6, ledger.Seqno(LagTimeout/time.Second) + 6
	for name, c := range map[string]struct {
		begin  func(*site)
		ownLag ledger.Seqno
		maxLag ledger.Seqno // of the follower, in seconds
	}{
		"down":       {func(s *site) { s.ownFault = errTimeout }, 1000, soon},
		"cut off":    {func(*site) {}, 1000, late},
		"superseded": {func(s *site) { s.began = [3]ledger.Seqno{1, 9, 9} }, 1000, soon},
		"hangs":      {func(s *site) { s.serveOwn = func(*Source) *Fault { return nil } }, 1000, soon},
		"withholds": {func(s *site) {
			s.serveOwn = func(own *Source) *Fault { own.Received(0); return nil }
		}, 0, soon},
		"lacks files": {func(s *site) {
			s.serveOwn = func(*Source) *Fault { return NewFault(Unreachable, "no such file") }
		}, 0, soon},
		"sends no signature": {func(s *site) {
			s.serveOwn = func(own *Source) *Fault { own.Received(1 << 20); return nil }
		}, 0, late},
	} {
		s := newSite(t)
		s.run(10, s.writeWithLag(0))
		c.begin(s)
		s.run(300, func(second int) {
			if lag := s.commit - s.o.Head; lag > c.maxLag {
				t.Fatalf("%s: the follower is %d seconds behind, in second %d", name, lag, second)
			}
			s.writeWithLag(c.ownLag)(second)
		})
		s.ownFault, s.serveOwn, s.began = nil, nil, [3]ledger.Seqno{}
		s.run(90, s.writeWithLag(3))
		s.fromOthers = 0
		s.run(60, s.writeWithLag(3))
		fixture.Equal(t, s.fromOthers, 0, name)
		fixture.Equal(t, s.o.Head, s.ownCommit, name)
	}
}

// The own node claims all, and hands out one small transaction for each ten.
func TestATricklingOwnNodeHoldsNothingBackForLong(t *testing.T) {
	s := newSite(t)
	s.serveOwn = func(own *Source) *Fault {
		if s.o.Head < s.commit && s.o.Now.Nanosecond() == 0 {
			s.o.Head++
			own.Received(s.entryBytes)
			own.Delivered(s.o.Head)
		}
		return nil
	}
	s.run(600, func(second int) {
		s.commit += 10
		s.ownCommit = s.commit
		if lag := time.Duration(s.commit-s.o.Head) * time.Second / 10; lag > 2*LagTimeout {
			t.Fatalf("the follower is %s behind, in second %d", lag, second)
		}
	})
}

// Source 0 is not the follower's own here. It sends 50 kB each second, and never a signature.
func TestASourceWhoseBytesFlowGetsOneTurn(t *testing.T) {
	s := newSite(t)
	s.o.Sources[0].IsOwn, s.commit, s.ownCommit = false, 2, 2
	s.serveOwn = func(slow *Source) *Fault { slow.Received(50_000 / 4); return nil }
	s.run(int(MinTurnTimeout/time.Second)-1, func(int) {})
	fixture.Equal(t, s.o.Head, 1)
	s.run(4, func(int) {})
	fixture.Equal(t, s.o.Head, 2)
	fixture.Equal(t, s.o.Sources[0].Fault(), nil)
}

func TestADistantSourceMayBeSilentForLonger(t *testing.T) {
	for latency, want := range map[time.Duration]time.Duration{
		0: MinStallTimeout, 250 * time.Millisecond: MinStallTimeout + 4*time.Second,
		time.Hour: MinStallTimeout + maxSlack,
	} {
		o := Observation{Now: time.Unix(0, 0), Sources: make([]Source, 1)}
		p := new(Prober).Begin(o.Sources[0], 0, nil)
		p.Claimed(Claim{Commit: ledger.TxID{Seqno: 9}}, latency, nil)
		o.Sources[0].ProbeEnded(p)
		for read := new(Scheduler).Next(o); !read.Tick(o); {
			o.Now = o.Now.Add(TickInterval)
		}
		fixture.Equal(t, o.Now.Sub(time.Unix(0, 0)), want)
	}
}
