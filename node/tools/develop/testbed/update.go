package testbed

import (
	"cmp"
	"fmt"

	"concordat/governance/tables"
	"concordat/js-apps/jobs"
	"concordat/ledger/kv"
	"concordat/node/tools/develop/appmanifest"
)

// Deploy replaces the application, and keeps the state. As on a node, each job that has failed then
// runs at once. It returns those runs. Without c.Log the log stays.
func (s *Service) Deploy(c Config) ([]JobRun, error) {
	// Before its first request a test may go back to any earlier version.
	present, next := appmanifest.FromBundle(s.app), appmanifest.FromBundle(c.Bundle)
	_, err := appmanifest.CheckUpdate(s.ctx, present, next)
	if err != nil && s.hasServed {
		return nil, fmt.Errorf("members could not deploy this app: %w", err)
	}
	var failed []jobs.Job
	err = s.Update(func(tx *kv.Tx) error {
		tx.Map(tables.EndpointsTable).Clear()
		tx.Map(tables.ModulesTable).Clear()
		job, ok := jobs.Next(tx, jobs.RetriesTable, nil)
		for ; ok; job, ok = jobs.Next(tx, jobs.RetriesTable, job.Key) {
			failed = append(failed, job)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	c.Log = cmp.Or(c.Log, s.log)
	if err := s.deploy(c); err != nil {
		return nil, err
	}
	runs := []JobRun{}
	for _, job := range failed {
		if !s.isPending(job) { // one before has cancelled it
			continue
		}
		run, err := s.runJob(job)
		if err != nil {
			return runs, err
		}
		runs = append(runs, run)
	}
	return runs, nil
}

func (s *Service) isPending(job jobs.Job) bool {
	tx := s.ledger.Begin()
	defer tx.Release()
	return job.IsPending(tx)
}
