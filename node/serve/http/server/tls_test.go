package server

//lint:file-ignore SA1019 the tests use the same library as the server.

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

type observedTLS struct {
	ALPN, Cipher, Curve, Version string
	ChainLength                  int    `json:"server_chain_length"`
	Requested                    bool   `json:"client_certificate_requested"`
	Error                        string `json:"handshake_error"`
}

func handshake(addr string, cfg *tls.Config) observedTLS {
	requested := false
	cfg = cfg.Clone()
	cfg.InsecureSkipVerify = true
	if cfg.GetClientCertificate == nil {
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			requested = true
			return &tls.Certificate{}, nil
		}
	}
	nc, err := tls.DialWithDialer(&net.Dialer{Timeout: 10 * time.Second}, "tcp", addr, cfg)
	if err != nil {
		return observedTLS{Error: err.Error()}
	}
	defer nc.Close()
	st := nc.ConnectionState()
	return observedTLS{
		ALPN: st.NegotiatedProtocol, Cipher: tls.CipherSuiteName(st.CipherSuite),
		Curve: st.CurveID.String(), Version: tls.VersionName(st.Version),
		ChainLength: len(st.PeerCertificates), Requested: requested,
	}
}

// Repeats the recorded handshakes, made by the same client library. With the hybrid group on, a
// client that does not offer it sees no difference.
func TestRecordedHandshakes(t *testing.T) {
	// The recorded client sent a key share for X25519, where today's sends one for P-384.
	t.Setenv("GODEBUG", "tlsdemote256ecc=0")
	s, addr := serveOn(t, nodeInterface(), echo)
	h2 := listenOn(t, s, &Interface{Name: "h2", Authority: AuthorityNode, HTTP2: true})
	hybrid := listenOn(t, s, &Interface{Name: "hybrid", Authority: AuthorityNode, Hybrid: true})
	hybridH2 := listenOn(t, s, &Interface{
		Name: "hybrid-h2", Authority: AuthorityNode, HTTP2: true, Hybrid: true,
	})
	var records []struct {
		ID, Interface string
		Observed      observedTLS
	}
	fixture.JSON(t, &records, "http-transcripts/15-tls.json")
	user := &tls.Config{Certificates: []tls.Certificate{pki.Host(t, "user", nil).TLS()}}
	configs := map[string]*tls.Config{
		"default": {}, "sni": {ServerName: "example.com"},
		"tls12":        {MaxVersion: tls.VersionTLS12},
		"tls11":        {MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11},
		"tls12-chacha": {MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256}},
		"tls12-cbc":    {MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA}},
		"tls12-aes128": {MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}},
		"x25519-only":  {CurvePreferences: []tls.CurveID{tls.X25519}},
		"p256-only":    {CurvePreferences: []tls.CurveID{tls.CurveP256}},
		"p384-only":    {CurvePreferences: []tls.CurveID{tls.CurveP384}},
		"p521-only":    {CurvePreferences: []tls.CurveID{tls.CurveP521}},
		"alpn-h1":      {NextProtos: []string{"http/1.1"}}, "alpn-h2": {NextProtos: []string{"h2"}},
		"alpn-both": {NextProtos: []string{"h2", "http/1.1"}}, "alpn-other": {NextProtos: []string{"spdy/3"}},
		"h2-alpn-both":        {NextProtos: []string{"h2", "http/1.1"}},
		"client-cert-user":    user,
		"client-cert-expired": user,
		"client-cert-future":  user,
	}
	for _, r := range records {
		name := strings.TrimPrefix(r.ID, "15-tls.")
		cfg, ok := configs[name]
		if !ok {
			continue
		}
		at, athybrid := addr, hybrid
		if r.Interface == "h2" {
			at, athybrid = h2, hybridH2
		}
		fixture.Equal(t, handshake(at, cfg), r.Observed, name)
		want := r.Observed
		if want.Version == "TLS 1.3" && cfg.CurvePreferences == nil {
			want.Curve = "X25519MLKEM768" // the client offers it
		}
		fixture.Equal(t, handshake(athybrid, cfg), want, name, "with the hybrid group on")
	}
}

// Checks rules that the recordings do not show: key shares win over the server's order, and the
// hybrid group is taken only where the interface has it.
func TestGroups(t *testing.T) {
	s, addr := serveOn(t, nodeInterface(), echo)
	hybrid := listenOn(t, s, &Interface{Name: "hybrid", Authority: AuthorityNode, Hybrid: true})
	for _, tt := range []struct {
		addr   string
		curves []tls.CurveID
		want   string
	}{
		// Go sends a share for the first that it has of P-384, P-521, X25519 and P-256.
		{addr, []tls.CurveID{tls.CurveP256, tls.CurveP384, tls.CurveP521}, "CurveP384"},
		{addr, []tls.CurveID{tls.X25519, tls.CurveP256}, "CurveP256"},
		{addr, nil, "CurveP384"},
		{hybrid, nil, "X25519MLKEM768"},
		{hybrid, []tls.CurveID{tls.CurveP384}, "CurveP384"},
	} {
		if got := handshake(tt.addr,
			&tls.Config{CurvePreferences: tt.curves}); got.Curve != tt.want {
			t.Errorf("client with %v: %+v, want %s", tt.curves, got, tt.want)
		}
	}
	if got := handshake(hybrid,
		&tls.Config{MaxVersion: tls.VersionTLS12}); got.Curve != "CurveP521" {
		t.Errorf("TLS 1.2 on the hybrid interface: %+v", got)
	}
}

