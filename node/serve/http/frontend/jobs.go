package frontend

import (
	"context"
	"errors"
	"net/http"
	"time"

	"concordat/js-apps/jobs"
	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/node/host/metrics"
	"concordat/node/serve/http/server"
)

// This file schedules jobs, and runs one as a request (docs/spec/time.md). The transaction of its
// handler also removes its row. So on every ledger a job has either run once, or is still there.

// SchedulerPolicy admits the jobs of the application. Nothing in a request can satisfy it.
type SchedulerPolicy struct{}

// Name implements Policy.
func (SchedulerPolicy) Name() string { return jobs.Policy }

// Authenticate implements Policy. Jobs do not come here, but to admitJob.
func (SchedulerPolicy) Authenticate(*Context) (*Identity, error) {
	return nil, Deny("Only jobs that the application has scheduled may call this endpoint.")
}

// Challenge implements Policy.
func (SchedulerPolicy) Challenge() string { return "" }

// Security implements Policy.
func (SchedulerPolicy) Security() *SecurityScheme { return nil }

// takesJobs reports whether an endpoint, which may be nil, can be scheduled.
func (e *Endpoint) takesJobs() bool {
	if e == nil || e.Mode != ReadWrite {
		return false
	}
	for _, p := range e.Auth {
		if _, ok := p.(SchedulerPolicy); ok {
			return true
		}
	}
	return false
}

// JobEndpoint returns the endpoint that would run a job with this path, nil if there is none.
func (c *Context) JobEndpoint(path string) *Endpoint {
	a := c.Frontend.actors[appActor]
	local, _ := splitTarget(path)
	var e *Endpoint
	dynamic, err := a.dynamicRoutes(c)
	if dynamic != nil {
		e, _, err = dynamic.findEndpoint(http.MethodPost, local)
	}
	if e == nil && err == nil {
		e, _, err = a.routes.findEndpoint(http.MethodPost, local)
	}
	if err != nil || !e.takesJobs() {
		return nil
	}
	return e
}

// Schedule adds a job to the request's transaction. The body is JSON, or empty.
func (c *Context) Schedule(at time.Time, path string, body []byte) error {
	_, err := c.AddJob(at, path, body)
	return err
}

// AddJob is Schedule, and returns the job's ID.
func (c *Context) AddJob(at time.Time, path string, body []byte) (jobs.ID, error) {
	now, err := c.Now()
	if err != nil {
		return jobs.ID{}, err
	}
	job, err := jobs.New(now, at, path, body)
	if err != nil {
		return jobs.ID{}, err
	}
	e := c.JobEndpoint(path)
	if e == nil {
		return jobs.ID{}, jobs.ErrNoEndpoint
	}
	jobs.NoteRoute(c.Tx(), e.Path)
	return job.Insert(c.Tx()), nil
}

// IsJob reports whether the request is a job. Its response is dropped.
func (c *Context) IsJob() bool { return c.job != nil }

// jobRun is the job of a request.
type jobRun struct {
	jobs.Job
	early bool // a run's time was before Due
	// exception is that of the last run, nil if it had none.
	exception *Exception
}

// ErrJobEarly means that a job did not run, because its transaction's time was before its own.
var ErrJobEarly = errors.New("the job is not due yet")

// admitCaller authenticates a request, or admits a job.
func (c *Context) admitCaller() error {
	if c.job != nil {
		return c.admitJob()
	}
	return c.authenticate(c.Endpoint.Auth)
}

func (c *Context) admitJob() error {
	c.job.exception = nil
	if !c.Endpoint.takesJobs() || !c.job.IsPending(c.Tx()) {
		return Errorf(http.StatusNotFound, CodeResourceNotFound, "The job or its endpoint is gone.")
	}
	now, err := c.Now()
	if err != nil {
		return err
	}
	if now.UnixMilli() < c.job.Due && c.job.Failures == 0 { // a deployment ends a backoff
		c.job.early = true
		return Errorf(http.StatusTooEarly, CodeTimeUnavailable, "The job is not due yet.")
	}
	c.Caller = &Identity{Policy: jobs.Policy}
	return nil
}

