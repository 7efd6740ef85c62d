package testbed

import (
	"errors"
	"fmt"
	"time"

	"concordat/js-apps/events"
	"concordat/js-apps/jobs"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/txtime"
	"concordat/node/tools/develop/appmanifest"
)

// startTime is fixed, so that a test does the same on every day.
var startTime = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// always has the times that a test may set. Certificates and tokens are valid throughout.
var always = keys.Validity{
	NotBefore: time.Unix(0, 0), NotAfter: time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC),
}

// maxJobRuns ends a test whose jobs schedule each other, or fail, without end.
const maxJobRuns = 10_000

// JobRun is one run of a scheduled job.
type JobRun struct {
	Path string `json:"path"`
	// Done is false if the job failed. It is then due again after its backoff.
	Done   bool   `json:"done"`
	Status int    `json:"status"`
	Text   string `json:"text"`
}

// Now returns the service's time, which stands still between calls of SetTime.
func (s *Service) Now() time.Time { return time.UnixMilli(s.clock.Load()).UTC() }

func (s *Service) readClock() (time.Time, error) { return s.Now(), nil }

// SetTime moves the clock. On the way each job runs at its own time, events expire, and erasures
// become complete.
func (s *Service) SetTime(to time.Time) ([]JobRun, error) {
	if err := s.checkTime(to); err != nil {
		return nil, err
	}
	if err := s.frontend.PlanJobs(s.ctx); err != nil { // a request may have cancelled one
		return nil, err
	}
	runs := []JobRun{}
	for job := s.firstDueJob(to); job != nil; job = s.firstDueJob(to) {
		if len(runs) == maxJobRuns {
			return runs, fmt.Errorf("the job %s is still due after %d runs of jobs", job.Path, len(runs))
		}
		s.clock.Store(max(s.clock.Load(), job.Due))
		run, err := s.runJob(*job)
		if err != nil {
			return runs, err
		}
		if !run.Done || "/app"+run.Path != appmanifest.FillPath { // the library's runs every hour
			runs = append(runs, run)
		}
	}
	s.clock.Store(to.UnixMilli())
	return runs, errors.Join(s.completeErasures(), s.deleteExpiredEvents())
}

// runJob runs a job, and plans the next if it recurs.
func (s *Service) runJob(job jobs.Job) (JobRun, error) {
	if err := s.completeErasures(); err != nil { // the job may ask for their status
		return JobRun{}, err
	}
	defer s.trace.during("the job " + job.Path)()
	r, err := s.frontend.RunJob(s.ctx, job)
	s.ledger.sizes.endRun(nil, nil)
	if err = errors.Join(err, s.noteEvents(), s.ctx.Err()); err != nil {
		return JobRun{}, err
	}
	return JobRun{job.Path, r.Done, r.Status, string(r.Body)}, s.frontend.PlanJobs(s.ctx)
}

func (s *Service) checkTime(t time.Time) error {
	if t.Before(always.NotBefore) || !t.Before(always.NotAfter) {
		return errors.New("the time must be in the years 1970 to 2199")
	}
	tx := s.ledger.Begin()
	defer tx.Release()
	if recorded := time.UnixMilli(txtime.Recorded(tx)).UTC(); t.Before(recorded) {
		return fmt.Errorf("time never decreases, and a transaction has recorded %s: set a later one",
			recorded.Format(time.RFC3339Nano))
	}
	return nil
}

func (s *Service) firstDueJob(at time.Time) *jobs.Job {
	tx := s.ledger.Begin()
	defer tx.Release()
	return jobs.FirstDue(tx, at.UnixMilli())
}

func (s *Service) deleteExpiredEvents() (err error) {
	for more := true; more && err == nil; {
		err = s.Update(func(tx *kv.Tx) error {
			more = events.Sweep(tx, s.Now(), s.ledger.Committed().Seqno)
			return nil
		})
	}
	return err
}
