package core

import (
	"testing"
	"time"

	"concordat/tests/fixture"
)

// waitingClients wait for commit, and write again after each response.
type waitingClients struct {
	*harness
	perSegment []int // number of clients that waited for each signed segment
}

func (c *waitingClients) submitAwaited(n int) {
	for range n {
		fixture.Must(c.submit("m", "k", "v", Request{Awaited: true}))(c.t)
		c.seal(-1)
	}
}

// commitSegment lets one segment be signed and committed, and waits for it if necessary. It returns
// the number of answered clients and the waiting time.
func (c *waitingClients) commitSegment() (n int, waited time.Duration) {
	from := c.now
	for len(c.jobs) == 0 {
		if c.wake <= c.now {
			c.t.Fatalf("nothing is left to sign after segments of %v", c.perSegment)
		}
		c.now = c.wake
		c.core.Wake(c.now)
		c.takeEffects()
	}
	n = c.jobs[0].seg.count
	c.perSegment = append(c.perSegment, n)
	c.sign()
	c.ackAppends(-1)
	return n, c.now - from
}

// Clients that write again as soon as they are answered are answered together, whatever their
// start. Clients that left are not waited for.
func TestWaitingClientsShareASignature(t *testing.T) {
	s := newHarness(t, func(c *Config) { c.SigRate = 50 })
	s.elect()
	c := &waitingClients{harness: s}
	c.submitAwaited(30)
	open := 0
	for range 12 { // the others come while the first are being answered
		n, _ := c.commitSegment()
		if open == 0 {
			open = 70
			c.submitAwaited(open)
		}
		c.submitAwaited(n)
	}
	for i, n := range c.perSegment[6:] {
		if n < 80 {
			t.Errorf("signature %d covered %d of 100 who waited; all: %v", i+6, n, c.perSegment)
		}
	}
	for len(s.jobs) > 0 {
		c.commitSegment()
	}
	for i := range 3 {
		c.submitAwaited(1)
		if _, waited := c.commitSegment(); waited > maxResubmitDelay {
			t.Errorf("a client that is alone waited %v for its signature %d", waited, i)
		}
	}
}

// batchedPair returns two clients that share signatures, although each began while the other's
// segment was being signed. Both are answered.
func batchedPair(t *testing.T) *waitingClients {
	s := newHarness(t, func(c *Config) { c.SigBurst = 1 })
	s.elect()
	c := &waitingClients{harness: s}
	c.submitAwaited(1)
	c.submitAwaited(1) // while the first one's segment is being signed
	s.sign()
	s.ackAppends(-1) // the first one is answered, and writes again before the second is
	c.submitAwaited(1)
	c.commitSegment()
	c.submitAwaited(1)
	for i := range 10 {
		n, waited := c.commitSegment()
		if n != 2 || waited > 0 {
			t.Fatalf("signature %d covers %d who wait, after %v", i, n, waited)
		}
		c.submitAwaited(n)
	}
	c.commitSegment()
	return c
}

func TestRemainingClientOfAPairIsDelayedOnce(t *testing.T) {
	c := batchedPair(t)
	c.submitAwaited(1)
	if _, waited := c.commitSegment(); waited == 0 || waited > 2*resubmitDelayPerClient {
		t.Errorf("it waited %v for the other one", waited)
	}
	c.submitAwaited(1)
	if _, waited := c.commitSegment(); waited > 0 {
		t.Errorf("alone it waited %v", waited)
	}
}

// A client that begins to wait for a segment that was held for a token no longer waits for it.
func TestLateWaiterNeedsNoToken(t *testing.T) {
	c := batchedPair(t)
	fixture.Must(c.submit("m", "k", "nobody waits", Request{}))(t)
	c.now = c.wake
	c.core.Wake(c.now) // both clients count as gone, and there is no token
	c.takeEffects()
	c.submitAwaited(1)
	if n, waited := c.commitSegment(); n != 2 || waited > 0 {
		t.Errorf("it waited %v, and is one of %d", waited, n)
	}
}