// JobResult is the end of one run of a job.
type JobResult struct {
	// Done is false if the job failed, and was postponed.
	Done bool
	// ID is the transaction that did either.
	ID ledger.TxID
	// Status and Body are the response.
	Status int
	Body   []byte
}

// RunJob runs a job on the primary, and postpones it if it fails. After an error the job is as it
// was.
func (f *Frontend) RunJob(ctx context.Context, job jobs.Job) (JobResult, error) {
	c := f.newJobContext(ctx, job)
	if err := c.checkJobCapacity(); err != nil {
		return JobResult{}, err
	}
	f.serveWithRetries(c)
	if lease := c.Resp.Lease; lease != nil {
		lease.Release()
	}
	result := JobResult{
		Done: !c.written.IsZero(), ID: c.written, Status: c.Resp.Status, Body: c.Resp.Body,
	}
	var err error
	switch {
	case result.Done:
	case c.job.early:
		err = ErrJobEarly
	case c.lacksTime():
		err = errNoTime
	case c.admission.refused:
		err = refusal.ErrTooManyPending
	default:
		why := jobs.Reason{Status: result.Status}
		if e := c.job.exception; e != nil {
			why.Class, why.Module, why.Line = e.Class, e.Module, e.Line
		}
		result.ID, err = f.newJobContext(ctx, job).postponeJob(why)
	}
	return result, err
}

// newJobContext makes the request of a job. Like a forwarded one, it has no interface's rules,
// never leaves this node, and does not wait for its commit.
func (f *Frontend) newJobContext(ctx context.Context, job jobs.Job) *Context {
	c := &Context{
		Ctx: ctx, Session: server.NewSession(forwardedInterface, "", nil), Frontend: f,
		forwarded: true, job: &jobRun{Job: job}, began: metrics.Now(), Resp: &server.Response{},
		Req: &server.Request{
			Method: http.MethodPost, Target: "/" + appActor + job.Path, Proto: "HTTP/1.1",
			Body: job.Body,
		},
	}
	c.Req.Fields = append(c.Req.Fields, headerField("content-type", "application/json"))
	c.wait, _ = parseWaitHeader(c.Req) // the defaults
	c.Resp.Reset()
	return c
}

// checkJobCapacity returns why the service takes no write now. That is no failure of a job.
func (c *Context) checkJobCapacity() error {
	if full := c.Frontend.cfg.DiskFull; full != nil && full(appActor) {
		return refusal.ErrDiskFull
	}
	return c.checkAdmission(c.Frontend.actors[appActor])
}

// postponeJob records a failure in a transaction of its own.
func (c *Context) postponeJob(why jobs.Reason) (ledger.TxID, error) {
	defer c.releaseTx()
	now, err := c.Now()
	if err != nil {
		return ledger.TxID{}, err
	}
	if !c.job.IsPending(c.tx) {
		return ledger.TxID{}, refusal.ErrConflict
	}
	c.job.PostponeFor(c.tx, now.UnixMilli(), why)
	c.recordTime()
	return c.Ledger().Submit(c.tx, padEntry(c.tx, c.Frontend.appPadding(), SubmitOptions{}))
}

// Time returns the time that a transaction would get now, in milliseconds since 1970.
func (f *Frontend) Time() (int64, error) {
	c := &Context{Frontend: f}
	defer c.releaseTx()
	now, err := c.Now()
	return now.UnixMilli(), err
}

// RunNextJob runs the first job that is due, if there is one. It is for tests of applications.
func (f *Frontend) RunNextJob(ctx context.Context) (job *jobs.Job, r JobResult, err error) {
	now, err := f.Time()
	if err != nil {
		return nil, r, err
	}
	tx := f.currentLedger().Begin()
	job = jobs.FirstDue(tx, now)
	tx.Release()
	if job != nil {
		r, err = f.RunJob(ctx, *job)
	}
	return job, r, err
}
