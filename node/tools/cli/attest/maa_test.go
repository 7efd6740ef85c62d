package attest

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// signToken returns an issuer's statement about an SGX enclave.
func signToken(t *testing.T, key *rsa.PrivateKey, issuer string) string {
	t.Helper()
	part := func(v map[string]any) string {
		b := fixture.Encode(t, v)
		return base64.RawURLEncoding.EncodeToString(b)
	}
	text := part(map[string]any{"alg": "RS256", "kid": "k1", "jku": "https://evil.example/certs"}) +
		"." + part(map[string]any{
		"iss": issuer, "exp": time.Now().Add(time.Hour).Unix(), "x-ms-attestation-type": "sgx",
		"x-ms-sgx-is-debuggable": false,
		"x-ms-sgx-mrenclave":     strings.Repeat("ab", 32),
		"x-ms-sgx-mrsigner":      strings.Repeat("cd", 32), "x-ms-sgx-ehd": "a2V5",
	})
	digest := sha256.Sum256([]byte(text))
	signature := fixture.Must(rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest[:]))(t)
	return text + "." + base64.RawURLEncoding.EncodeToString(signature)
}

// TestKeysOfTheIssuerAreFetched: the keys are those of the issuer that the user names, whatever
// issuer the token names.
func TestKeysOfTheIssuerAreFetched(t *testing.T) {
	asked := 0
	var s *httptest.Server
	s = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked++
		fmt.Fprintf(w, `{"keys":[{"kty":"RSA","kid":"k1","x5c":[%q]}]}`,
			base64.StdEncoding.EncodeToString(s.Certificate().Raw))
	}))
	defer s.Close()
	// A process reads this once, and no other test here verifies a server.
	t.Setenv("SSL_CERT_FILE", fixture.Save(t, "roots.pem",
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))))

	thief := fixture.Must(rsa.GenerateKey(rand.Reader, 2048))(t)
	key := s.TLS.Certificates[0].PrivateKey.(*rsa.PrivateKey)
	cache := t.TempDir()
	check := func(what, named, says string, code, times int, want string) {
		t.Helper()
		file := fixture.Save(t, "token", signToken(t, key, says)+"\n")
		runCLI(t, "check", "--format=maa", "--evidence", file, "--issuer", named, "--cache", cache).
			Exits(code).PrintsAnywhere(want)
		fixture.Equal(t, asked, times, what, "times asked")
	}
	check("fetched", s.URL, s.URL, cmdutil.ExitOK, 1, strings.Repeat("ab", 32))
	check("kept", s.URL, s.URL, cmdutil.ExitOK, 1, strings.Repeat("ab", 32))
	check("another issuer's token", s.URL, "https://other.example", cmdutil.ExitRefused, 1,
		"another provider")
	check("an issuer that does not answer",
		"https://127.0.0.1:1", "https://127.0.0.1:1", cmdutil.ExitNotReady, 1, "--collateral")
	check("no issuer", "", s.URL, cmdutil.ExitUsage, 1, "--issuer")
	check("without TLS", "http://127.0.0.1:1", s.URL, cmdutil.ExitUsage, 1, "https://")
	key = thief
	check("another key", s.URL, s.URL, cmdutil.ExitRefused, 1, "not signed by the provider")
}
