package scheduler

import (
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/js-apps/jobs"
	"concordat/ledger/kv"
	"concordat/ledger/txtime"
	"concordat/node/serve/http/frontend"
)

// Report is the response of GET /node/time. Anybody may read it, so it has nothing of a job's path
// or body.
type Report struct {
	Jobs JobsReport `json:"jobs"`
	// Nodes are the voters that told their clocks.
	Nodes []Reading `json:"nodes,omitempty"`
	// Recorded is the ledger's newest time in milliseconds since 1970, 0 if it has none. For a
	// confidential app it is that of the newest signature, rounded down to the minute.
	Recorded int64 `json:"recorded"`
}

// JobsReport says how the jobs are doing.
type JobsReport struct {
	Failing uint64 `json:"failing"`
	// FailingRoutes has the path templates of the next retries, or RemovedRoute.
	FailingRoutes []string `json:"failing_routes,omitempty"`
	// RemovedRoutes has the former templates for which RemovedRoute stands, where they are known.
	RemovedRoutes []string `json:"removed_routes,omitempty"`
	// OverdueSeconds is how long the oldest job that has not run yet is due.
	OverdueSeconds uint64 `json:"overdue_seconds"`
}

// RemovedRoute stands for an endpoint that is gone, or takes jobs no more.
const RemovedRoute = "removed"

const (
	maxSampledRetries = 16
	// overdueGrain is in seconds, and longer than a job may run.
	overdueGrain = 2 * uint64(jobTimeout/time.Second)
	// reportInterval is the least time between two readings, since anybody may ask for one.
	reportInterval = 250 * time.Millisecond
)

// reportCache has two locks, so that a scrape never waits for other nodes.
type reportCache struct {
	jobsMu sync.Mutex
	jobs   JobsReport
	jobsAt time.Time

	nodesMu sync.Mutex
	nodes   []Reading
	nodesAt time.Time
}

// ServeReport responds with a Report.
func (s *Scheduler) ServeReport(c *frontend.Context) error {
	if !s.IsOpen() {
		return c.JSON(Report{})
	}
	nodes := s.pollNodes() // before the transaction opens
	jobs, recorded := s.ReadJobs(c), txtime.Recorded(c.Tx())
	if c.Frontend.HasConfidentialApp() {
		// A run records the time of its start, and that shows when the run ends.
		recorded, _ = txtime.Signed(c.Tx())
		recorded -= recorded % time.Minute.Milliseconds()
	}
	return c.JSON(Report{jobs, nodes, recorded})
}

func (s *Scheduler) pollNodes() []Reading {
	cache := &s.reports
	cache.nodesMu.Lock()
	defer cache.nodesMu.Unlock()
	if time.Since(cache.nodesAt) < reportInterval {
		return cache.nodes
	}
	cache.nodes = nil
	readings := s.Clock.fetchReadings()
	for range cap(readings) {
		if r := <-readings; r.Clock > 0 {
			cache.nodes = append(cache.nodes, r)
		}
	}
	cache.nodesAt = time.Now()
	return cache.nodes
}

// ReadJobs returns what this node's state says about the jobs.
func (s *Scheduler) ReadJobs(c *frontend.Context) JobsReport {
	if !s.timed.Load() || !s.IsOpen() {
		return JobsReport{}
	}
	cache := &s.reports
	cache.jobsMu.Lock()
	defer cache.jobsMu.Unlock()
	if time.Since(cache.jobsAt) >= reportInterval {
		cache.jobs = describeJobs(c, s.Clock.Local().UnixMilli())
		cache.jobsAt = time.Now()
	}
	return cache.jobs
}

func describeJobs(c *frontend.Context, now int64) (r JobsReport) {
	tx := c.Tx()
	if first, ok := jobs.Next(tx, jobs.Table, nil); ok && first.Due < now {
		r.OverdueSeconds = uint64(now-first.Due) / 1000
	}
	if c.Frontend.HasConfidentialApp() { // a job is overdue for as long as it runs
		r.OverdueSeconds -= r.OverdueSeconds % overdueGrain
	}
	r.Failing = uint64(tx.Map(jobs.RetriesTable).Size())
	var job jobs.Job
	for range min(r.Failing, maxSampledRetries) {
		job, _ = jobs.Next(tx, jobs.RetriesTable, job.Key)
		route := RemovedRoute
		if e := c.JobEndpoint(job.Path); e != nil {
			route = e.FullPath()
		} else if former := findFormerRoute(tx, job.Path); former != "" {
			r.RemovedRoutes = append(r.RemovedRoutes, "/app"+former)
		}
		r.FailingRoutes = append(r.FailingRoutes, route)
	}
	slices.Sort(r.FailingRoutes)
	r.FailingRoutes = slices.Compact(r.FailingRoutes)
	slices.Sort(r.RemovedRoutes)
	r.RemovedRoutes = slices.Compact(r.RemovedRoutes)
	return r
}

// findFormerRoute returns a template that has had jobs and fits the path of one, or "".
func findFormerRoute(tx *kv.Tx, target string) (route string) {
	path, _, _ := strings.Cut(target, "?")
	routes := tx.Map(jobs.RoutesTable)
	if routes.Has([]byte(path)) {
		return path
	}
	routes.Range(kv.Range{}, func(key, _ []byte) bool {
		if t, _ := frontend.CompileTemplate(string(key)); t != nil { // nil without parameters
			if _, fits := t.Match(path); fits {
				route = string(key)
			}
		}
		return route == ""
	})
	return route
}
