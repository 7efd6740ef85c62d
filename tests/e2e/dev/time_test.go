//go:build integration

package dev

import (
	"net/http"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// A request and its job run again with their recorded times.
func TestInspectTimeAndJobs(t *testing.T) {
	w := startDev(t)
	w.writeSource("dist/src/note.js", `export function put(request) {
		ccf.kv["notes"].set(ccf.strToBuf("at"), ccf.jsonCompatibleToBuf(concordat.now()));
		const delay = request.caller.policy === "scheduler" ? 3600e3 : 5;
		concordat.schedule(concordat.now() + delay, "/note/job", { delay });
		return { body: "scheduled" };
	}`)
	w.writeSource("dist/app.json", strings.NewReplacer(`"put": `, `"post": `,
		`"no_auth"`, `"no_auth", "scheduler"`).Replace(endpoints))
	var text, request string
	service.Wait(t, "the application that schedules", func() bool {
		_, text, request = w.call(http.MethodPost, "/app/note/1", "")
		return text == "scheduled"
	})
	job := w.waitMatch(`POST /app/note/job.*transaction (\d+\.\d+)`)[1]
	for _, id := range []string{request, job} {
		code, out, errs := w.inspect("--inspect", id)
		fixture.Equal(t, code, 0, out, errs)
		fixture.Contains(t, out, "same: it wrote")
	}
}
