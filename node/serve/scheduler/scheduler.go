// Package scheduler keeps the time of a node, and runs the application's jobs when they are due
// (DESIGN.md).
//
// Goroutines: Scheduler.Run has one for each table of jobs, one that plans the recurring ones, one
// that surveys the clocks, and one that watches the ledger's time. A survey has one for each other
// voter, until it is silent for surveyTimeout.
package scheduler

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/jobs"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/kv"
	"concordat/ledger/txtime"
	"concordat/node/serve/http/frontend"
)

// Runner is the part of the frontend that runs jobs.
type Runner interface {
	Time() (int64, error)
	RunJob(context.Context, jobs.Job) (frontend.JobResult, error)
	PlanJobs(context.Context) error
}

// Config has what a Scheduler needs.
type Config struct {
	Clock *Clock
	// IsOpen reports whether the application is served. From then on Ledger is not nil.
	IsOpen func() bool
	Ledger func() frontend.Ledger
	// MaxUncommitted is that of the frontend.
	MaxUncommitted uint64
}

// Scheduler runs jobs while its node is the primary. Any goroutine may use it.
type Scheduler struct {
	Config
	lanes [2]lane
	plan  chan struct{} // wakes the planner
	// timed is set, and firstTime closed, once the ledger has a time.
	timed     atomic.Bool
	firstTime chan struct{}
	reports   reportCache
}

// New returns a Scheduler that does not run yet.
func New(cfg Config) *Scheduler {
	s := &Scheduler{Config: cfg, firstTime: make(chan struct{}), plan: make(chan struct{}, 1)}
	for i, table := range []string{jobs.Table, jobs.RetriesTable} {
		s.lanes[i] = lane{Config: &s.Config, table: table, woken: make(chan struct{}, 1)}
	}
	return s
}

// RegisterHooks makes the scheduler notice the first time, new and finished jobs, and deployments.
func (s *Scheduler) RegisterHooks(state *kv.Store) {
	for _, table := range []string{
		tables.EndpointsTable, tables.ModulesTable, tables.JSRuntimeOptions, tables.BuiltinAppTable,
	} {
		state.OnCommit(table, func(ledger.TxID, ledger.MapWrites) {
			for i := range s.lanes {
				s.lanes[i].deployed.Store(true)
			}
			s.Wake()
		})
	}
	state.OnApply(txtime.Table, func(ledger.TxID, ledger.MapWrites) { s.markTimed() })
	for i := range s.lanes {
		state.OnApply(s.lanes[i].table, func(_ ledger.TxID, w ledger.MapWrites) {
			if len(w.Writes) > 0 {
				s.lanes[i].wake()
			}
		})
		state.OnCommit(s.lanes[i].table, func(_ ledger.TxID, w ledger.MapWrites) {
			if len(w.Removes) > 0 {
				s.wakePlanner()
			}
		})
	}
}

// OnSnapshotLoaded does the work of the hooks for a state that came without them.
func (s *Scheduler) OnSnapshotLoaded(tx *kv.Tx) {
	if txtime.Recorded(tx) > 0 {
		s.markTimed()
	}
}

func (s *Scheduler) markTimed() {
	if !s.timed.Swap(true) {
		close(s.firstTime)
	}
}

// Wake makes the scheduler look for jobs. A node calls it when its role has changed.
func (s *Scheduler) Wake() {
	s.wakePlanner()
	for i := range s.lanes {
		s.lanes[i].wake()
	}
}

// openPollInterval is how often a node checks whether the service is open.
const openPollInterval = 100 * time.Millisecond

// Run works until ctx ends. The lanes sleep until the ledger has a time: no job is without one.
func (s *Scheduler) Run(ctx context.Context, runner Runner) {
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { s.runPlanner(ctx, runner) })
	if !await(ctx, func() bool { return s.Ledger() != nil }) {
		return
	}
	workers.Go(func() { s.Clock.keepSurveying(ctx) })
	if !await(ctx, s.IsOpen) {
		return
	}
	workers.Go(func() { s.Clock.watchDrift(ctx, s.Ledger()) })
	select {
	case <-s.firstTime:
	case <-ctx.Done():
		return
	}
	for i := range s.lanes {
		s.lanes[i].runner = runner
		workers.Go(func() { s.lanes[i].run(ctx) })
	}
}

// await polls until something holds, and returns false if ctx ends first.
func await(ctx context.Context, holds func() bool) bool {
	for !holds() {
		if retry.Sleep(ctx, openPollInterval) != nil {
			return false
		}
	}
	return true
}
