package app

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"concordat/js-apps/jobs"
	"concordat/node/serve/http/frontend"
)

// Recurring makes a job call the endpoint at the times of a line of cron, such as
// "0 16 * * mon-fri", in a zone such as "Europe/Zurich" or "UTC". The endpoint is a POST with the
// policy Scheduler. Its body is {"time": MILLISECONDS}, the time that the job stands for.
func Recurring(cron, zone string) Option {
	r, err := jobs.ParseRecurrence(cron, zone)
	return func(e *endpoint) {
		e.recurs, e.registrationErr = r, errors.Join(e.registrationErr, err)
	}
}

func (e *endpoint) validateRecurring() error {
	if e.recurs == nil {
		return nil
	}
	isScheduler := func(p Policy) bool { return p.name == jobs.Policy }
	return jobs.CheckRecurring(e.method, e.path,
		e.mode == frontend.ReadWrite && slices.ContainsFunc(e.policies, isScheduler))
}

// Job is a job that is not done yet.
type Job struct {
	ID string
	// Time is when it runs next.
	Time time.Time
	Path string
	// Body is nil if it has none.
	Body     json.RawMessage
	Failures int
	// Cursor is its place in a list, for JobQuery.After.
	Cursor string
}

// JobQuery selects jobs. The zero value selects the first 100.
type JobQuery struct {
	// Prefix is what their paths begin with, and After the Cursor of the last job that was seen.
	Prefix, After string
	Limit         int
}

// Jobs returns the application's jobs: those that have failed, and then the others, each by time.
func (c *Ctx) Jobs(q JobQuery) (list []Job, err error) {
	if c.sequenced {
		return nil, errf("the transaction is over: list the jobs in the handler")
	}
	if q.Limit < 0 {
		return nil, errf("the limit of a list of jobs must not be negative")
	}
	err = jobs.List(c.fc.Tx(), jobs.Query{Prefix: q.Prefix, After: q.After}, func(j jobs.Job) bool {
		if len(j.Body) == 0 {
			j.Body = nil
		}
		list = append(list, Job{
			j.ID().String(), time.UnixMilli(j.Due).UTC(), j.Path, j.Body, int(j.Failures),
			j.Cursor(),
		})
		return len(list) < cmp.Or(q.Limit, jobs.DefaultLimit)
	})
	return list, err
}

// JobReason has the status of a failed run. For a panic or an unexpected error it also has the
// type, and for a panic the file and the line.
type JobReason = jobs.Reason

// JobReason returns why a job from Jobs last failed. That is nil if it has not, or is unknown.
func (c *Ctx) JobReason(j Job) (*JobReason, error) {
	if c.sequenced {
		return nil, errf("the transaction is over: ask for the reason in the handler")
	}
	return jobs.ReadReason(c.fc.Tx(), j.Cursor), nil
}

// CancelJob removes a job if this transaction commits. It reports false for one that is done, or
// was cancelled before.
func (c *Ctx) CancelJob(id string) (bool, error) {
	if c.sequenced || c.endpoint.mode != frontend.ReadWrite {
		return false, errf("only the handler of an endpoint that writes can cancel a job")
	}
	parsed, err := jobs.ParseID(id)
	return err == nil && jobs.Cancel(c.fc.Tx(), parsed, nil), err
}