// Checks that a Service interface refuses before its handshake until there is a certificate, and
// that a swap needs no restart.
func TestServiceCertificate(t *testing.T) {
	s, _ := serveOn(t, nodeInterface(), echo)
	service := listenOn(t, s, &Interface{Name: "service", Authority: AuthorityService})
	acme := listenOn(t, s, &Interface{Name: "acme", Authority: AuthorityACME})
	for _, addr := range []string{service, acme} {
		if got := handshake(addr, &tls.Config{}); got.Error == "" {
			t.Fatalf("handshake without a certificate: %+v", got)
		}
	}
	for _, name := range []string{"first", "second"} {
		s.SetServiceCertificate(new(pki.Host(t, name, nil).TLS()))
		c := dial(t, service, nil)
		shown := c.nc.(*tls.Conn).ConnectionState().PeerCertificates[0]
		fixture.Equal(t, shown.Subject.CommonName, name, "certificate")
	}
}

// Any certificate is accepted, even an expired one, and identified by its digest.
func TestPeerCertificate(t *testing.T) {
	_, addr := serveOn(t, nodeInterface(), echo)
	old := pki.Issue(t, x509.Certificate{NotBefore: time.Unix(0, 0), NotAfter: time.Unix(1, 0)},
		nil)
	c := dial(t, addr, &tls.Config{Certificates: []tls.Certificate{old.TLS()}})
	c.send(get)
	sum := sha256.Sum256(old.Cert.Raw)
	if a := c.read(); !strings.Contains(a.body, `"Peer":"`+hex.EncodeToString(sum[:])+`"`) {
		t.Errorf("answer %s", a.body)
	}
}

// A client that speaks HTTP to an HTTPS port is told so.
func TestPlainHTTP(t *testing.T) {
	_, addr := serveOn(t, nodeInterface(), echo)
	for sent, want := range map[string]string{"GET / HTTP/1.1\r\nhost: x\r\n\r\n": "begin the address with https://", "something else\r\n": ""} {
		nc := fixture.Must(net.Dial("tcp", addr))(t)
		c := newClient(t, nc)
		c.send(sent)
		got, _ := io.ReadAll(c.r)
		// 21 is an alert of TLS
		if want == "" && len(got) > 0 && got[0] != 21 || !strings.Contains(string(got), want) {
			t.Errorf("%q is answered %q, want %q", sent, got, want)
		}
	}
}

func TestUnsecured(t *testing.T) {
	s, _ := serveOn(t, nodeInterface(), echo)
	addr := listenOn(t, s, &Interface{
		Name: "plain", Authority: AuthorityUnsecured, Limits: Limits{SoftCap: 1, HardCap: 5},
		evictionTimeout: time.Hour,
	})
	nc := fixture.Must(net.Dial("tcp", addr))(t)
	c := newClient(t, nc)
	c.send("GET /x HTTP/1.1\r\n\r\n")
	if a := c.read(); a.status != 200 || !strings.Contains(a.body, `"Peer":""`) {
		t.Errorf("%d %s", a.status, a.body)
	}
	nc2 := fixture.Must(net.Dial("tcp", addr))(t)
	fixture.Equal(t, newClient(t, nc2).read().status, 503, "over the soft cap")
}

func http2Client() *http.Client {
	return &http.Client{Timeout: 20 * time.Second, Transport: &http2.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableCompression: true,
	}}
}

