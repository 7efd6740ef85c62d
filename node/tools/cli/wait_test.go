package cli

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// changingService answers one path with one text first, and with another one from then on.
func changingService(t *testing.T, path, first, then string) []string {
	var asked atomic.Bool
	return pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != path && strings.HasSuffix(r.URL.Path, "/signature"):
			w.WriteHeader(http.StatusNotFound)
		case r.URL.Path != path:
			fmt.Fprint(w, "{}")
		case asked.Swap(true):
			fmt.Fprint(w, then)
		case first == "":
			w.WriteHeader(http.StatusAccepted)
		default:
			fmt.Fprint(w, first)
		}
	})
}

func TestWait(t *testing.T) {
	const open, pending = `{"proposalState":"Open"}`, `{"value":[{"nodeId":"n1","status":"Pending"}]}`
	const network = `{"service_status":"%s","primary_id":"n1"}`
	for _, c := range []struct {
		line, path, first, then string
		code                    int
		want                    string
	}{
		{"gov show p1 --wait", "/gov/members/proposals/p1", open, `{"proposalState":"Accepted"}`, exitOK, "Accepted"},
		{"gov show p1 --wait", "/gov/members/proposals/p1", open, `{"proposalState":"Rejected"}`, exitError, "it is Rejected"},
		{"gov show p1 --wait --timeout 50ms", "/gov/members/proposals/p1", open, open, exitNotReady, "after 50ms"},
		{"gov nodes --pending 1 --wait", "/gov/service/nodes", "{}", pending, exitOK, "n1"},
		{"gov nodes --trusted 1", "/gov/service/nodes", pending, pending, exitNotReady, "1 pending and 0 trusted"},
		{"call /app/past --wait", "/app/past", "", "found", exitOK, "found"},
		{"call /app/past --wait -d 1", "/app/past", "", "found", exitUsage, "only for GET"},
		{"status", "/node/network", fmt.Sprintf(network, "Opening"), "", exitNotReady, "not open yet"},
		{"status --wait --output json", "/node/network", fmt.Sprintf(network, "Opening"), fmt.Sprintf(network, "Open"), exitOK, `"well": true`},
	} {
		flags := changingService(t, c.path, c.first, c.then)
		runCLI(t, append(strings.Fields(c.line), flags...)...).Exits(c.code).PrintsAnywhere(c.want)
	}
}

func TestFollowerHasReached(t *testing.T) {
	dir := fixture.Tree(t, t.TempDir(), map[string]string{
		filepath.Join("memory", "status.json"): `{"at":"2026-01-01T00:00:00Z","remembered":"2.10"}`,
	})
	runCLI(t, "follow", "status", dir, "--max-age", "1000000h", "--reached", "2.10", "--wait").Exits(exitOK)
	runCLI(t, "follow", "status", dir, "--reached", "2.11").Fails().PrintsStderr("does not remember seqno 11")
}
