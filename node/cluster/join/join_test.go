package join

import (
	"bytes"
	"context"
	"crypto/elliptic"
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

	"concordat/ledger/fixture"
	"concordat/ledger/keys"
)

// service is a service's identity, and makes nodes that use it.
type service struct {
	key  *keys.PrivateKey
	cert *x509.Certificate
}

func newService(t *testing.T, w keys.Window) *service {
	t.Helper()
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	pem := fixture.Must(keys.ServiceCert(rand.Reader, key, "CN=Test", w))(t)
	cert := fixture.Must(keys.ParseCertPEM(pem))(t)
	return &service{key, cert}
}

func identity(t *testing.T) (tls.Certificate, *keys.PrivateKey) {
	t.Helper()
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	pem := fixture.Must(keys.NodeSelfCert(rand.Reader, key,
		"CN=Node", []keys.SAN{keys.HostSAN("127.0.0.1")}, keys.Days(time.Now(), 1)))(t)
	cert := fixture.Must(keys.ParseCertPEM(pem))(t)
	return tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key.ECDSA()}, key
}

// node serves with a certificate of the service.
func (s *service) node(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	_, key := identity(t)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, key,
		"CN=Node", []keys.SAN{keys.HostSAN("127.0.0.1")}))(t)
	pem := fixture.Must(keys.EndorseNode(rand.Reader, csr, keys.Issuer{Key: s.key, Cert: s.cert},
		keys.WindowOf(s.cert)))(t)
	cert := fixture.Must(keys.ParseCertPEM(pem))(t)
	srv := httptest.NewUnstartedServer(h)
	srv.TLS = &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key.ECDSA()}},
		ClientAuth:   tls.RequestClientCert,
	}
	srv.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	srv.StartTLS()
	t.Cleanup(srv.Close)
	return strings.TrimPrefix(srv.URL, "https://")
}

func (s *service) config(t *testing.T, target string) Config {
	t.Helper()
	id, _ := identity(t)
	roots := x509.NewCertPool()
	roots.AddCert(s.cert)
	return Config{
		Target: target, Roots: roots, Identity: id, Request: []byte(`{"the":"request"}`),
		Retry: time.Millisecond, FollowRedirect: true,
		Log: slog.New(slog.DiscardHandler),
	}
}

func run(t *testing.T, c Config) (*Answer, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	return Run(ctx, c)
}

func today() keys.Window { return keys.Days(time.Now().Add(-time.Hour), 2) }

// answers gives one answer after another, and repeats the last one for ever.
func answers(list ...func(w http.ResponseWriter)) http.HandlerFunc {
	n := 0
	return func(w http.ResponseWriter, _ *http.Request) {
		answer := list[min(n, len(list)-1)]
		n++
		answer(w)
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

// A backup names the primary. The primary is busy, then knows the node, and finally trusts it.
func TestWholeWay(t *testing.T) {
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
	c.Pending = func(target string) {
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

// TestFinal: these answers end the node, with a sentence that gives the reason.
func TestFinal(t *testing.T) {
	s := newService(t, today())
	for name, tt := range map[string]struct {
		answer func(http.ResponseWriter)
		want   []string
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
			_, err := run(t, s.config(t, s.node(t, answers(tt.answer))))
			if err == nil {
				t.Fatal("taken in")
			}
			for _, want := range tt.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%q does not say %q", err, want)
				}
			}
			var refused *Refused
			if !errors.As(err, &refused) || len(err.Error()) > 1000 {
				t.Errorf("%T of %d bytes", err, len(err.Error()))
			}
		})
	}
}

func endless(w http.ResponseWriter) {
	for range 2 * MaxAnswer / 4096 {
		if _, err := w.Write(bytes.Repeat([]byte(" "), 4096)); err != nil {
			return
		}
	}
}

