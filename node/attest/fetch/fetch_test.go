package fetch_test

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"concordat/node/attest/dcap"
	"concordat/node/attest/fetch"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

// amdServer answers like AMD's and Azure's servers, for one processor. failures is the number of
// failures before that.
type amdServer struct {
	*httptest.Server
	requests   int
	failures   int
	status     int
	retryAfter string // value of Retry-After
	paths      []string
}

func startAMDServer(t *testing.T, e *snp.Endorsements) *amdServer {
	t.Helper()
	s := &amdServer{status: http.StatusTooManyRequests}
	chain := strings.SplitAfterN(string(e.PEM()), "-----END CERTIFICATE-----\n", 2)
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.requests++
		s.paths = append(s.paths, r.URL.String())
		if s.failures > 0 {
			s.failures--
			if s.retryAfter != "" {
				w.Header().Set("Retry-After", s.retryAfter)
			}
			w.WriteHeader(s.status)
			return
		}
		switch {
		case strings.HasSuffix(r.URL.Path, "/cert_chain"):
			fmt.Fprint(w, chain[1])
		case strings.HasPrefix(r.URL.Path, "/vcek/v1/Milan/"):
			block, _ := pem.Decode([]byte(chain[0]))
			_, _ = w.Write(block.Bytes)
		case strings.HasPrefix(r.URL.Path, "/SevSnpVM/certificates/"):
			fmt.Fprint(w, chain[0]+chain[1])
		case r.URL.Path == "/metadata/THIM/amd/certification" && r.Header.Get("Metadata") == "true":
			fmt.Fprintf(w, `{"vcekCert":%q,"certificateChain":%q,"tcbm":"DB18000000000004"}`,
				chain[0], chain[1])
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// asServers returns a list with this server alone.
func (s *amdServer) asServers(kind fetch.Kind) []fetch.Server {
	return []fetch.Server{{Kind: kind, URL: s.URL}}
}

func recorded(t *testing.T) (*snp.Report, *snp.Endorsements) {
	t.Helper()
	r := fixture.Must(snp.ParseReport(fixture.Read(t, "attestation", "snp", "milan.bin")))(t)
	e := fixture.Must(snp.ParseEndorsements(fixture.Read(t, "attestation", "snp", "milan.pem")))(t)
	return r, e
}

// newFetcher returns a Fetcher that does not really wait.
func newFetcher(dir string) *fetch.Fetcher {
	f := &fetch.Fetcher{Dir: dir, MaxAttempts: 3, Now: time.Now}
	recordDelays(f)
	return f
}

// recordDelays makes a Fetcher add up the time that it would wait.
func recordDelays(f *fetch.Fetcher) (sum *time.Duration) {
	sum = new(time.Duration)
	f.Sleep = func(_ context.Context, d time.Duration) error {
		*sum += d
		return nil
	}
	return sum
}

func collateral(t *testing.T) *dcap.Collateral {
	return fixture.Must(dcap.ParseCollateral(fixture.Read(t, "attestation",
		"tdx/quote_v5.collateral.bin")))(t)
}

func TestAllServersOfAMDsCertificates(t *testing.T) {
	r, e := recorded(t)
	for _, kind := range []fetch.Kind{fetch.AMD, fetch.Azure, fetch.THIM} {
		s := startAMDServer(t, e)
		got, err := newFetcher("").SNPEndorsements(t.Context(), r,
			s.asServers(kind))
		if err != nil || string(got.PEM()) != string(e.PEM()) {
			t.Errorf("%s: %v, asked for %q", kind, err, s.paths)
		}
	}
	s := startAMDServer(t, e)
	fixture.Must(newFetcher("").SNPEndorsements(t.Context(), r,
		s.asServers(fetch.AMD)))(t)
	const want = "?blSPL=04&snpSPL=24&teeSPL=00&ucodeSPL=219"
	if !strings.HasSuffix(s.paths[0], r.Chip()+want) {
		t.Errorf("asked for %s, want %s", s.paths[0], want)
	}
}

func TestServersAreRetriedInOrder(t *testing.T) {
	r, e := recorded(t)
	first, second := startAMDServer(t, e), startAMDServer(t, e)
	first.failures, second.failures = 99, 2
	list := append(first.asServers(fetch.Azure), second.asServers(fetch.Azure)...)
	f := newFetcher("")
	waited := recordDelays(f)
	fixture.Must(f.SNPEndorsements(t.Context(), r, list))(t)
	if first.requests != 3 || second.requests != 3 || *waited < time.Second {
		t.Errorf("asked %d and %d times, waited %s", first.requests, second.requests, waited)
	}
	first.failures, first.status, first.requests = 99, http.StatusForbidden, 0
	if _, err := newFetcher("").SNPEndorsements(t.Context(), r, list[:1]); err == nil ||
		first.requests != 1 {
		t.Errorf("a refusal: %v, asked %d times", err, first.requests)
	}
	fixture.Fails(t, fixture.Err(newFetcher("").SNPEndorsements(t.Context(), r, nil)),
		"snp_endorsements_servers", "no servers")
}

func TestCacheOutlivesTheProcess(t *testing.T) {
	r, e := recorded(t)
	s := startAMDServer(t, e)
	dir := t.TempDir()
	list := s.asServers(fetch.Azure)
	for range 2 {
		fixture.Must(newFetcher(dir).SNPEndorsements(t.Context(), r, list))(t)
	}
	fixture.Equal(t, s.requests, 1, "asked")
	names := fixture.Find(t, dir, "*")
	if len(names) != 1 {
		t.Fatalf("files %q", names)
	}
	fixture.Write(t, names[0], "{")
	if _, err := newFetcher(dir).SNPEndorsements(t.Context(), r, list); err != nil ||
		s.requests != 2 {
		t.Errorf("after the file was damaged: %v, asked %d times", err, s.requests)
	}
}

// TestInvalidResponseIsNotCached: otherwise a proxy's welcome page, for example, would keep the
// node out until an operator finds the file.
func TestInvalidResponseIsNotCached(t *testing.T) {
	r, e := recorded(t)
	for _, kind := range []fetch.Kind{fetch.Azure, fetch.AMD} {
		s := startAMDServer(t, e)
		s.failures, s.status = 2, http.StatusOK
		dir := t.TempDir()
		list := s.asServers(kind)
		if _, err := newFetcher(dir).SNPEndorsements(t.Context(), r, list); err == nil {
			t.Errorf("%s: an empty page has certificates", kind)
		}
		s.failures = 0
		fixture.NoError(t, fixture.Err(newFetcher(dir).SNPEndorsements(t.Context(), r, list)),
			kind)
	}
}
