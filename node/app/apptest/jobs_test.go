package apptest_test

import (
	"testing"
	"time"

	"concordat/node/app"
	"concordat/node/app/apptest"
	"concordat/node/tools/develop/testbed"
	"concordat/tests/fixture"
)

// withJob returns an application whose one endpoint takes jobs and requests.
func withJob(handler app.Handler, options ...app.Option) func(*app.App) error {
	return func(a *app.App) error {
		a.Handle("POST", "/job", handler, append(options, app.Auth(app.Scheduler, app.NoAuth))...)
		return nil
	}
}

func TestARecurringJobFollowsItsDeclaration(t *testing.T) {
	zurich := fixture.Must(app.Zone("Europe/Zurich"))(t)
	var runs []string
	note := func(c *app.Ctx) error {
		now, err := c.Now()
		runs = append(runs, now.In(zurich).Format("Jan 2 15:04 -07"))
		return err
	}
	s := apptest.New(t, withJob(note))
	s.SetTime(time.Date(2026, 3, 28, 0, 0, 0, 0, time.UTC))
	for _, cron := range []string{"0 16 * * *", "0 16 * * *", "30 17 * * *"} {
		s.Deploy(withJob(note, app.Recurring(cron, "Europe/Zurich")))
		s.AdvanceTime(24 * time.Hour)
	}
	s.Deploy(withJob(note))
	s.AdvanceTime(72 * time.Hour)
	fixture.SlicesEqual(t, runs, []string{"Mar 28 16:00 +01", "Mar 29 16:00 +02", "Mar 30 17:30 +02"})

	for want, options := range map[string][]app.Option{
		"zone is unknown":  {app.Recurring("* * * * *", "")},
		"POST that writes": {app.Recurring("* * * * *", "UTC"), app.ReadOnly()},
	} {
		_, err := testbed.Start(t.Context(),
			testbed.Config{Native: app.Build(withJob(note, options...))})
		fixture.Fails(t, err, want)
	}
}

func TestAnAppListsAndCancelsItsJobs(t *testing.T) {
	var handler app.Handler
	s := apptest.New(t, withJob(func(c *app.Ctx) error { return handler(c) }))
	var first, second string
	handler = func(c *app.Ctx) error {
		first = fixture.Must(c.AddJob(s.Now(), "/job", nil))(t)
		second = fixture.Must(c.AddJob(s.Now().Add(time.Hour), "/job", 7))(t)
		return nil
	}
	s.Anonymous().Call("POST", "/app/job", "")
	handler = func(*app.Ctx) error { return app.Errorf(400, app.CodeInvalidInput, "not yet") }
	s.AdvanceTime(0)
	runs := s.Deploy(withJob(func(c *app.Ctx) error {
		page := fixture.Must(c.Jobs(app.JobQuery{Limit: 1}))(t)
		fixture.DeepEqual(t, page, []app.Job{{
			ID: first, Time: s.Now().Add(time.Second), Path: "/job", Failures: 1, Cursor: page[0].Cursor,
		}})
		fixture.Equal(t, *fixture.Must(c.JobReason(page[0]))(t), app.JobReason{Status: 400})
		next := fixture.Must(c.Jobs(app.JobQuery{After: page[0].Cursor}))(t)
		fixture.Equal(t, string(next[0].Body), "7")
		fixture.Returns(c.CancelJob(second))(t, true)
		fixture.Returns(c.CancelJob(second))(t, false)
		fixture.Fails(t, fixture.Err(c.CancelJob("7")), "no job's id")
		return nil
	}))
	fixture.Equal(t, len(runs) == 1 && runs[0].Done, true, runs)
	fixture.Equal(t, len(s.AdvanceTime(2*time.Hour)), 0)
}
