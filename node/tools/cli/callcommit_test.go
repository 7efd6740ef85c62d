package cli

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func runCallLine(t *testing.T, line string, flags []string) fixture.CommandResult {
	t.Helper()
	return runCLI(t, slices.Concat([]string{"call"}, strings.Fields(line), flags)...)
}

// showDemands answers as a node does, with the demands of the request. GET /app/rw may write.
func showDemands(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("x-concordat-reply-to", r.Header.Get(client.AttemptHeader))
	if r.URL.Path == "/app/rw" && r.Header.Get("x-concordat-read") != "" {
		w.Header().Set("x-concordat-executed", "no")
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	fmt.Fprintf(w, "wait=%s read=%s keyed=%t", r.Header.Get(waitHeader),
		r.Header.Get("x-concordat-read"), r.Header.Get(idempotencyHeader) != "")
}

func TestCallDemandsTheCommitByDefault(t *testing.T) {
	const (
		submitted = "wait=committed+proof;idempotent read= keyed=true"
		held      = "wait=committed read= keyed=false"
		linear    = "wait= read=linearizable keyed=false"
		early     = "wait= read= keyed=false"
	)
	flags := pki.Flags(t, showDemands)
	for line, want := range map[string]string{
		"/app/x -d 1": submitted, "/x -X DELETE": submitted, "/gov/x -d 1": submitted,
		"/app/x -d 1 -H Authorization:a -H Content-Type:b":  submitted,
		"/app/x -d 1 -H x-id:1 -H Idempotency-Key:k":        submitted,
		"/app/x -d 1 -H x-id:1":                             held, // a key would hide the id
		"/app/x -d 1 -H X-Idempotency-Key:k":                held,
		"/app/x -d 1 -H x-concordat-wait:committed+receipt": "wait=committed+receipt read= keyed=false",

		"/app/x": linear, "/gov/x": linear, "/app/x --wait": linear,
		"/app/rw": held, "/app/x -X GET -d 1": held,

		"/node/x": early, "/app/x --committed=false": early, "/app/x -d 1 --committed=false": early,
	} {
		t.Run(line, func(t *testing.T) {
			runCallLine(t, line, flags).Exits(exitOK).PrintsOnly(want + "\n")
		})
	}
}

// earlyNode answers before the commit, as CCF does. Its transactions are pending at first.
func earlyNode(t *testing.T, status string, echoes bool) []string {
	var asked atomic.Int64
	return pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
		if echoes {
			w.Header().Set("x-concordat-reply-to", r.Header.Get(client.AttemptHeader))
		}
		switch {
		case r.URL.Path != "/node/tx":
			w.Header().Set(client.TxIDHeader, "2.7")
			fmt.Fprint(w, "done")
		case asked.Add(1) == 1:
			fmt.Fprint(w, `{"status":"Pending"}`)
		case status == "":
			w.WriteHeader(http.StatusForbidden)
		default:
			fmt.Fprintf(w, `{"status":%q}`, status)
		}
	})
}

func TestCallShowsAnEarlyAnswerOnlyAfterItsCommit(t *testing.T) {
	for line, echoes := range map[string]bool{
		"/app/x -d 1": false, "/app/x -d 1 -H x-id:1": false, "/gov/x -d 1": false, "/app/x": false,
		"/app/x -d 1 -H x-concordat-wait:committed": false, "/node/x -X DELETE": true,
	} {
		t.Run(line, func(t *testing.T) {
			kept, lost := earlyNode(t, "Committed", echoes), earlyNode(t, "Invalid", echoes)
			runCallLine(t, line, kept).Exits(exitOK).PrintsOnly("done\n")
			runCallLine(t, line, lost).Exits(exitNotReady).PrintsOnly("").PrintsStderr("discarded")
			runCallLine(t, line+" --committed=false", lost).Exits(exitOK).PrintsOnly("done\n")
		})
	}
	runCallLine(t, "/node/x", earlyNode(t, "Invalid", false)).Exits(exitOK)
	runCallLine(t, "/app/x -d 1", earlyNode(t, "", false)).Exits(exitError).PrintsOnly("").
		PrintsStderr("2.7, which may still commit")
	runCallLine(t, "/app/x", earlyNode(t, "", false)).Exits(exitNotReady).PrintsOnly("").
		PrintsStderr("--committed=false")
}

// refusingNode says of each request that it did not run.
func refusingNode(t *testing.T, code string) []string {
	return pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("x-concordat-reply-to", r.Header.Get(client.AttemptHeader))
		w.Header().Set("x-concordat-executed", "no")
		http.Error(w, fmt.Sprintf(`{"error":{"code":%q}}`, code), http.StatusServiceUnavailable)
	})
}

func TestAReadWithoutAQuorumNamesTheFlagThatHelps(t *testing.T) {
	runCallLine(t, "/gov/x", refusingNode(t, "ReadNotConfirmed")).Exits(exitNotReady).
		PrintsStderr("--committed=false")
}

func TestAKeyThatFindsNoRoomHasNotRun(t *testing.T) {
	runCallLine(t, "/app/x -d 1 -H Idempotency-Key:k", refusingNode(t, "TooManyIdempotencyKeys")).
		Exits(exitNotReady)
}

func TestAGetThatMayHaveWrittenIsSentOnce(t *testing.T) {
	var runs atomic.Int64
	flags := pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(waitHeader) == "" {
			showDemands(w, r)
			return
		}
		runs.Add(1)
		w.Header().Set(client.TxIDHeader, "2.7")
		w.WriteHeader(http.StatusGatewayTimeout)
	})
	flags[1] += "," + flags[1] // with several addresses, reads are retried
	runCallLine(t, "/app/rw", flags).Exits(exitError)
	fixture.Equal(t, runs.Load(), 1)
}
