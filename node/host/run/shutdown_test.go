package run

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

var noLog = slog.New(slog.DiscardHandler)

// drainingNode records whether it was still ready when it asked the other nodes.
type drainingNode struct {
	runningNode
	unready, askedWhileReady bool
}

func (n *drainingNode) Failed() <-chan error { return nil }
func (n *drainingNode) Notice()              { n.unready = true }

func (n *drainingNode) CheckQuorum(context.Context) error {
	n.askedWhileReady = n.askedWhileReady || !n.unready
	return nil
}

func TestAStoppingNodeIsUnreadyBeforeItAsksTheOthers(t *testing.T) {
	for name, sent := range map[string][]os.Signal{
		"drain": {syscall.SIGTERM, syscall.SIGTERM}, "interrupt": {os.Interrupt}, "PID file": nil,
	} {
		ctx, cancel := context.WithCancel(t.Context())
		signals := make(chan os.Signal, len(sent))
		for _, s := range sent {
			signals <- s
		}
		if sent == nil {
			cancel()
		}
		n := new(drainingNode)
		s := shutdown{node: n, signals: signals, ignoresFirst: true, log: noLog}
		fixture.Check(t, s.wait(ctx))
		cancel()
		fixture.Equal(t, *n, drainingNode{unready: true}, name)
	}
}

// neededNode is one that its service cannot spare until a certain time.
type neededNode struct {
	runningNode
	sparedAt               time.Time
	isInPair, saysStopping bool
	failed                 chan error
}

func (n *neededNode) Failed() <-chan error { return n.failed }
func (n *neededNode) Notice()              {}

func (n *neededNode) CheckQuorum(context.Context) error {
	if n.saysStopping = true; time.Now().Before(n.sparedAt) {
		return errors.New("no quorum")
	}
	return nil
}

func (n *neededNode) DeferStop() bool {
	n.saysStopping = n.isInPair
	return !n.isInPair
}

func TestAStoppingNodeWaitsForTheQuorumWithinItsTimeout(t *testing.T) {
	const timeout, soon, never = time.Minute, 10 * time.Second, time.Hour
	for name, c := range map[string]struct {
		timeout, neededFor, signalAfter, least, most time.Duration
		isInPair                                     bool
	}{
		"the others are a quorum": {timeout, 0, never, 0, 0, false},
		"they become one":         {timeout, soon, never, soon, soon + maxDrainDelay, false},
		"they never do":           {timeout, never, never, timeout, timeout, false},
		"a second signal":         {timeout, never, soon, soon, soon, false},
		"no timeout":              {0, never, never, 0, 0, false},
		"two voters":              {timeout, never, never, 0, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) { // its clock is not the machine's
			began, signals := time.Now(), make(chan os.Signal, 1)
			signals <- syscall.SIGTERM
			defer time.AfterFunc(c.signalAfter, func() { signals <- syscall.SIGTERM }).Stop()
			n := &neededNode{sparedAt: began.Add(c.neededFor), isInPair: c.isInPair}
			s := shutdown{node: n, signals: signals, drainTimeout: c.timeout, log: noLog}
			fixture.Check(t, s.wait(t.Context()))
			waited := time.Since(began)
			fixture.Equal(t, c.least <= waited && waited <= c.most, true, name, waited)
			fixture.Equal(t, n.saysStopping, true, name, "its seat must be free at once")
		})
	}
}

func TestAFailureEndsTheWaitForTheQuorum(t *testing.T) {
	n := &neededNode{sparedAt: time.Now().Add(time.Hour), failed: make(chan error, 1)}
	cause := errors.New("the disk is gone")
	n.failed <- cause
	s := shutdown{node: n, log: noLog}
	fixture.Equal(t, errors.Is(s.drain(t.Context(), time.Hour), cause), true)
}
