package client

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/client/profile"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// testService has a certificate that all test nodes share.
type testService struct {
	t *testing.T
	*pki.Identity
}

func newTestService(t *testing.T) *testService {
	return &testService{t, pki.Issue(t, x509.Certificate{
		Subject: pkix.Name{CommonName: "service"}, IsCA: true, BasicConstraintsValid: true,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, DNSNames: []string{"localhost"},
	}, nil)}
}

// node serves answers in turn, and repeats the last one. It returns its address and the number of
// requests.
func (s *testService) node(answers ...http.HandlerFunc) (string, *atomic.Int64) {
	asked := &atomic.Int64{}
	server := s.Serve(s.t, func(w http.ResponseWriter, r *http.Request) {
		answers[min(int(asked.Add(1)), len(answers))-1](w, r)
	})
	return server.URL, asked
}

// deadAddress returns an address on which nothing listens.
func (s *testService) deadAddress() string {
	ln := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(s.t)
	ln.Close() // the port is free now
	return "https://" + ln.Addr().String()
}

func (s *testService) client(retry time.Duration, urls ...string) *Client {
	return fixture.Must(New(Options{
		URL: strings.Join(urls, ","), ServiceCert: s.PEM, Retry: retry,
	}))(s.t)
}

func respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func refusalBody(status int, code, message string) http.HandlerFunc {
	return respond(status, fmt.Sprintf(`{"error":{"code":%q,"message":%q}}`, code, message))
}

// hangUp reads the request and closes without an answer.
func hangUp(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	conn, _, err := w.(http.Hijacker).Hijack()
	if err == nil {
		conn.Close()
	}
}

func redirect(status int, to string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", to+r.URL.RequestURI())
		w.WriteHeader(status)
	}
}

const longRetryTimeout = 20 * time.Second // for retries; the tested event comes long before

func do(t *testing.T, c *Client, method string) string {
	t.Helper()
	a, err := c.Do(context.Background(), method,
		"/app/x?a=%20", http.Header{"Authorization": {"Bearer t"}}, []byte("body"))
	if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprintf("%d %s", a.Status, a.Body)
}

func TestRedirectionsKeepTheRequest(t *testing.T) {
	s := newTestService(t)
	for _, status := range []int{307, 308} {
		primary, _ := s.node(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprintf(w, "%s %s %s %s", r.Method, r.RequestURI,
				r.Header.Get("Authorization"), body)
		})
		backup, _ := s.node(redirect(status, strings.Replace(primary, "127.0.0.1", "localhost", 1)))
		fixture.Equal(t, do(t, s.client(0, backup), "POST"),
			"200 POST /app/x?a=%20 Bearer t body", status)
	}
	around, asked := "", (*atomic.Int64)(nil)
	around, asked = s.node(func(w http.ResponseWriter, r *http.Request) {
		redirect(307, around)(w, r)
	})
	if got := do(t, s.client(0, around), "GET"); !strings.Contains(got, "too many redirects") ||
		asked.Load() != maxRedirects {
		t.Errorf("in a circle: %s after %d", got, asked.Load())
	}
	plain, _ := s.node(redirect(307, "http://127.0.0.1:1"))
	if got := do(t, s.client(0, plain), "GET"); !strings.Contains(got, "no https address") {
		t.Errorf("to a place without TLS: %s", got)
	}
}

func TestNodesAreTriedInTurn(t *testing.T) {
	s := newTestService(t)
	alive, asked := s.node(respond(200, "here"))
	c := s.client(0, s.deadAddress(), alive)
	for range 2 {
		fixture.Equal(t, do(t, c, "POST"), "200 here")
	}
	if asked.Load() != 2 || c.preferred.Load() != 1 {
		t.Errorf("asked %d times, begins with %d", asked.Load(), c.preferred.Load())
	}
	if got := do(t, s.client(0, s.deadAddress(), s.deadAddress()), "GET"); !strings.HasPrefix(got,
		"error: ") {
		t.Errorf("nobody there: %s", got)
	}
}

// A write that may have run is never sent again.
func TestWritesRunOnce(t *testing.T) {
	s := newTestService(t)
	for what, lost := range map[string]http.HandlerFunc{
		"no answer": hangUp, "504": respond(504, "late"),
		"503": refusalBody(503, "InternalError", "something else"),
	} {
		first, asked := s.node(lost, respond(200, "again"))
		other, others := s.node(respond(200, "other"))
		if got := do(t, s.client(longRetryTimeout, first, other), "POST"); strings.HasPrefix(got,
			"200") ||
			asked.Load() != 1 || others.Load() != 0 {
			t.Errorf("a write, %s: %s, asked %d and %d times", what, got,
				asked.Load(), others.Load())
		}
		first, _ = s.node(lost)
		fixture.Equal(t, do(t, s.client(longRetryTimeout, first, other), "GET"), "200 other",
			"a read", what)
	}
}

