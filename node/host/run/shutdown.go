// shutdown.go decides when a node stops.

package run

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// ShutdownSignals returns the signals that stop a process. If it was started with nohup, to outlive
// the terminal, a hangup is not one of them.
func ShutdownSignals() []os.Signal {
	end := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		end = append(end, syscall.SIGHUP)
	}
	return end
}

// shutdown is the end of one process.
type shutdown struct {
	node         runningNode
	signals      <-chan os.Signal
	ignoresFirst bool // the first SIGTERM
	drainTimeout time.Duration
	log          *slog.Logger
}

// wait returns when the node has to be stopped, with an error if that is because it has failed.
func (s *shutdown) wait(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return s.drain(context.WithoutCancel(ctx), s.drainTimeout)
		case err := <-s.node.Failed():
			return describeFailure(err)
		case got := <-s.signals:
			if got != syscall.SIGTERM || !s.ignoresFirst {
				return s.drain(ctx, s.drainTimeout)
			}
			s.ignoresFirst = false
			_ = s.drain(ctx, 0) // only a wait can fail
			s.log.Info("first SIGTERM: no longer ready, still serving")
		}
	}
}

func describeFailure(err error) error { return fmt.Errorf("the node cannot go on: %w", err) }

// maxDrainDelay bounds the delay between two checks of the quorum. The delay is random, so that of
// several nodes that wait, one asks while the others say that they stay.
const maxDrainDelay = 2 * time.Second

// drain makes the node unready, and waits until the service can go on without it. A further signal
// ends the wait. It logs an error if the service still needs the node then.
func (s *shutdown) drain(ctx context.Context, timeout time.Duration) error {
	s.node.Notice() // first, since asking the other nodes can take seconds
	deadline := time.Now().Add(timeout)
	lack := s.node.CheckQuorum(ctx)
	for isFirst := true; lack != nil && time.Now().Before(deadline) && s.node.DeferStop(); {
		if isFirst {
			isFirst = false
			s.log.Warn("this node waits with its stop until the other voters are a quorum; another signal ends the wait", "at_most", timeout.String(), "because", lack)
		}
		select {
		case err := <-s.node.Failed():
			return describeFailure(err)
		case <-s.signals:
			deadline = time.Now()
		case <-time.After(min(rand.N(maxDrainDelay), time.Until(deadline))):
		}
		lack = s.node.CheckQuorum(ctx)
	}
	if lack != nil {
		s.log.Error("stopping this node breaks the quorum: it cannot rejoin as the same node, so the service needs a recovery unless enough other voters come back; see `concordat recover plan`", "err", lack)
	}
	return nil
}
