package frontend

import (
	"context"

	"concordat/js-apps/jobs"
)

// PlanJobs gives each recurring endpoint its next job, if it has none. It runs on the primary, and
// one call at a time. If nothing recurs, it asks for no time and writes nothing.
func (f *Frontend) PlanJobs(ctx context.Context) error {
	c := f.newJobContext(ctx, jobs.Job{})
	defer c.releaseTx()
	tx := c.Tx()
	declared, err := c.recurringEndpoints()
	if err != nil {
		return err
	}
	// The search has a transaction of its own, or each failure of any job would be a conflict. A
	// job that is gone stays so, unless a rollback ends tx too.
	search := c.Ledger().Begin()
	outdated := jobs.Outdated(search, declared)
	err = search.Err()
	search.Release()
	if err != nil || len(outdated) == 0 {
		return err
	}
	if err := c.checkJobCapacity(); err != nil {
		return err
	}
	now, err := c.Now()
	if err != nil {
		return err
	}
	last := jobs.Occurrences(tx)
	for _, path := range outdated {
		if err := last[path].Recur(tx, now, path, declared[path]); err != nil {
			return err
		}
	}
	if err := tx.Err(); err != nil {
		return err
	}
	c.recordTime()
	_, err = c.Ledger().Submit(tx, padEntry(tx, f.appPadding(), SubmitOptions{}))
	return err
}

// recurringEndpoints returns the declarations by path, without those that another endpoint hides.
func (c *Context) recurringEndpoints() (map[string]*jobs.Recurrence, error) {
	a, declared := c.Frontend.actors[appActor], map[string]*jobs.Recurrence{}
	dynamic, err := a.dynamicRoutes(c)
	if err != nil {
		return nil, err
	}
	for _, routes := range []*Routes{dynamic, a.routes} {
		for ; routes != nil; routes = routes.fallback {
			for i := range routes.all {
				if e := &routes.all[i]; e.Recurs != nil && c.JobEndpoint(e.Path) == e {
					declared[e.Path] = e.Recurs
				}
			}
		}
	}
	return declared, nil
}
