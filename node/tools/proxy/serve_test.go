package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/node/tools/shared/localuser"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// pipeListener accepts connections in memory.
type pipeListener struct {
	conns  chan net.Conn
	closed context.Context
	close  func()
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed.Done():
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { l.close(); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// ask returns the status, outcome and body of a request.
func (l *pipeListener) ask(t *testing.T, method, path string) string {
	near, far := net.Pipe()
	l.conns <- far
	transport := &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return near, nil }}
	r, err := transport.RoundTrip(fixture.Must(http.NewRequest(method, "http://localhost"+path, nil))(t))
	if err != nil {
		return err.Error()
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body)
	return fmt.Sprint(r.StatusCode, " ", r.Header.Get(outcomeHeader), " ", string(body))
}

func newPipeListener(t *testing.T) *pipeListener {
	l := &pipeListener{conns: make(chan net.Conn)}
	l.closed, l.close = context.WithCancel(t.Context())
	return l
}

func TestAStopGivesEachOpenRequestItsOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, requests, status := newWorld(t), newPipeListener(t), newPipeListener(t)
		w.answer = func(r *http.Request, _ string) attempt {
			switch r.URL.Path {
			case "/app/slow":
				time.Sleep(drainTimeout / 2)
			case "/app/hangs":
				<-r.Context().Done()
			}
			return w.committed()
		}
		ctx, stop := context.WithCancel(w.context())
		var all sync.WaitGroup
		all.Go(func() { fixture.NoError(t, w.proxy.Serve(ctx, requests, status)) })
		synctest.Wait()
		fixture.Contains(t, requests.ask(t, "GET", "/_proxy/ready"), "200  ready")
		fixture.Contains(t, status.ask(t, "GET", "/metrics"), "concordat_proxy_ready 1\n")
		for _, path := range []string{"/app/x", "/proofs/2.7", "/_proxy/proofs/2.7"} {
			fixture.Contains(t, status.ask(t, "GET", path), "404")
		}

		began := time.Now()
		expectAfter := func(d time.Duration, method, path string, words ...string) {
			all.Go(func() {
				fixture.Contains(t, requests.ask(t, method, path), words...)
				fixture.Equal(t, time.Since(began), d, path)
			})
		}
		expectAfter(0, "GET", "/app/hangs?wait=10", "503 not-run")
		expectAfter(drainTimeout/2, "POST", "/app/slow", "200 committed")
		expectAfter(drainTimeout, "POST", "/app/hangs", "424 unknown", "idempotency_key")
		synctest.Wait()
		stop()
		synctest.Wait()
		fixture.Contains(t, status.ask(t, "GET", "/ready"), "503", "stopping")
		all.Wait()
	})
}

func TestTheProxyFollowsItsNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, isSeedUp := newWorld(t, func(c *Config) { c.Seeds = "https://127.0.0.1:1" }), true
		w.answer = func(r *http.Request, _ string) attempt {
			if r.Host == "127.0.0.1:1" && !isSeedUp {
				return attempt{Fail: "lost"}
			}
			return attempt{Body: `{"nodes":[{"status":"Trusted","primary":true,"at":"` + r.Host +
				`","rpc_interfaces":{"a":{"published_address":"127.0.0.1:7"}}}]}`}
		}
		fixture.Fails(t, w.proxy.whyNotReady(), errNotAsked)
		w.proxy.service.look(w.context())
		synctest.Wait() // for the attempts that it has given up
		isSeedUp = false
		expect(t, w.send("GET", "/app/x", ""), 200, "committed", `"at":"127.0.0.1:7"`)

		fixture.Write(t, w.proxy.config.CertFile, "half a file")
		w.proxy.service.look(w.context())
		fixture.Check(t, w.proxy.whyNotReady())
		fixture.Write(t, w.proxy.config.CertFile, pki.Host(t, "another service", nil).PEM)
		w.proxy.service.look(w.context())
		fixture.Fails(t, w.proxy.whyNotReady(), "no node is ready")
		fixture.Contains(t, w.log.String(), "keeps what it trusts", "is not ready")
	})
}

