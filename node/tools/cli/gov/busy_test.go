package gov_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

func TestACommandWithOneAddressRepeatsWhatABusyServiceRefused(t *testing.T) {
	var posts atomic.Int64
	service := &fakeService{status: "Committed"}
	flags := startService(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || posts.Add(1) > 1 {
			service.ServeHTTP(w, r)
			return
		}
		w.Header().Set("retry-after", "1")
		w.Header().Set("x-concordat-executed", "no")
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, `{"error":{"code":"TooManyPendingTransactions"}}`)
	}))
	flags.gov(t, "withdraw", "p1").Exits(cmdutil.ExitOK).Prints("committed")
	fixture.Equal(t, posts.Load(), 2)
}
