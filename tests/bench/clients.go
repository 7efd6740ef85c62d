package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/node/tools/develop/load"
	"concordat/tests/bench/commitpoll"
)

// reconnectingCaller opens a new connection for every request, and closes it after the response.
type reconnectingCaller struct {
	*clientConn
	dial   func() (*clientConn, error)
	next   func() []byte
	resume bool // connections after the first must resume its session
	dials  int
}

// reconnectDialer dials callers that open a connection for each request, and may resume their TLS
// sessions (RFC 8446, 2.2).
func reconnectDialer(resume bool) func(*serverProcess, benchRow, int) (load.Caller, error) {
	return func(c *serverProcess, r benchRow, n int) (load.Caller, error) {
		to := *c
		if resume {
			to.tls = c.tls.Clone()
			to.tls.ClientSessionCache = tls.NewLRUClientSessionCache(1) // for this client alone
		}
		i := 0
		return &reconnectingCaller{dial: to.dial, resume: resume, next: func() []byte {
			i++
			return r.request(n, i)
		}}, nil
	}
}

// Send implements load.Caller.
func (v *reconnectingCaller) Send() (err error) {
	if v.clientConn, err = v.dial(); err != nil {
		return err
	}
	v.dials++
	if t, ok := v.Conn.(*tls.Conn); v.resume && v.dials > 1 && ok &&
		!t.ConnectionState().DidResume {
		return errors.New("the server does not resume sessions")
	}
	v.Next = v.next
	return v.clientConn.Send()
}

// Receive implements load.Caller.
func (v *reconnectingCaller) Receive() (refused bool, err error) {
	refused, err = v.clientConn.Receive()
	return refused, errors.Join(err, v.clientConn.Close())
}

// Close implements load.Caller. No connection is open between two requests.
func (v *reconnectingCaller) Close() error { return nil }

// p256User has a P-256 key. All others here have P-384 keys, the default of concordat keygen.
var p256User = sync.OnceValues(func() (tls.Certificate, error) {
	key, err := keys.Generate(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	text, err := keys.NodeSelfCert(rand.Reader, key, "CN=light", nil,
		keys.ValidForDays(time.Now().Add(-time.Hour), 2))
	if err != nil {
		return tls.Certificate{}, err
	}
	cert, err := keys.ParseCertPEM(text)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key.ECDSA(), Leaf: cert},
		nil
})

// dialReconnectingP256 dials a reconnecting caller with that key.
func dialReconnectingP256(c *serverProcess, r benchRow, n int) (load.Caller, error) {
	cert, err := p256User()
	if err != nil {
		return nil, err
	}
	return reconnectDialer(false)(c.withClientCerts(cert), r, n)
}

// withClientCerts returns the same node for a client with these certificates, or none.
func (c *serverProcess) withClientCerts(certs ...tls.Certificate) *serverProcess {
	to := *c
	to.tls = c.tls.Clone()
	to.tls.Certificates = certs
	return &to
}

// tokenIssuer is the issuer of the tokens.
const tokenIssuer = "https://issuer.bench.example"

// tokenKey signs all tokens of a run.
var tokenKey = sync.OnceValues(func() (*ecdsa.PrivateKey, error) {
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
})

func base64url(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

// tokenKeySet returns the public key, as members register it (RFC 7517).
func tokenKeySet() (map[string]any, error) {
	key, err := tokenKey()
	if err != nil {
		return nil, err
	}
	point, err := key.PublicKey.Bytes() // 4, x, y
	if err != nil {
		return nil, err
	}
	return map[string]any{"keys": []any{map[string]any{
		"kid": "bench", "kty": "EC", "crv": "P-256",
		"x": base64url(point[1:33]), "y": base64url(point[33:]),
	}}}, nil
}

// signToken returns a token that is valid for an hour (RFC 7519), signed as ES256 (RFC 7518, 3.4).
func signToken(subject string) (string, error) {
	key, err := tokenKey()
	if err != nil {
		return "", err
	}
	signed := base64url([]byte(`{"alg":"ES256","kid":"bench","typ":"JWT"}`)) + "." +
		base64url(fmt.Appendf(nil, `{"iss":%q,"sub":%q,"exp":%d}`, tokenIssuer, subject,
			time.Now().Add(time.Hour).Unix()))
	digest := sha256.Sum256([]byte(signed))
	r, s, err := ecdsa.Sign(rand.Reader, key, digest[:])
	if err != nil {
		return "", err
	}
	return signed + "." + base64url(append(r.FillBytes(make([]byte, 32)),
		s.FillBytes(make([]byte, 32))...)), nil
}

// dialWithToken dials without a certificate. Each connection has its own user and token.
func dialWithToken(c *serverProcess, r benchRow, n int) (load.Caller, error) {
	token, err := signToken(fmt.Sprint("user", n))
	if err != nil {
		return nil, err
	}
	return c.withClientCerts().requestDialer(func(n, i int) []byte {
		return []byte(strings.Replace(string(r.request(n, i)),
			"\r\n", "\r\nauthorization: Bearer "+token+"\r\n", 1))
	})(n)
}

// dialPolling dials clients that poll the status of each write until it is committed.
func dialPolling(c *serverProcess, r benchRow, n int) (load.Caller, error) {
	k, err := c.requestDialer(r.request)(n)
	if err != nil {
		return nil, err
	}
	return commitpoll.NewCaller(k.(*clientConn).HTTP), nil
}

// dialVerifying dials clients that check the receipt in each response, with the service's
// certificate.
func dialVerifying(c *serverProcess, r benchRow, n int) (load.Caller, error) {
	k, err := c.requestDialer(r.request)(n)
	if err != nil {
		return nil, err
	}
	h := k.(*clientConn)
	h.CaptureHeader, h.Check = "x-concordat-receipt", func(a *load.Response) error {
		b, err := base64.RawURLEncoding.DecodeString(string(a.Captured))
		if err == nil {
			_, err = receipt.Verify(b, c.serviceCert, receipt.Options{Memory: c.receiptCache})
		}
		return err
	}
	return k, nil
}
