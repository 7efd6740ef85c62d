package client

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// testNode is on loopback. Its certificate also has 0.0.0.0, which is this machine but no loopback.
func testNode(t *testing.T) (s *httptest.Server, cert []byte) {
	key := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true,
		BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4zero, net.IPv4(127, 0, 0, 1)},
	}
	der := fixture.Must(x509.CreateCertificate(rand.Reader, c, c, key.Public(), key))(t)
	s = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "{}")
	}))
	pair := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	s.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func TestThroughAProxy(t *testing.T) {
	node, cert := testNode(t)
	far := strings.Replace(node.URL, "127.0.0.1", "0.0.0.0", 1)
	var tunnels atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic bWU6cHc=" || "https://"+r.Host != far {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		tunnels.Add(1)
		to := fixture.Must(net.Dial("tcp", node.Listener.Addr().String()))(t)
		from, _, _ := http.NewResponseController(w).Hijack()
		defer from.Close()
		defer to.Close()
		_, _ = io.WriteString(from, "HTTP/1.1 200 Connection established\r\n\r\n")
		go func() { _, _ = io.Copy(from, to) }()
		_, _ = io.Copy(to, from)
	}))
	defer server.Close()
	via := fixture.Must(url.Parse(server.URL))(t)
	proxyFor = func(*http.Request) (*url.URL, error) { return via, nil }
	defer func() { proxyFor = http.ProxyFromEnvironment }()
	get := func(o Options) error {
		o.ServiceCert = cert
		c := fixture.Must(New(o))(t)
		defer c.Close()
		return c.GetJSON(t.Context(), "/node/version", new(struct{}))
	}

	via.User = url.UserPassword("me", "hidden")
	if err := get(Options{URL: far}); !fixture.ErrorContains(err, "407") ||
		fixture.ErrorContains(err, "hidden") {
		t.Error(err)
	}
	via.User = url.UserPassword("me", "pw")
	fixture.Check(t, get(Options{URL: node.URL}))
	fixture.Equal(t, tunnels.Load(), 0, "tunnels to loopback")
	fixture.Check(t, get(Options{URL: far}))
	fixture.Check(t, get(Options{URL: far, Expired: true}))
	refuse := func(*Evidence) error { return errors.New("other code") }
	fixture.Fails(t, get(Options{URL: far, Demand: refuse}), ErrEvidence)
	fixture.Equal(t, tunnels.Load(), 3)
}
