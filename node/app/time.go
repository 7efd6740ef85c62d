package app

import (
	"encoding/json"
	"time"

	"concordat/js-apps/jobs"
	"concordat/js-apps/zones"
	"concordat/node/serve/http/frontend"
)

// Scheduler admits the jobs of Ctx.Schedule, and no caller from outside.
var Scheduler = Policy{name: jobs.Policy}

// Now returns the time of the transaction: in UTC, in whole milliseconds, and the same throughout
// a run. A transaction that writes records it, and no later one in the ledger has an earlier time.
// Its error is a 503, for the handler to return.
func (c *Ctx) Now() (time.Time, error) {
	if c.sequenced {
		return time.Time{}, errf("the transaction is over: ask for its time in the handler")
	}
	return c.fc.Now()
}

// Schedule makes the primary POST to one of the application's endpoints, at a time or soon after.
// The path is without /app, and its endpoint has the policy Scheduler. The body is sent as JSON;
// nil sends none. The job exists if this transaction commits. It runs until its own writes count,
// which they do exactly once.
func (c *Ctx) Schedule(at time.Time, path string, body any) error {
	_, err := c.AddJob(at, path, body)
	return err
}

// AddJob is Schedule, and returns the job's id for CancelJob.
func (c *Ctx) AddJob(at time.Time, path string, body any) (id string, err error) {
	if c.sequenced || c.endpoint.mode != frontend.ReadWrite {
		return "", errf("only the handler of an endpoint that writes can schedule a job")
	}
	var encoded []byte
	if body != nil {
		encoded, err = json.Marshal(body)
	}
	if err != nil {
		return "", err
	}
	added, err := c.fc.AddJob(at, path, encoded)
	if err != nil {
		return "", err
	}
	return added.String(), nil
}

// Zone returns a time zone such as "Europe/Zurich", from the database in the measured program.
// time.LoadLocation would read the host's.
func Zone(name string) (*time.Location, error) { return zones.Load(name) }
