package core

import (
	"testing"
	"time"

	"concordat/tests/fixture"
)

// clients wait for commit, and write again each time they are answered.
type clients struct {
	*stage
	perSegment []int // number of clients that waited for each signed segment
}

func (c *clients) ask(n int) {
	for range n {
		fixture.Must(c.submit("m", "k", "v", Request{Awaited: true}))(c.t)
		c.seal(-1)
	}
}

// answer lets one segment be signed and committed, and waits for it if necessary. It returns the
// number of answered clients and the waiting time.
func (c *clients) answer() (n int, waited time.Duration) {
	from := c.now
	for len(c.jobs) == 0 {
		if c.wake <= c.now {
			c.t.Fatalf("nothing is left to sign after segments of %v", c.perSegment)
		}
		c.now = c.wake
		c.core.Wake(c.now)
		c.take()
	}
	n = c.jobs[0].seg.count
	c.perSegment = append(c.perSegment, n)
	c.sign()
	c.disk(-1)
	return n, c.now - from
}

// Clients that write again as soon as they are answered are answered together, whatever their
// start. Clients that left are not waited for.
func TestACrowdIsSignedForTogether(t *testing.T) {
	s := newStage(t, func(c *Config) { c.SigRate = 50 })
	s.elect()
	c := &clients{stage: s}
	c.ask(30)
	open := 0
	for range 12 { // the others come while the first are being answered
		n, _ := c.answer()
		if open == 0 {
			open = 70
			c.ask(open)
		}
		c.ask(n)
	}
	for i, n := range c.perSegment[6:] {
		if n < 80 {
			t.Errorf("signature %d covered %d of 100 who waited; all: %v", i+6, n, c.perSegment)
		}
	}
	for len(s.jobs) > 0 {
		c.answer()
	}
	c.answer() // the rest of the crowd
	for i := range 3 {
		c.ask(1)
		if _, waited := c.answer(); waited > returnTime {
			t.Errorf("a client that is alone waited %v for its signature %d", waited, i)
		}
	}
}

// pair returns two clients that share signatures, although each began while the other's segment was
// being signed. Both are answered.
func pair(t *testing.T) *clients {
	s := newStage(t, func(c *Config) { c.SigBurst = 1 })
	s.elect()
	c := &clients{stage: s}
	c.ask(1)
	c.ask(1) // while the first one's segment is being signed
	s.sign()
	s.disk(-1) // the first one is answered, and writes again before the second is
	c.ask(1)
	c.answer()
	c.ask(1)
	for i := range 10 {
		n, waited := c.answer()
		if n != 2 || waited > 0 {
			t.Fatalf("signature %d covers %d who wait, after %v", i, n, waited)
		}
		c.ask(n)
	}
	c.answer()
	return c
}

func TestWhoIsLeftOfAPairWaitsOnce(t *testing.T) {
	c := pair(t)
	c.ask(1)
	if _, waited := c.answer(); waited == 0 || waited > 2*returnEach {
		t.Errorf("it waited %v for the other one", waited)
	}
	c.ask(1)
	if _, waited := c.answer(); waited > 0 {
		t.Errorf("alone it waited %v", waited)
	}
}

// A client that begins to wait for a segment that was held for a token no longer waits for it.
func TestWhoComesLaterWaitsForNoToken(t *testing.T) {
	c := pair(t)
	fixture.Must(c.submit("m", "k", "nobody waits", Request{}))(t)
	c.now = c.wake
	c.core.Wake(c.now) // both clients count as gone, and there is no token
	c.take()
	c.ask(1)
	if n, waited := c.answer(); n != 2 || waited > 0 {
		t.Errorf("it waited %v, and is one of %d", waited, n)
	}
}
