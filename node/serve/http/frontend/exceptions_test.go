package frontend

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestExceptionsLeaveATraceWithoutTheirText(t *testing.T) {
	for route, want := range map[string]string{
		"GET /node/panic":    "helpers_test.go line=",
		"POST /app/plain":    "class=*errors.errorString\n",
		"POST /app/callback": "class=*errors.errorString\n",
		"GET /app/broken":    "class=*errors.errorString\n",
	} {
		var log strings.Builder
		w := newWorld(t, func(c *Config) { c.Log = slog.New(slog.NewTextHandler(&log, nil)) })
		fixture.Equal(t, w.call("POST", "/app/fail", "").Get(headerErrorID), "", "a refusal")
		method, path, _ := strings.Cut(route, " ")
		id := w.call(method, path+"?secret", "").Get(headerErrorID)
		for text, count := range map[string]int{
			fmt.Sprintf("id=%s route=%q", id, route): 1, want: 1, "\n": 1,
			"secret": 0, "a defect": 0, "went wrong": 0, "decodable": 0,
		} {
			fixture.Equal(t, strings.Count(log.String(), text), count, text, &log)
		}
		fixture.Equal(t, w.front.Metrics().Exceptions[route], 1, route)
	}
}

func TestCountedRoutesAreBounded(t *testing.T) {
	var r routeCounters
	for n := range maxCountedRoutes + 10 {
		r.add(fmt.Sprint(n))
	}
	r.add("0")
	counts := r.read()
	fixture.Equal(t, len(counts), maxCountedRoutes+1)
	fixture.Equal(t, counts[otherRoute], 10)
	fixture.Equal(t, counts["0"], 2)
}
