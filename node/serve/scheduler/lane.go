package scheduler

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"concordat/js-apps/jobs"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/txtime"
)

const (
	// A batch ends after so many jobs, or so long. The lane then waits for its commit, and rests.
	maxBatchJobs = 64
	maxBatchTime = 50 * time.Millisecond
	// jobTimeout ends the context of a job's handler.
	jobTimeout = time.Minute
	// minSweepDelay keeps a stream of new jobs from causing a sweep each.
	minSweepDelay = 10 * time.Millisecond
	// refusalDelay is the wait after the service took no write.
	refusalDelay = 100 * time.Millisecond
	// roleInterval is how often a backup checks its role: a handover that fails calls no Wake.
	roleInterval = 5 * time.Second
	// maxSleepMillis bounds the wait for a job, since the clock may be set meanwhile.
	maxSleepMillis = 60_000
	untilWoken     = time.Duration(math.MaxInt64)
)

// lane runs the jobs of one table, one at a time. Other goroutines use only wake and deployed.
type lane struct {
	*Config
	runner Runner
	table  string
	woken  chan struct{}
	// deployed is set when the application may have changed.
	deployed atomic.Bool
	// Jobs that failed up to mendedAt run without their backoff. It is 0 when none is left.
	mendedAt ledger.Seqno

	// In view, no job is or will be due before floor. So a sweep passes few deleted rows.
	view  ledger.View
	floor int64

	batchJobs uint64
	batchTime time.Duration
}

func (l *lane) wake() {
	select {
	case l.woken <- struct{}{}:
	default:
	}
}

func (l *lane) run(ctx context.Context) {
	for retry.Sleep(ctx, minSweepDelay) == nil {
		delay, err := l.sweep(ctx)
		if err != nil {
			delay = refusalDelay
		}
		select {
		case <-l.woken:
		case <-time.After(delay - minSweepDelay):
		case <-ctx.Done():
		}
	}
}

// sweep runs the jobs that are due when it begins, and returns the delay of the next sweep.
func (l *lane) sweep(ctx context.Context) (time.Duration, error) {
	view := l.Ledger().View()
	if !l.Ledger().CanReplicate() {
		return roleInterval, nil
	}
	if view != l.view { // a rollback may have brought jobs back
		l.view, l.floor = view, 0
		l.deployed.Store(true) // an application in Go is deployed with a new primary
	}
	if err := l.retryAfterDeployment(ctx); err != nil {
		return 0, err
	}
	job, recorded, ok := l.readNext(jobs.KeyBefore(l.floor))
	if !ok {
		l.floor = recorded
		return untilWoken, nil
	}
	l.floor = min(recorded, job.Due)
	now, err := l.runner.Time()
	if err != nil || job.Due > now {
		return time.Duration(min(job.Due-now, maxSleepMillis)) * time.Millisecond, err
	}
	for ok && job.Due <= now && ctx.Err() == nil {
		if err := l.runJob(ctx, job); err != nil {
			return 0, err
		}
		job, _, ok = l.readNext(job.Key)
	}
	return 0, nil
}

// retryAfterDeployment runs each job once that failed under an earlier application.
func (l *lane) retryAfterDeployment(ctx context.Context) error {
	if l.deployed.Swap(false) && l.table == jobs.RetriesTable {
		tx := l.Ledger().Begin()
		l.mendedAt = tx.Snapshot()
		tx.Release()
	}
	if l.mendedAt == 0 {
		return nil
	}
	for job, _, ok := l.readNext(nil); ok && ctx.Err() == nil; job, _, ok = l.readNext(job.Key) {
		if job.WrittenAt() > l.mendedAt {
			continue
		}
		if err := l.runJob(ctx, job); err != nil {
			return err
		}
	}
	l.mendedAt = 0
	return nil
}

// readNext returns the first job after a key, and the ledger's time in the same state. Jobs that
// are added later are not due before that time.
func (l *lane) readNext(after []byte) (job jobs.Job, recorded int64, ok bool) {
	tx := l.Ledger().Begin()
	defer tx.Release()
	job, ok = jobs.Next(tx, l.table, after)
	return job, txtime.Recorded(tx), ok
}

// runJob runs a job. After a batch it leaves the processor and the ledger to requests.
func (l *lane) runJob(ctx context.Context, job jobs.Job) error {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	began := time.Now()
	result, err := l.runner.RunJob(ctx, job)
	if err != nil {
		return err
	}
	l.batchJobs++
	l.batchTime += time.Since(began)
	crowds := l.MaxUncommitted > 0 && l.batchJobs >= l.MaxUncommitted/8
	if l.batchJobs < maxBatchJobs && l.batchTime < maxBatchTime && !crowds {
		return nil
	}
	if err := l.Ledger().WaitCommitted(ctx, result.ID); err != nil {
		return err
	}
	rest := min(l.batchTime, maxBatchTime)
	l.batchJobs, l.batchTime = 0, 0
	return retry.Sleep(ctx, rest)
}
