package testbed_test

import (
	"testing"
	"testing/fstest"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/sample"
)

// startEvaluator returns an application that evaluates the body of a request. Only its GET has
// indexed_maps.
func startEvaluator(t *testing.T) (app *sample.App, eval func(method, code string) string) {
	const run = `"js_module": "m.js", "js_function": "run", "authn_policies": []`
	app = sample.Start(t, fstest.MapFS{
		"app.json": {Data: []byte(`{"endpoints": {
			"/run": {"post": {"mode": "readwrite", ` + run + `},
				"get": {"mode": "readonly", "indexed_maps": ["m"], ` + run + `}},
			"/job": {"post": {"mode": "readwrite", "js_module": "m.js", "js_function": "job",
				"authn_policies": ["scheduler"]}}}}`)},
		"src/m.js": {Data: []byte(`const { now, schedule } = concordat, loadedAt = now();
			const index = globalThis.concordat?.index;
			export function run(request) {
				try { return { body: String(eval(request.body.text())) } } catch (e) { return { body: String(e) } }
			}
			export function job(request) {
				return { statusCode: now() < request.body.json().from ? 409 : 200, body: request.caller.policy };
			}`)},
	})
	return app, func(method, code string) string {
		return app.Do(anonymous, method, "/run", code).Text()
	}
}

func TestOnlyAnEndpointWithIndexedMapsLoadsWithTheIndex(t *testing.T) {
	_, eval := startEvaluator(t)
	fixture.Equal(t, eval("GET", "typeof index.getSeqnos"), "function")
	fixture.Equal(t, eval("POST", "typeof index"), "undefined")
}

func TestAnAttestationReachesTheVerifier(t *testing.T) {
	_, eval := startEvaluator(t)
	fixture.Contains(t,
		eval("GET", "snp_attestation.verifySnpAttestation(new ArrayBuffer(1184), new ArrayBuffer(1))"),
		"Attestation version is 0")
}

func TestAFailedJobRunsAgainAfterItsBackoff(t *testing.T) {
	app, eval := startEvaluator(t)
	start := app.Now()
	runJobsAfter := func(millis time.Duration) (done []bool) {
		for _, run := range fixture.Must(app.SetTime(start.Add(millis * time.Millisecond)))(t) {
			done = append(done, run.Done)
		}
		return done
	}
	eval("POST", `schedule(new Date(now() + 1000), "/job", {from: now() + 1001})`)
	fixture.SlicesEqual(t, runJobsAfter(999), nil)
	fixture.SlicesEqual(t, runJobsAfter(1000), []bool{false})
	fixture.SlicesEqual(t, runJobsAfter(1999), nil)
	fixture.SlicesEqual(t, runJobsAfter(2000), []bool{true})
	fixture.SlicesEqual(t, runJobsAfter(8000), nil)
	fixture.Equal(t, eval("POST", "now() - loadedAt"), "0", "a module's time is that of the request")
}

func TestScheduleRefuses(t *testing.T) {
	app, eval := startEvaluator(t)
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
	fixture.Equal(t, len(fixture.Must(app.SetTime(app.Now().AddDate(0, 0, 1)))(t)), 0, "jobs")
}