func TestHTTP2(t *testing.T) {
	iface := &Interface{Name: "h2", Authority: AuthorityNode, HTTP2: true, Idle: DefaultIdle}
	s, addr := serveOn(t, iface, func(ctx context.Context, sess *Session,
		req *Request, resp *Response) {
		switch req.Target {
		case "/empty":
			resp.Status = 204
			resp.Body = []byte("not empty")
		case "/bad":
			resp.Set("Bad", "x")
		default:
			echo(ctx, sess, req, resp)
		}
	})
	client := http2Client()
	do := func(method, path string, body io.Reader, header ...string) (*http.Response, string) {
		t.Helper()
		r := fixture.Must(http.NewRequest(method, "https://"+addr+path, body))(t)
		r.Header.Set("user-agent", "")
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		resp := fixture.Must(client.Do(r))(t, method, path)
		defer resp.Body.Close()
		b := fixture.Must(io.ReadAll(resp.Body))(t)
		return resp, string(b)
	}
	resp, body := do("POST", "/x?q=1", strings.NewReader("hi"), "x-a", "b")
	want := `{"Method":"POST","Target":"/x?q=1","Body":"hi","Peer":"","Fields":[{"N":":authority","V":"` + addr + `"},{"N":":method","V":"POST"},` +
		`{"N":":path","V":"/x?q=1"},{"N":":scheme","V":"https"},{"N":"content-length","V":"2"},{"N":"x-a","V":"b"}]}`
	fixture.Equal(t, body, want)
	if len(resp.Header) != 2 || resp.Header.Get("Content-Type") != "application/json" ||
		resp.Header.Get("Content-Length") == "" {
		t.Errorf("headers %v", resp.Header)
	}
	if resp, _ := do("GET", "/empty", nil); resp.StatusCode != 204 || len(resp.Header) != 0 {
		t.Errorf("empty: %d %v", resp.StatusCode, resp.Header)
	}
	_, got := do("GET", "/x", nil)
	want = strconv.Itoa(len(strings.ReplaceAll(got, "GET", "HEAD"))) // echo names the method
	if resp, body := do("HEAD", "/x", nil); resp.StatusCode != 200 || body != "" ||
		resp.Header.Get("Content-Length") != want {
		t.Errorf("head: %d %v, want the length %s", resp.StatusCode, resp.Header, want)
	}
	if resp, _ := do("GET", "/bad", nil); resp.StatusCode != 500 {
		t.Errorf("invalid response: %d", resp.StatusCode)
	}
	big := bytes.Repeat([]byte("a"), DefaultMaxBody+1)
	if resp, body := do("POST", "/x", bytes.NewReader(big)); resp.StatusCode != 413 ||
		!strings.Contains(body, "RequestBodyTooLarge") || resp.Header.Get(HeaderExecuted) != "no" {
		t.Errorf("body over: %d %s", resp.StatusCode, body)
	}
	// without a content-length
	if resp, _ := do("POST", "/x", io.MultiReader(bytes.NewReader(big))); resp.StatusCode != 413 {
		t.Errorf("streamed body over: %d", resp.StatusCode)
	}
	if resp, _ := do("POST", "/x", bytes.NewReader(big[1:])); resp.StatusCode != 200 {
		t.Errorf("body at limit: %d", resp.StatusCode)
	}
	long := strings.Repeat("v", DefaultMaxHeader+1)
	if resp, body := do("GET", "/x", nil, "x-a", long); resp.StatusCode != 431 ||
		!strings.Contains(body, "Header value for 'x-a' is too large") {
		t.Errorf("value over: %d %.100s", resp.StatusCode, body)
	}
	if got := s.Metrics().Interfaces["h2"]; got.Errors != (Errors{
		HeaderTooLarge: 1, BodyTooLarge: 2,
	}) || got.Active != 1 {
		t.Errorf("metrics %+v", got)
	}
}

// Sends HTTP/1.1 to an HTTP/2 interface: it is closed without a byte.
func TestWrongProtocol(t *testing.T) {
	_, addr := serveOn(t, &Interface{Name: "h2", Authority: AuthorityNode, HTTP2: true}, echo)
	c := send(t, addr, "GET /node/version HTTP/1.1\r\nhost: x\r\n\r\n")
	if b, err := io.ReadAll(c.nc); len(b) > 0 {
		t.Errorf("got %q %v", b, err)
	}
}

func TestHTTP2SoftCap(t *testing.T) {
	s, addr := serveOn(t, &Interface{
		Name: "h2", Authority: AuthorityNode, HTTP2: true, Limits: Limits{SoftCap: 1, HardCap: 5},
		evictionTimeout: time.Hour,
	}, echo)
	dial(t, addr, nil)
	waitForSessions(t, s, "", 1)
	resp := fixture.Must(http2Client().Get("https://" + addr + "/"))(t)
	resp.Body.Close()
	fixture.Equal(t, resp.StatusCode, 503, "status")
	// sessions that were refused do not count
	waitForSessions(t, s, "", 1)
}

// signer records the lengths of the digests that it signs.
type signer struct {
	*ecdsa.PrivateKey
	lengths chan int
}

func (s signer) Sign(random io.Reader, digest []byte, o crypto.SignerOpts) ([]byte, error) {
	s.lengths <- len(digest)
	return s.PrivateKey.Sign(random, digest, o)
}

// A node's key signs Merkle roots, which are 32 bytes. In no version of TLS does a client get a
// signature over 32 bytes from a larger key.
func TestNoRootIsSignedForAClient(t *testing.T) {
	s, addr := serveOn(t, nodeInterface(), echo)
	cert := new(pki.Host(t, "node", nil).TLS())
	lengths := make(chan int, 1)
	cert.PrivateKey = signer{cert.PrivateKey.(*ecdsa.PrivateKey), lengths}
	s.SetNodeCertificate(cert)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		if got := handshake(addr, &tls.Config{
			MinVersion: version, MaxVersion: version,
		}); got.Error != "" {
			t.Fatal(got.Error)
		}
		if n := <-lengths; n != sha512.Size384 {
			t.Errorf("%s: the node signed a digest of %d bytes", tls.VersionName(version), n)
		}
	}
}
