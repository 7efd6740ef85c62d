package attest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/node/attest/fetch"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
	"concordat/tests/simdevice"
)

// TestFreshCollateralIsFetched: a node shows the collateral that it fetched when it started, which
// ends after 30 days. A verifier can fetch newer collateral. If a server has none, that says
// nothing about the node.
func TestFreshCollateralIsFetched(t *testing.T) {
	set := fixture.Must(dcap.ParseCollateral(fixture.Read(t, "attestation",
		"tdx/quote_v5.collateral.bin")))(t)
	asked := 0
	pccs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		simdevice.ServeCollateral(w, r, set)
	}))
	defer pccs.Close()
	down := httptest.NewServer(http.NotFoundHandler())
	defer down.Close()
	old := &attest.Evidence{
		Format: attest.FormatTDX, Quote: fixture.Read(t, "attestation", "tdx/quote_v5.bin"),
		// of 2025
		Endorsements: fixture.Read(t, "attestation", "tdx/quote_v4.wrong-fmspc-collateral.bin"),
	}
	for from, c := range map[string]struct {
		code int
		want string
	}{"": {cmdutil.ExitRefused, "expired at"}, pccs.URL: {}, down.URL: {cmdutil.ExitNotReady, "--pccs"}} {
		p := &cmdutil.EvidenceFlags{At: "2026-06-20T00:00:00Z", Allow: []string{"OutOfDate"}}
		if from != "" {
			p.FetchCollateral = newCollateralFetcher(t.Context(), &fetch.Fetcher{Now: time.Now},
				from)
		}
		r := fixture.Must(p.Verifiers(nil))(t)
		for range 2 {
			_, err := r.Verify(old)
			if (err == nil) != (c.want == "") ||
				err != nil && (!strings.Contains(err.Error(), c.want) ||
					cmdutil.ExitCode(withVerifyExitCode(err)) != c.code) {
				t.Errorf("from %q: %v, want %q", from, err, c.want)
			}
		}
	}
	if asked != 4 {
		t.Errorf("the server was asked %d times for two machines of a kind, want 4", asked)
	}
}
