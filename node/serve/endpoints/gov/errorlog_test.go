package gov

import (
	"log/slog"
	"net/http"
	"testing"
	"time"

	"concordat/governance"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// The next line counts the lines that were left out.
func TestErrorLogIsRateLimited(t *testing.T) {
	var r errorLogLimiter
	lines := 0
	for range 100 {
		if _, ok := r.allowLine(time.Unix(7, 0)); ok {
			lines++
		}
	}
	if suppressed, ok := r.allowLine(time.Unix(8, 0)); lines != maxErrorLogsPerSecond ||
		suppressed != 100-maxErrorLogsPerSecond || !ok {
		t.Errorf("%d lines, then %d that were missed, %v", lines, suppressed, ok)
	}
	if suppressed, ok := r.allowLine(time.Unix(8, 0)); suppressed != 0 || !ok {
		t.Errorf("%d are told of twice", suppressed)
	}
}

func TestAMissingBallotIsNotLogged(t *testing.T) {
	var lines []string
	h := &Handlers{engine: &governance.Engine{}}
	h.engine.Log = func(_ slog.Level, _, text string) { lines = append(lines, text) }
	for _, code := range []string{frontend.CodeVoteNotFound, frontend.CodeProposalNotFound} {
		refuse := h.withErrorLog(func(*frontend.Context) error {
			return frontend.Errorf(http.StatusNotFound, code, "none")
		})
		c := &frontend.Context{Req: &server.Request{Method: "GET"}, Local: "/ballot"}
		fixture.Fails(t, refuse(c), "none")
	}
	fixture.SlicesEqual(t, lines, []string{"GET /ballot: 404 ProposalNotFound: none"})
}
