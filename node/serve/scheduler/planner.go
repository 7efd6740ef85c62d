package scheduler

import (
	"context"
	"time"

	"concordat/ledger/base/retry"
)

// planInterval keeps a stream of finished jobs from causing a plan each.
const planInterval = 50 * time.Millisecond

// runPlanner keeps a job waiting for each recurring endpoint, until ctx ends. It looks after each
// deployment, election and finished job, and otherwise reads nothing.
func (s *Scheduler) runPlanner(ctx context.Context, runner Runner) {
	for delay := untilWoken; retry.Sleep(ctx, planInterval) == nil; {
		select {
		case <-s.plan:
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
		switch {
		case !s.IsOpen():
			delay = openPollInterval
		case !s.Ledger().CanReplicate():
			delay = roleInterval
		case runner.PlanJobs(ctx) != nil:
			delay = refusalDelay
		default:
			delay = untilWoken
		}
	}
}

func (s *Scheduler) wakePlanner() {
	select {
	case s.plan <- struct{}{}:
	default:
	}
}