// TestTLSFailures: they end the node, because asking again would reach the same server.
func TestTLSFailures(t *testing.T) {
	s, other := newService(t, today()), newService(t, today())
	expired := newService(t, keys.Days(time.Now().Add(-72*time.Hour), 1))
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
			if !fixture.Says(err, tt.want) {
				t.Errorf("it said %v, want %q", err, tt.want)
			}
		})
	}
}

// TestACertificateThatHasEnded names the service by its key. The present one must be valid.
func TestACertificateThatHasEnded(t *testing.T) {
	s, other := newService(t, today()), newService(t, today())
	ended := fixture.Must(keys.ParseCertPEM(fixture.Must(keys.RenewServiceCert(rand.Reader, s.key,
		s.cert, keys.Days(time.Now().Add(-72*time.Hour), 1)))(t)))(t)
	for name, tt := range map[string]struct {
		by    *service
		shows *x509.Certificate
		want  string
	}{
		"renewed":         {s, s.cert, ""},
		"not renewed":     {s, ended, "is not valid now"},
		"another key":     {s, other.cert, "is not valid now"},
		"another service": {other, other.cert, "does not belong to the service"},
	} {
		network := fmt.Sprintf(`{"service_certificate": %q}`, keys.CertPEM(tt.shows.Raw))
		c := s.config(t, tt.by.node(t,
			answers(says(503, "not yet"), says(200, network), says(200, trusted))))
		c.Roots = Roots(t.Context(), c, ended, time.Now())
		if _, err := run(t, c); tt.want == "" && err != nil ||
			tt.want != "" && !fixture.Says(err, tt.want) {
			t.Errorf("%s: %v", name, err)
		}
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
func TestTriesAgain(t *testing.T) {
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
			a, err := run(t, s.config(t, target))
			if err != nil || a.Target != target {
				t.Errorf("%v %v", a, err)
			}
		})
	}
	t.Run("redirects are off", func(t *testing.T) {
		target := s.node(t, answers(points(308, "https://"+good+"/node/join"), says(200, trusted)))
		c := s.config(t, target)
		c.FollowRedirect = false
		if a, err := run(t, c); err != nil || a.Target != target {
			t.Errorf("%v %v", a, err)
		}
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
		got, err := Group(t.Context(), s.config(t, target), target)
		if want < 0 && err == nil || want >= 0 && (err != nil || len(got) != want) {
			t.Errorf("%s: %v %v", body, got, err)
		}
	}
	target := s.node(t, answers(says(404, "no")))
	if _, err := Group(t.Context(), s.config(t, target), target); !fixture.Says(err, "404") {
		t.Errorf("%v", err)
	}
}

func TestAnswersAreNotPrinted(t *testing.T) {
	a := &Answer{Target: "n0", Body: []byte("the service's key")}
	if text := fmt.Sprintf("%v %+v %s", a, a, a); strings.Contains(text, "key") ||
		strings.Contains(text, "116 104") {
		t.Error(text)
	}
}

// TestTheNodeBeforeHoldsTheAddress: the service forgets it after a while, if it is dead.
func TestTheNodeBeforeHoldsTheAddress(t *testing.T) {
	held := says(400,
		`{"error":{"code":"NodeAlreadyExists","message":"A node with the same address"}}`)
	for times, joins := range map[int]bool{3: true, maxTaken: true, maxTaken + 1: false} {
		s := newService(t, today())
		answer := append(slices.Repeat([]func(http.ResponseWriter){held}, times),
			says(200, trusted))
		_, err := run(t, s.config(t, s.node(t, answers(answer...))))
		if refused := (*Refused)(nil); joins && err != nil || !joins && !errors.As(err, &refused) {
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
		id, _ := identity(t)
		roots := x509.NewCertPool()
		roots.AddCert(srv.Certificate())
		resp, err := newHTTP(&Config{Roots: roots, Identity: id}).Get(srv.URL)
		if err == nil {
			resp.Body.Close()
		}
		if (err == nil) != good {
			t.Errorf("%s: %v", tls.VersionName(version), err)
		}
	}
}
