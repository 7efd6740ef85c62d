package fetch_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"concordat/node/attest/dcap"
	"concordat/node/attest/fetch"
	"concordat/tests/fixture"
	"concordat/tests/simdevice"
)

// TestDefaultPCCS: it has a self-made certificate, and a path in its address. It may name
// the header with the signers of TCB info like version 2 of Intel's service.
func TestDefaultPCCS(t *testing.T) {
	set := collateral(t)
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := httptest.NewRecorder()
		simdevice.ServeCollateral(answer, r, set)
		for name, values := range answer.Header() {
			w.Header()[strings.Replace(name, "Tcb-Info-", "Sgx-Tcb-Info-", 1)] = values
		}
		w.WriteHeader(answer.Code)
		_, _ = w.Write(answer.Body.Bytes())
	}))
	defer s.Close()
	b := fixture.Must(newFetcher("").IntelCollateral(t.Context(),
		s.URL+"/sgx/certification/v4/", dcap.CollateralID{
			TEE: dcap.TDX, FMSPC: "00806f050000", CA: "platform",
		}))(t)
	if got, err := dcap.ParseCollateral(b); err != nil ||
		string(got.TCBInfoChain) != string(set.TCBInfoChain) {
		t.Errorf("%v: %q", err, got)
	}
	_, _, err := newFetcher("").Get(t.Context(), s.URL, time.Hour, nil)
	if err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("keys that nobody signed, from a server that nobody vouches for: %v", err)
	}
}

// Some say when to try again, and some do not. AMD's limit lasts for minutes.
func TestRateLimitedServers(t *testing.T) {
	r, e := recorded(t)
	for name, c := range map[string]struct {
		after       string
		fail        int
		busyTimeout time.Duration
		waited      time.Duration // 0: given up
	}{
		"seconds":          {"2", 2, 0, 4 * time.Second},
		"a date":           {"Tue, 01 Dec 2026 00:00:20 GMT", 1, 0, 20 * time.Second},
		"nothing":          {"", 2, 0, 9 * time.Second},
		"longer than told": {"", 5, 3 * time.Minute, (3 + 6 + 12 + 24 + 30) * time.Second},
		"default timeout":  {"", 5, 0, 0},
		"for ever":         {"", 99, 3 * time.Minute, 0},
		"an hour":          {"3600", 1, 3 * time.Minute, 0},
	} {
		s := startAMDServer(t, e)
		s.failures, s.retryAfter = c.fail, c.after
		f := newFetcher("")
		waited := recordDelays(f)
		f.BusyTimeout, f.Now = c.busyTimeout, func() time.Time {
			return time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
		}
		_, err := f.SNPEndorsements(t.Context(), r, s.asServers(fetch.Azure))
		if (err == nil) != (c.waited > 0) || err == nil && *waited != c.waited ||
			*waited > c.busyTimeout+time.Minute {
			t.Errorf("%s: %v, waited %s, want %s", name, err, waited, c.waited)
		}
	}
	// With another server to ask, there is no wait.
	busy, free := startAMDServer(t, e), startAMDServer(t, e)
	busy.failures = 99
	f := newFetcher("")
	f.BusyTimeout = 3 * time.Minute
	if _, err := f.SNPEndorsements(t.Context(), r,
		append(busy.asServers(fetch.Azure), free.asServers(fetch.Azure)...)); err != nil ||
		busy.requests != 3 {
		t.Errorf("%v, asked %d times", err, busy.requests)
	}
}
