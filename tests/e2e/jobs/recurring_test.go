//go:build integration

package jobs

import (
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

const recurringMetadata = `{"endpoints": {
	"/leap-day": {"post": {"js_module": "m.js", "js_function": "list", "mode": "readwrite",
		"authn_policies": ["scheduler"], "recurring": {"cron": "0 16 29 feb *", "time_zone": "Europe/Zurich"}}},
	"/jobs": {"get": {"js_module": "m.js", "js_function": "list", "mode": "readonly", "authn_policies": []}},
	"/skip/{id}": {"post": {"js_module": "m.js", "js_function": "skip", "mode": "readwrite",
		"authn_policies": ["user_cert"], "idempotency_key": true}}}}`

const recurringModule = `
	export const list = () => ({ body: concordat.jobs.list() });
	export const skip = ({ params }) => ({ body: { found: concordat.jobs.cancel(params.id) } });`

// No request starts the first job, and each primary keeps exactly one waiting.
func TestARecurringJobOutlivesThePrimary(t *testing.T) {
	t.Parallel()
	s := service.Start(t, service.Options{Nodes: 3,
		App: service.WriteApp(t, recurringMetadata, recurringModule)})
	skipNext := func() time.Time {
		var jobs []struct {
			ID   string
			Time int64
		}
		service.Wait(t, "the next job", func() bool {
			read(s, "", "/jobs", &jobs)
			return len(jobs) > 0
		})
		fixture.Equal(t, len(jobs), 1)
		commitOnce(s, "user0", "/skip/"+jobs[0].ID, "").Contains("true")
		return time.UnixMilli(jobs[0].Time).UTC()
	}
	first := skipNext()
	fixture.Equal(t, first.Format("Jan 2 15:04"), "Feb 29 15:00")
	s.Kill(s.Leader())
	fixture.Equal(t, skipNext(), first.AddDate(4, 0, 0))
	fixture.Equal(t, skipNext(), first.AddDate(8, 0, 0))
}
