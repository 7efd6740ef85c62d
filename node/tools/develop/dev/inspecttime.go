// inspecttime.go gives the second run of a request the time of the first.

package dev

import (
	"errors"
	"strings"
	"time"

	"concordat/js-apps/jobs"
	"concordat/ledger/kv"
	"concordat/ledger/txtime"
)

// recordedTime is the api.TimeView of a second run.
type recordedTime struct {
	tx     *kv.Tx
	millis int64 // 0 if the transaction has none
}

// Now implements api.TimeView.
func (r recordedTime) Now() (time.Time, error) {
	if r.millis == 0 {
		return time.Time{}, errors.New("the first run did not ask for it")
	}
	return time.UnixMilli(r.millis), nil
}

// Schedule implements api.TimeView.
func (r recordedTime) Schedule(at time.Time, path string, body []byte) error {
	_, err := r.AddJob(at, path, body)
	return err
}

// AddJob implements api.JobsView.
func (r recordedTime) AddJob(at time.Time, path string, body []byte) (jobs.ID, error) {
	now, err := r.Now()
	if err != nil {
		return jobs.ID{}, err
	}
	job, err := jobs.New(now, at, path, body)
	if err != nil {
		return jobs.ID{}, err
	}
	return job.Insert(r.tx), nil
}

// isTimekeeping reports whether a write is the node's record of the time, of a job's route, or of
// a job that is gone.
func isTimekeeping(w Write) bool {
	return w.Table == txtime.Table || w.Table == jobs.RoutesTable ||
		strings.HasPrefix(w.Table, jobs.Table) && w.Value == nil
}
