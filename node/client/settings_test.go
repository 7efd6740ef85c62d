package client

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"

	"concordat/tests/fixture"
)

func TestAProgramBringsItsProxyAndItsTLS(t *testing.T) {
	s, other := newTestService(t), newTestService(t)
	node, _ := s.node(refusalBody(200, "", ""))
	var tunnels atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tunnels.Add(1)
		out := fixture.Must(net.Dial("tcp", r.Host))(t)
		defer out.Close()
		in, _, _ := http.NewResponseController(w).Hijack()
		defer in.Close()
		io.WriteString(in, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(in, out)
		io.Copy(out, in)
	}))
	defer proxy.Close()
	own := &tls.Config{RootCAs: x509.NewCertPool()}
	own.RootCAs.AppendCertsFromPEM(s.PEM)
	before := own.RootCAs.Clone()
	for _, tt := range []struct {
		conf *tls.Config
		file string
	}{{own, ""}, {own, tempFile(t, other.PEM)}, {nil, tempFile(t, slices.Concat(other.PEM, s.PEM))}} {
		settings := Settings{Proxy: fixture.Must(url.Parse(proxy.URL))(t), TLS: tt.conf}
		c := fixture.Must(settings.Connect([]string{node}, tt.file, Credential{}))(t)
		fixture.Must(c.Read(t.Context(), "/app/balance"))(t)
		c.Close()
	}
	fixture.Equal(t, tunnels.Load(), 3)
	fixture.Equal(t, own.RootCAs.Equal(before), true, "the program's own roots")
	_, err := Settings{TLS: &tls.Config{}}.Connect([]string{node}, "", Credential{})
	fixture.Fails(t, err, "no PEM certificate", "the roots of the system are never trusted unasked")
}