func TestOnlyLoopbackNeedsNoTLS(t *testing.T) {
	for address, want := range map[string]string{
		"127.0.0.1:0": "", "[::1]:0": "", "localhost:0": "", "unix:a.sock": "",
		":8300": "needs --listen-cert", "0.0.0.0:8300": "needs --listen-cert",
		"[::]:8300": "needs --listen-cert", "localhost.example:1": "needs --listen-cert",
		"8300": "want HOST:PORT", "unix:": "name the file", "unix:@abstract": "name the file",
	} {
		fixture.FailsOrNoError(t, (&Listener{Address: address}).Validate(), want, address)
	}
	fixture.Fails(t, (&Listener{Address: ":1", CertFile: "a", KeyFile: "b"}).Validate(), "each other")
	fixture.Fails(t, (&Listener{Address: "[::1]:1", AdmitsGroup: true}).Validate(), "unix:PATH")
	others := fixture.Must(localuser.Parse(localuser.Flag, []string{"7"}))(t)
	fixture.Fails(t, (&Listener{Address: "unix:a", Users: others}).Validate(), "is for loopback")
}

func TestACallerWhoseUserIsNotAdmittedGetsNothing(t *testing.T) {
	w := newWorld(t)
	w.answer = func(*http.Request, string) attempt {
		t.Error("a node got the request")
		return w.committed()
	}
	overTCP := context.WithValue(w.context(), http.LocalAddrContextKey, &net.TCPAddr{})
	for _, path := range []string{"/app/x", "/_proxy/proofs/2.7", "/_proxy/metrics"} {
		expect(t, w.sendIn(overTCP, "GET", path, ""), 403, "not-run", codeOtherUser, "--listen-users")
	}
}

func TestASocketIsPrivateAndReplacesOnlyADeadOne(t *testing.T) {
	t.Chdir(t.TempDir()) // the path of a socket must be short
	open := func(l Listener) (net.Listener, error) {
		l.Address = "unix:p.sock"
		listener, _, err := l.Open()
		return listener, err
	}
	mode := func() os.FileMode { return fixture.Must(os.Stat("p.sock"))(t).Mode().Perm() }
	first := fixture.Must(open(Listener{}))(t)
	fixture.Equal(t, mode(), 0o600)
	fixture.Fails(t, fixture.Err(open(Listener{})), "another program listens")
	first.(*net.UnixListener).SetUnlinkOnClose(false) // as after a kill
	first.Close()
	second := fixture.Must(open(Listener{AdmitsGroup: true}))(t)
	fixture.Equal(t, mode(), 0o660)
	second.Close()
	fixture.Write(t, "p.sock", "a key")
	fixture.Fails(t, fixture.Err(open(Listener{})), "is no socket")
}

func TestTLSAdmitsOnlyListedProgramsAndFollowsItsFiles(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	l := &Listener{
		Address: "127.0.0.1:0", Log: w.log.Logger(),
		CertFile: dir + "/cert.pem", KeyFile: dir + "/key.pem", ClientsFile: dir + "/clients.pem",
	}
	install := func(id *pki.Identity) {
		fixture.Write(t, l.CertFile, id.PEM)
		fixture.Write(t, l.KeyFile, fixture.Must(id.Key.PEM())(t))
	}
	issuer, old, renewed := pki.CA(t, "programs", nil), pki.Host(t, "old", nil), pki.Host(t, "renewed", nil)
	program, stranger := pki.Client(t, "program", issuer), pki.Client(t, "stranger", nil)
	install(old)
	fixture.Write(t, l.ClientsFile, issuer.PEM)
	listener, url, err := l.Open()
	fixture.Check(t, err)
	server := newServer(t.Context(), w.proxy)
	go server.Serve(listener)
	defer server.Close()
	ask := func(proxy *pki.Identity, as ...tls.Certificate) error {
		config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: as}
		config.RootCAs.AddCert(proxy.Cert)
		c := &http.Client{Transport: &http.Transport{
			TLSClientConfig: config, DisableKeepAlives: true,
		}}
		r, err := c.Get(url + "/_proxy/metrics")
		if err == nil {
			fixture.Equal(t, r.StatusCode, 200)
			r.Body.Close()
		}
		return err
	}
	fixture.Check(t, ask(old, program.TLS()))
	fixture.Fails(t, ask(old), fixture.AnyError)
	fixture.Fails(t, ask(old, stranger.TLS()), fixture.AnyError)

	fixture.Write(t, l.CertFile, renewed.PEM)
	fixture.Check(t, ask(old, program.TLS()))
	fixture.Equal(t, strings.Count(w.log.String(), "keeps its TLS settings"), 1)
	install(renewed)
	fixture.Write(t, l.ClientsFile, stranger.PEM)
	fixture.Check(t, ask(renewed, stranger.TLS()))
	fixture.Fails(t, ask(renewed, program.TLS()), fixture.AnyError)
}