func TestUnexecutedRequestsAreRetried(t *testing.T) {
	s := newTestService(t)
	for _, r := range []http.HandlerFunc{
		refusalBody(503, "PrimaryNotFound", ""), refusalBody(503, "TransactionReplicationFailed", ""),
		refusalBody(500, "SessionConsistencyLost", ""),
		refusalBody(503, "InternalError", "RPC could not be forwarded to unknown primary."),
	} {
		node, asked := s.node(r, r, respond(200, "done"))
		if got := do(t, s.client(longRetryTimeout, node), "POST"); got != "200 done" ||
			asked.Load() != 3 {
			t.Errorf("got %s after %d", got, asked.Load())
		}
		node, asked = s.node(r, respond(200, "done"))
		if got := do(t, s.client(0, node), "POST"); strings.HasPrefix(got, "200") ||
			asked.Load() != 1 {
			t.Errorf("without retries: %s after %d", got, asked.Load())
		}
	}
	gone, asked := s.deadAddress(), (*atomic.Int64)(nil)
	backup, asked := s.node(redirect(307, gone), redirect(307, gone), respond(200, "elected"))
	if got := do(t, s.client(longRetryTimeout, backup), "POST"); got != "200 elected" ||
		asked.Load() != 3 {
		t.Errorf("sent on to a primary that is gone: %s after %d", got, asked.Load())
	}
	named, asked := s.node(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(TxIDHeader, "2.7")
		refusalBody(503, "TransactionReplicationFailed", "")(w, r)
	})
	if got := do(t, s.client(longRetryTimeout, named), "POST"); !strings.HasPrefix(got, "503") ||
		asked.Load() != 1 {
		t.Errorf("an answer that names its transaction: %s after %d", got, asked.Load())
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	never, _ := s.node(refusalBody(503, "PrimaryNotFound", ""))
	if a, err := s.client(longRetryTimeout, never).Do(ctx, "POST", "/", nil, nil); err == nil &&
		a.Status != 503 {
		t.Errorf("got %+v", a)
	}
}

// A proposal that is refused as too old is signed again with the time that the service names,
// unless that is in the far future.
func TestProposalIsSignedAgainWithServiceTime(t *testing.T) {
	s := newTestService(t)
	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), "m",
		keys.ValidForDays(time.Now(), 1))
	fixture.Check(t, err)
	pem := fixture.Must(key.PEM())(t)
	m := fixture.Must(NewMember(cert, pem))(t)
	for ahead, want := range map[time.Duration]int64{time.Hour: 2, 48 * time.Hour: 1} {
		theirs := time.Now().Add(ahead).Unix()
		node, asked := s.node(refusalBody(400, "ProposalCreatedTooLongAgo",
			fmt.Sprintf("Proposal created too long ago, created_at must be greater than %d",
				theirs)),
			func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				if signed, err := cose.ParseGov(body); err != nil ||
					int64(signed.CreatedAt) != theirs {
					t.Errorf("signed again: %+v, %v; want it created at %d", signed, err, theirs)
				}
				respond(200, `{"proposalId":"p","proposalState":"Open"}`)(w, r)
			})
		if _, err := s.client(0, node).Propose(t.Context(), m,
			[]byte("{}")); (err == nil) != (want == 2) || asked.Load() != want {
			t.Errorf("%v ahead: asked %d times, %v", ahead, asked.Load(), err)
		}
	}
}

func TestTheHeaderDecidesWhetherAWriteIsSentAgain(t *testing.T) {
	s := newTestService(t)
	for name, tt := range map[string]struct {
		response http.HandlerFunc
		txID     string
		asked    int64
	}{
		"any text":              {refusalBody(503, "InternalError", "new words"), "", 2},
		"an application's form": {respond(503, "\xa0"), "", 2},
		"an election":           {refusalBody(500, "SessionConsistencyLost", ""), "", 2},
		"forged on an old node": {refusalBody(503, "InternalError", ""), "2.7", 1},
		"the caller's mistake":  {refusalBody(401, "InvalidAuthenticationInfo", ""), "", 1},
		"a broken endpoint":     {refusalBody(500, "InternalError", ""), "", 1},
		"the wrong interface":   {respond(503, ""), "", 1},
		"missing nodes":         {refusalBody(503, "ReconfigurationRefused", ""), "", 1},
	} {
		node, asked := s.node(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("x-concordat-executed", "no")
			w.Header().Set(TxIDHeader, tt.txID)
			tt.response(w, r)
		}, respond(200, "done"))
		do(t, s.client(longRetryTimeout, node), "POST")
		fixture.Equal(t, asked.Load(), tt.asked, name)
	}
}

func TestARetiredNodeIsPassedOverWithoutRetries(t *testing.T) {
	s := newTestService(t)
	retired, asked := s.node(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("x-concordat-retired", "true")
		refusalBody(http.StatusServiceUnavailable, "PrimaryNotFound", "retired")(w, r)
	})
	live, _ := s.node(respond(http.StatusOK, "new"))
	c := s.client(0, retired, live)
	for range 2 {
		a := fixture.Must(c.Do(t.Context(), http.MethodPost, "/app/x", nil, nil))(t)
		fixture.Equal(t, string(a.Body), "new")
	}
	fixture.Equal(t, asked.Load(), 1)
	a := fixture.Must(s.client(0, retired).Do(t.Context(), http.MethodGet, "/app/x", nil, nil))(t)
	fixture.Fails(t, a.Err(), "retired")
}

func TestAProfileLosesItsRetiredNodes(t *testing.T) {
	dir := t.TempDir()
	fixture.Write(t, dir+"/concordat.profile.json", `{"urls":["https://a:1"],"service_cert":"c"}`)
	p := fixture.Must(profile.ReadFolder(dir))(t)
	fixture.Write(t, p.NodesFile(),
		`{"seeds":["https://a:1"],"nodes":["https://b:1"],"retired":["https://a:1"]}`)
	fixture.SlicesEqual(t, currentURLs(p), []string{"https://b:1"})
}
