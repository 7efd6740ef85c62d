package cli

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// benchCall runs the command against the server that the flags name.
func benchCall(t *testing.T, flags []string, args ...string) fixture.CommandResult {
	short := []string{"bench", "--output", "json", "--duration", "100ms", "--connections", "3"}
	return runCLI(t, slices.Concat(short, args, flags)...)
}

func TestBenchSendsAndCounts(t *testing.T) {
	var mu sync.Mutex
	bodies := map[string]int{}
	total := 0
	s := pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		total++
		bodies[r.Method+" "+r.URL.Path+" "+r.Header.Get("x-concordat-wait")+" "+string(b)]++
		if total%7 == 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	var r benchReport
	benchCall(t, s, "/app/log/{n}", "--data", `{"id":{n}}`, "--wait-for", "committed", "--keys", "5",
		"--pipeline", "4").Exits(exitOK).Decode(&r)
	if r.Answers == 0 || r.Refused == 0 || r.PerSecond <= 0 || r.Longest < r.P50 {
		t.Errorf("the report is %+v", r)
	}
	for i := range 5 {
		if want := fmt.Sprintf(`POST /app/log/%d committed {"id":%d}`, i, i); bodies[want] == 0 {
			t.Errorf("nobody sent %s, but %v", want, bodies)
		}
	}
	fixture.Equal(t, len(bodies), 5, "different requests were sent, not 5")
}

func TestBenchReportsErrors(t *testing.T) {
	s := pki.Flags(t, http.NotFound)
	benchCall(t, s, "/app/nosuch").Fails().PrintsStderr("404")
	for _, args := range [][]string{
		{"nosuch"}, {"/a", "--rate", "5", "--pipeline", "2"}, {"/a", "--cert", "x"}, {"/a", "--wait-for", "forever"}, {"/a", "--keys", "0"}, {"/a b"},
	} {
		benchCall(t, s, args...).Exits(exitUsage)
	}
}
