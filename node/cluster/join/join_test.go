package join

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/nodeapi"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// service is a service's identity, and makes nodes that use it.
type service struct{ *pki.Identity }

func newService(t *testing.T, w keys.Validity) *service { return &service{pki.Service(t, w)} }

// node serves with a certificate of the service, and does not tell the releases of the nodes.
func (s *service) node(t *testing.T, h http.HandlerFunc) string {
	srv := s.Endorse(t, pki.Key(t), keys.CertValidity(s.Cert)).Serve(t,
		func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/node/version" || r.URL.Path == nodeapi.UpgradePath {
				http.NotFound(w, r)
				return
			}
			h(w, r)
		})
	return strings.TrimPrefix(srv.URL, "https://")
}

func (s *service) config(t *testing.T, target string) Config {
	t.Helper()
	id := pki.Host(t, "Node", nil).TLS()
	roots := x509.NewCertPool()
	roots.AddCert(s.Cert)
	return Config{
		Target: target, Roots: roots, Identity: id, Request: []byte(`{"the":"request"}`),
		RetryDelay: time.Millisecond, FollowRedirect: true,
		Log: fixture.Quiet,
	}
}

func run(t *testing.T, c Config) (*Response, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	return Run(ctx, c)
}

// trustedResponse expects that the node joins by way of this address.
func trustedResponse(t *testing.T, c Config, by string) {
	t.Helper()
	fixture.Equal(t, fixture.Must(run(t, c))(t).Target, by)
}

func today() keys.Validity { return keys.ValidForDays(time.Now().Add(-time.Hour), 2) }

// answers gives one answer after another, and repeats the last one for ever.
func answers(list ...func(w http.ResponseWriter)) http.HandlerFunc {
	n := 0
	return func(w http.ResponseWriter, _ *http.Request) {
		response := list[min(n, len(list)-1)]
		n++
		response(w)
	}
}

func says(status int, body string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func points(status int, to string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.Header().Set("location", to)
		w.WriteHeader(status)
	}
}

const trusted = `{"node_status":"Trusted","network_info":{}}`

// A backup still names a dead primary, at whose address a node of another service answers.
func TestARedirectToAReusedAddressIsRetried(t *testing.T) {
	s := newService(t, today())
	stranger := newService(t, today()).node(t, answers(says(200, trusted)))
	backup := s.node(t, answers(points(308, "https://"+stranger+"/node/join"), says(200, trusted)))
	trustedResponse(t, s.config(t, backup), backup)
}

// A backup names the primary. The primary is busy, then knows the node, and finally trusts it.
func TestJoinEndToEnd(t *testing.T) {
	s := newService(t, today())
	var got []byte
	var caller *x509.Certificate
	busy := answers(says(503, "busy"), says(500,
		`{"error":{"code":"InternalError","message":"soon"}}`),
		says(200, `{"node_status":"Pending"}`), says(200, `{"node_status":"Pending"}`),
		says(200, trusted))
	primary := s.node(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/node/network/nodes" { // the other nodes that may be asked
			w.WriteHeader(http.StatusNotFound)
			return
		}
		if r.Method != http.MethodPost || r.URL.Path != "/node/join" {
			t.Errorf("asked for %s %s", r.Method, r.URL)
		}
		got, _ = io.ReadAll(r.Body)
		caller = r.TLS.PeerCertificates[0]
		busy(w, r)
	})
	backup := s.node(t, answers(points(308, "https://"+primary+"/node/join")))
	c := s.config(t, backup)
	pending := 0
	c.OnPending = func(target string) {
		if pending++; target != primary {
			t.Errorf("pending at %s", target)
		}
	}
	a := fixture.Must(run(t, c))(t)
	if a.Target != primary || string(a.Body) != trusted || pending != 2 {
		t.Errorf("taken in by %s with %s after %d times pending", a.Target, a.Body, pending)
	}
	if !bytes.Equal(got, c.Request) || !bytes.Equal(caller.Raw, c.Identity.Certificate[0]) {
		t.Errorf("the request was %s of %v", got, caller.Subject)
	}
}

