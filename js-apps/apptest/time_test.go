package apptest

import (
	"testing"
	"testing/fstest"
	"time"

	"concordat/tests/fixture"
)

// newTimedApp returns an application that evaluates the body of a request.
func newTimedApp(t *testing.T) (app *App, eval func(method, code string) string) {
	const run = `"js_module": "m.js", "js_function": "run", "authn_policies": []`
	app = New(t, fstest.MapFS{
		"app.json": {Data: []byte(`{"endpoints": {
			"/run": {"post": {"mode": "readwrite", ` + run + `}, "get": {"mode": "readonly", ` + run + `}},
			"/job": {"post": {"mode": "readwrite", "js_module": "m.js", "js_function": "job",
				"authn_policies": ["scheduler"]}}}}`)},
		"src/m.js": {Data: []byte(`const { now, schedule } = concordat, loadedAt = now();
			export function run(request) {
				try { return { body: String(eval(request.body.text())) } } catch (e) { return { body: String(e) } }
			}
			export function job(request) {
				return { statusCode: now() < request.body.json().from ? 409 : 200, body: request.caller.policy };
			}`)},
	})
	return app, func(method, code string) string {
		return app.Do(Request{Method: method, Target: "/run", Body: code}).Text()
	}
}

func TestTimeAndJobs(t *testing.T) {
	app, eval := newTimedApp(t)
	runJobsAt := func(millis int64) (done []bool) {
		app.SetTime(time.UnixMilli(millis))
		for _, run := range app.RunJobs() {
			fixture.Equal(t, run.Text(), "scheduler")
			done = append(done, run.Done)
		}
		return done
	}
	app.SetTime(time.UnixMilli(1000))
	fixture.Equal(t, eval("GET", "now()")+eval("POST", "now()"), "10001000")
	fixture.Equal(t, app.Head().Seqno, 0, "asking is no write")
	eval("POST", `schedule(new Date(2000), "/job", {from: 2001})`)
	fixture.SlicesEqual(t, runJobsAt(1999), nil)
	fixture.SlicesEqual(t, runJobsAt(2000), []bool{false})
	fixture.SlicesEqual(t, runJobsAt(2999), nil)
	fixture.SlicesEqual(t, runJobsAt(3000), []bool{true})
	fixture.SlicesEqual(t, runJobsAt(9000), nil)
	app.SetTime(time.UnixMilli(1))
	fixture.Equal(t, eval("GET", "[now(), loadedAt]"), "3000,3000")
}

func TestScheduleRefuses(t *testing.T) {
	app, eval := newTimedApp(t)
	for code, want := range map[string]string{
		`schedule(1)`:                                  "Passed 1 arguments",
		`schedule("2030-01-01", "/job")`:               "must be a Date",
		`schedule(1, {})`:                              "the path a string",
		`schedule(new Date("noon"), "/job")`:           "1970 to 9999",
		`schedule(Infinity, "/job")`:                   "1970 to 9999",
		`schedule(-1, "/job")`:                         "1970 to 9999",
		`schedule(1, "job")`:                           "begin with a slash",
		`schedule(1, "/job\0")`:                        "escaped",
		`schedule(1, "/run")`:                          `the policy "scheduler"`,
		`schedule(1, "/job", () => 1)`:                 "JSON can hold",
		`schedule(1, "/job", new ArrayBuffer(1))`:      "JSON can hold",
		`schedule(1, "/job", 1n)`:                      "TypeError",
		`schedule(1, "/job", "x".repeat(65535))`:       "keep more in a table",
		`ccf.kv["ccf.internal.concordat.jobs"].size`:   "Cannot call",
		`ccf.kv["public:ccf.internal.values"].clear()`: "read-only",
	} {
		fixture.Contains(t, eval("POST", code), "TypeError", want)
	}
	fixture.Contains(t, eval("GET", `schedule(1, "/job")`), "readwrite endpoint")
	fixture.Equal(t, app.Head().Seqno, 0)
}
