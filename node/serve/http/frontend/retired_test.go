package frontend

import (
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestARetiredNodeHasOnlyItsOwnEndpoints(t *testing.T) {
	w := newWorld(t, nil)
	fixture.Equal(t, w.call("GET", "/app/get", "").Status, 200)
	w.retired.Store(true)
	w.ledger.backup, w.session.Forwards = true, true
	for _, request := range []string{
		"GET /app/get", "HEAD /app/get", "GET /get", "GET /app/js", "POST /app/put", "GET /gov/root",
		"GET /app/unknown",
	} {
		method, path, _ := strings.Cut(request, " ")
		r := w.call(method, path, "")
		fixture.Equal(t, r.Status, 503, request)
		fixture.Contains(t, string(r.Body), CodePrimaryNotFound)
		fixture.Equal(t, r.NotExecuted && r.Close && r.Get(HeaderRetired) != "", true, request)
	}
	fixture.Equal(t, w.call("GET", "/node/nodes/self", "").Status, 200)
}

func TestARetirementEndsTheReadersOfEvents(t *testing.T) {
	withEvents(t, func(t *testing.T, w *eventWorld) {
		w.ledger.backup = true
		go w.front.SweepEvents(t.Context(), time.Now)
		poll, stream := w.read("a", "wait=60", ""), w.read("a", "", eventStreamType)
		w.retired.Store(true)
		time.Sleep(sweepInterval)
		fixture.Contains(t, poll(), "503 ")
		fixture.Contains(t, stream(), "event: end\ndata: {\"status\":503}")
	})
}
