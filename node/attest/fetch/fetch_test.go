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

// server answers like AMD's and Azure's servers, for one processor. fail is the number of failures
// before that.
type server struct {
	*httptest.Server
	asked  int
	fail   int
	status int
	after  string // value of Retry-After
	paths  []string
}

func serve(t *testing.T, e *snp.Endorsements) *server {
	t.Helper()
	s := &server{status: http.StatusTooManyRequests}
	chain := strings.SplitAfterN(string(e.PEM()), "-----END CERTIFICATE-----\n", 2)
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.asked++
		s.paths = append(s.paths, r.URL.String())
		if s.fail > 0 {
			s.fail--
			if s.after != "" {
				w.Header().Set("Retry-After", s.after)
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

// as returns a list with this server alone.
func (s *server) as(kind fetch.Kind) []fetch.Server {
	return []fetch.Server{{Kind: kind, URL: s.URL}}
}

func recorded(t *testing.T) (*snp.Report, *snp.Endorsements) {
	t.Helper()
	r := fixture.Must(snp.ParseReport(fixture.Read(t, "attestation", "snp", "milan.bin")))(t)
	e := fixture.Must(snp.ParseEndorsements(fixture.Read(t, "attestation", "snp", "milan.pem")))(t)
	return r, e
}

// fetcher returns a Fetcher that does not really wait.
func fetcher(dir string) *fetch.Fetcher {
	f := &fetch.Fetcher{Dir: dir, Tries: 3, Now: time.Now}
	pauses(f)
	return f
}

// pauses makes a Fetcher add up the time that it would wait.
func pauses(f *fetch.Fetcher) (sum *time.Duration) {
	sum = new(time.Duration)
	f.Pause = func(_ context.Context, d time.Duration) error {
		*sum += d
		return nil
	}
	return sum
}

func collateral(t *testing.T) *dcap.Set {
	return fixture.Must(dcap.ParseCollateral(fixture.Read(t, "attestation",
		"tdx/quote_v5.collateral.bin")))(t)
}

func TestAllServersOfAMDsCertificates(t *testing.T) {
	r, e := recorded(t)
	for _, kind := range []fetch.Kind{fetch.AMD, fetch.Azure, fetch.THIM} {
		s := serve(t, e)
		got, err := fetcher("").SNP(t.Context(), r,
			s.as(kind))
		if err != nil || string(got.PEM()) != string(e.PEM()) {
			t.Errorf("%s: %v, asked for %q", kind, err, s.paths)
		}
	}
	s := serve(t, e)
	fixture.Must(fetcher("").SNP(t.Context(), r,
		s.as(fetch.AMD)))(t)
	const want = "?blSPL=04&snpSPL=24&teeSPL=00&ucodeSPL=219"
	if !strings.HasSuffix(s.paths[0], r.Chip()+want) {
		t.Errorf("asked for %s, want %s", s.paths[0], want)
	}
}

func TestServersAreAskedAgainAndInOrder(t *testing.T) {
	r, e := recorded(t)
	first, second := serve(t, e), serve(t, e)
	first.fail, second.fail = 99, 2
	list := append(first.as(fetch.Azure), second.as(fetch.Azure)...)
	f := fetcher("")
	waited := pauses(f)
	fixture.Must(f.SNP(t.Context(), r, list))(t)
	if first.asked != 3 || second.asked != 3 || *waited < time.Second {
		t.Errorf("asked %d and %d times, waited %s", first.asked, second.asked, waited)
	}
	first.fail, first.status, first.asked = 99, http.StatusForbidden, 0
	if _, err := fetcher("").SNP(t.Context(), r, list[:1]); err == nil ||
		first.asked != 1 {
		t.Errorf("a refusal: %v, asked %d times", err, first.asked)
	}
	fixture.Fails(t, fixture.Err(fetcher("").SNP(t.Context(), r, nil)),
		"snp_endorsements_servers", "no servers")
}

func TestAnswersOutliveTheProcess(t *testing.T) {
	r, e := recorded(t)
	s := serve(t, e)
	dir := t.TempDir()
	list := s.as(fetch.Azure)
	for range 2 {
		fixture.Must(fetcher(dir).SNP(t.Context(), r, list))(t)
	}
	fixture.Equal(t, s.asked, 1, "asked")
	names := fixture.Find(t, dir, "*")
	if len(names) != 1 {
		t.Fatalf("files %q", names)
	}
	fixture.Write(t, names[0], "{")
	if _, err := fetcher(dir).SNP(t.Context(), r, list); err != nil ||
		s.asked != 2 {
		t.Errorf("after the file was damaged: %v, asked %d times", err, s.asked)
	}
}

// TestWhatIsNoAnswerIsNotKept: otherwise a proxy's welcome page, for example, would keep the node
// out until an operator finds the file.
func TestWhatIsNoAnswerIsNotKept(t *testing.T) {
	r, e := recorded(t)
	for _, kind := range []fetch.Kind{fetch.Azure, fetch.AMD} {
		s := serve(t, e)
		s.fail, s.status = 2, http.StatusOK
		dir := t.TempDir()
		list := s.as(kind)
		if _, err := fetcher(dir).SNP(t.Context(), r, list); err == nil {
			t.Errorf("%s: an empty page has certificates", kind)
		}
		s.fail = 0
		fixture.Works(t, fixture.Err(fetcher(dir).SNP(t.Context(), r, list)),
			kind)
	}
}