// TestPermanentRefusals: these answers end the node, with a sentence that gives the reason.
func TestPermanentRefusals(t *testing.T) {
	s := newService(t, today())
	for name, tt := range map[string]struct {
		response func(http.ResponseWriter)
		want     []string
	}{
		"bad quote":       {says(401, `{"error":{"code":"InvalidQuote","message":"Quote could not be verified"}}`), []string{"refuses this node (401)", "InvalidQuote: Quote could not be verified"}},
		"exists":          {says(400, `{"error":{"code":"NodeAlreadyExists","message":"A node exists"}}`), []string{"(400)", "A node exists"}},
		"not a node":      {says(404, "<html>"), []string{"(404)", "<html>"}},
		"no JSON":         {says(200, "hello"), []string{"not JSON"}},
		"other status":    {says(200, `{"node_status":"Retired"}`), []string{"neither Pending nor Trusted"}},
		"endless answer":  {endless, []string{"its answer is over"}},
		"not UTF-8":       {says(400, "\xff\xfe"), []string{"(400)"}},
		"endless refusal": {says(400, strings.Repeat("x", 100_000)), []string{"(400)"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := run(t, s.config(t, s.node(t, answers(tt.response))))
			if err == nil {
				t.Fatal("taken in")
			}
			fixture.Contains(t, err.Error(), tt.want...)
			var refused *RefusedError
			if !errors.As(err, &refused) || len(err.Error()) > 1000 {
				t.Errorf("%T of %d bytes", err, len(err.Error()))
			}
		})
	}
}

func endless(w http.ResponseWriter) {
	for range 2 * MaxResponse / 4096 {
		if _, err := w.Write(bytes.Repeat([]byte(" "), 4096)); err != nil {
			return
		}
	}
}

// TestTLSFailures: they end the node, because asking again would reach the same server.
func TestTLSFailures(t *testing.T) {
	s, other := newService(t, today()), newService(t, today())
	expired := newService(t, keys.ValidForDays(time.Now().Add(-72*time.Hour), 1))
	plain := httptest.NewServer(answers(says(200, trusted)))
	defer plain.Close()
	noise := listen(t, func(c net.Conn) { io.WriteString(c, "SSH-2.0-hello\r\n") })
	for name, tt := range map[string]struct {
		by     *service
		target string
		want   string
	}{
		"another service":     {s, other.node(t, answers(says(200, trusted))), "does not belong to the service"},
		"expired certificate": {expired, expired.node(t, answers(says(200, trusted))), "is not valid now"},
		"no TLS":              {s, strings.TrimPrefix(plain.URL, "http://"), "does not speak TLS"},
		"another protocol":    {s, noise, "does not speak TLS"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := run(t, tt.by.config(t, tt.target))
			fixture.Fails(t, err, tt.want, "it said")
		})
	}
}

// TestExpiredServiceCertificate names the service by its key. The present one must be valid.
func TestExpiredServiceCertificate(t *testing.T) {
	s, other := newService(t, today()), newService(t, today())
	ended := pki.Parse(t, fixture.Must(keys.RenewServiceCert(rand.Reader, s.Key, s.Cert,
		keys.ValidForDays(time.Now().Add(-72*time.Hour), 1)))(t))
	for name, tt := range map[string]struct {
		by    *service
		shows *x509.Certificate
		want  string
	}{
		"renewed":         {s, s.Cert, ""},
		"not renewed":     {s, ended, "is not valid now"},
		"another key":     {s, other.Cert, "is not valid now"},
		"another service": {other, other.Cert, "does not belong to the service"},
	} {
		network := fmt.Sprintf(`{"service_certificate": %q}`, keys.CertPEM(tt.shows.Raw))
		c := s.config(t, tt.by.node(t,
			answers(says(503, "not yet"), says(200, network), says(200, trusted))))
		c.Roots = Roots(t.Context(), c, ended, time.Now())
		fixture.FailsOrNoError(t, fixture.Err(run(t, c)), tt.want, name)
	}
}

func listen(t *testing.T, f func(net.Conn)) string {
	t.Helper()
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			f(c)
			c.Close()
		}
	}()
	return l.Addr().String()
}

