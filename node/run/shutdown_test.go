package run

import (
	"context"
	"log/slog"
	"os"
	"syscall"
	"testing"

	"concordat/tests/fixture"
)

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
		fixture.Check(t, waitForShutdown(ctx, n, signals, true, slog.New(slog.DiscardHandler)))
		cancel()
		fixture.Equal(t, *n, drainingNode{unready: true}, name)
	}
}
