//go:build integration

package jwt

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// issuer is an HTTPS issuer of tokens with a CA of its own.
type issuer struct {
	*testing.T
	server *httptest.Server
	ca     string // PEM

	mu          sync.Mutex
	keys        map[string]*ecdsa.PrivateKey // as published, by kid
	unavailable bool                         // answers 503
	fetched     int
}

func startIssuer(t *testing.T) *issuer {
	t.Helper()
	i := &issuer{T: t, keys: map[string]*ecdsa.PrivateKey{}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /tenant/.well-known/openid-configuration",
		func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(map[string]string{
				"issuer": i.url(), "jwks_uri": i.server.URL + "/keys",
			})
		})
	mux.HandleFunc("GET /keys", i.publish)
	i.server = httptest.NewUnstartedServer(mux)
	var cert tls.Certificate
	cert, i.ca = newServerCert(t)
	i.server.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	// some handshakes are meant to fail
	i.server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	i.server.StartTLS()
	t.Cleanup(i.server.Close)
	return i
}

func (i *issuer) url() string { return i.server.URL + "/tenant" }

func (i *issuer) publish(w http.ResponseWriter, _ *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.fetched++
	if i.unavailable {
		http.Error(w, "closed", http.StatusServiceUnavailable)
		return
	}
	var set struct {
		Keys []map[string]string `json:"keys"`
	}
	for kid, key := range i.keys {
		point, err := key.PublicKey.Bytes()
		if err != nil {
			panic(err)
		}
		set.Keys = append(set.Keys, map[string]string{
			"kty": "EC", "crv": "P-256", "use": "sig", "kid": kid, "x": b64(point[1:33]),
			"y": b64(point[33:]),
		})
	}
	_ = json.NewEncoder(w).Encode(set)
}

func b64(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

// rotate publishes a new key and removes all others.
func (i *issuer) rotate(kid string) {
	i.Helper()
	key := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(i)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = map[string]*ecdsa.PrivateKey{kid: key}
}

func (i *issuer) setUnavailable(silent bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.unavailable = silent
}

// token signs a token with a published key. change edits its claims.
func (i *issuer) token(kid string, change func(claims map[string]any)) string {
	i.Helper()
	i.mu.Lock()
	key := i.keys[kid]
	i.mu.Unlock()
	claims := map[string]any{
		"iss": i.url(), "sub": "alice", "exp": time.Now().Add(time.Hour).Unix(),
	}
	if change != nil {
		change(claims)
	}
	payload := fixture.Must(json.Marshal(claims))(i)
	text := b64([]byte(`{"alg":"ES256","kid":"`+kid+`"}`)) + "." + b64(payload)
	digest := sha256.Sum256([]byte(text))
	r, s, err := ecdsa.Sign(rand.Reader, key, digest[:])
	fixture.Check(i, err)
	return text + "." + b64(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
}

// newServerCert returns a server's certificate for loopback, and its CA.
func newServerCert(t *testing.T) (server tls.Certificate, ca string) {
	t.Helper()
	caKey := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	from, to := time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	root := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "CA of an issuer"},
		NotBefore: from, NotAfter: to,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	caDER := fixture.Must(x509.CreateCertificate(rand.Reader, root, root, &caKey.PublicKey,
		caKey))(t)
	key := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	leaf := &x509.Certificate{
		SerialNumber: big.NewInt(2), NotBefore: from, NotAfter: to,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der := fixture.Must(x509.CreateCertificate(rand.Reader, leaf, root, &key.PublicKey, caKey))(t)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key},
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: caDER}))
}