// The node does not give up on a failure that may pass.
func TestRetriesTransientFailures(t *testing.T) {
	s := newService(t, today())
	good := s.node(t, answers(says(200, trusted)))
	for name, first := range map[string]func(http.ResponseWriter){
		"a hangup":            func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		"a teapot's cousin":   says(503, ""),
		"a redirect nowhere":  points(307, ""),
		"a redirect to http":  points(308, "http://"+good+"/node/join"),
		"a redirect to a bog": points(308, "https://%zz"),
		"a redirect portless": points(308, "https://localhost/node/join"),
		"no content":          says(204, ""),
	} {
		t.Run(name, func(t *testing.T) {
			target := s.node(t, answers(first, says(200, trusted)))
			trustedResponse(t, s.config(t, target), target)
		})
	}
	t.Run("redirects are off", func(t *testing.T) {
		target := s.node(t, answers(points(308, "https://"+good+"/node/join"), says(200, trusted)))
		c := s.config(t, target)
		c.FollowRedirect = false
		trustedResponse(t, c, target)
	})
	t.Run("nobody there yet", func(t *testing.T) {
		l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
		address := l.Addr().String()
		l.Close()
		ctx, cancel := context.WithCancel(t.Context())
		var log bytes.Buffer
		c := s.config(t, address)
		c.Log = slog.New(slog.NewTextHandler(&stopAfter{&log, cancel}, nil))
		if _, err := Run(ctx, c); !errors.Is(err, context.Canceled) ||
			!strings.Contains(log.String(), "cannot be reached: trying again") {
			t.Errorf("%v, log %s", err, &log)
		}
	})
}

// stopAfter ends the attempt at the first line of the log.
type stopAfter struct {
	io.Writer
	stop func()
}

func (s *stopAfter) Write(b []byte) (int, error) {
	s.stop()
	return s.Writer.Write(b)
}

func TestGroup(t *testing.T) {
	s := newService(t, today())
	for body, want := range map[string]int{
		`{"a":{"address":"127.0.0.1:1"},"b":{"address":"127.0.0.1:2"}}`: 2, `{}`: 0, `[]`: -1,
		`{"a":1}`: -1, ``: -1,
	} {
		target := s.node(t, answers(says(200, body)))
		got, err := FetchVoters(t.Context(), s.config(t, target), target)
		if want < 0 && err == nil || want >= 0 && (err != nil || len(got) != want) {
			t.Errorf("%s: %v %v", body, got, err)
		}
	}
	target := s.node(t, answers(says(404, "no")))
	fixture.Fails(t, fixture.Err(FetchVoters(t.Context(), s.config(t, target), target)), "404")
}

func TestAnswersAreNotPrinted(t *testing.T) {
	a := &Response{Target: "n0", Body: []byte("the service's key")}
	if text := fmt.Sprintf("%v %+v %s", a, a, a); strings.Contains(text, "key") ||
		strings.Contains(text, "116 104") {
		t.Error(text)
	}
}

// TestTheNodeBeforeHoldsTheAddress: the service forgets it after a while, if it is dead.
func TestTheNodeBeforeHoldsTheAddress(t *testing.T) {
	held := says(400,
		`{"error":{"code":"NodeAlreadyExists","message":"A node with the same address"}}`)
	for times, joins := range map[int]bool{
		3: true, maxAddressConflicts: true, maxAddressConflicts + 1: false,
	} {
		s := newService(t, today())
		response := append(slices.Repeat([]func(http.ResponseWriter){held}, times),
			says(200, trusted))
		_, err := run(t, s.config(t, s.node(t, answers(response...))))
		if refused := (*RefusedError)(nil); joins && err != nil ||
			!joins && !errors.As(err, &refused) {
			t.Errorf("held %d times: %v", times, err)
		}
	}
}

// A server of TLS 1.2 chooses the digest that its client signs. So it could make the key that signs
// Merkle roots sign a digest of 32 bytes.
func TestHandshakesAreNoRoots(t *testing.T) {
	for version, good := range map[uint16]bool{tls.VersionTLS12: false, tls.VersionTLS13: true} {
		srv := httptest.NewUnstartedServer(answers(says(200, trusted)))
		srv.TLS = &tls.Config{MaxVersion: version, ClientAuth: tls.RequireAnyClientCert}
		srv.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
		srv.StartTLS()
		defer srv.Close()
		id := pki.Host(t, "Node", nil).TLS()
		roots := x509.NewCertPool()
		roots.AddCert(srv.Certificate())
		resp, err := newHTTPClient(&Config{Roots: roots, Identity: id}).Get(srv.URL)
		if err == nil {
			resp.Body.Close()
		}
		fixture.Equal(t, err == nil, good, tls.VersionName(version), err)
	}
}
