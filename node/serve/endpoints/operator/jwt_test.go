package operator

import (
	"crypto/rsa"
	"encoding/base64"
	"math/big"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// testJWK returns a JWK whose number is large enough for a modulus.
func testJWK(kid string) string {
	n := new(big.Int).Lsh(big.NewInt(1), 2047)
	pub := rsa.PublicKey{N: n.Add(n, big.NewInt(1)), E: 65537}
	return `{"kty":"RSA","kid":"` + kid + `","e":"AQAB","n":"` +
		base64.RawURLEncoding.EncodeToString(pub.N.Bytes()) + `"}`
}

// Tests the endpoint that CCF's primaries call on themselves.
func TestRefreshOfTokenKeys(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	other := newMachine(t, joiner)
	w.put(func(tx *kv.Tx) {
		other.trust(t, tx)
		fixture.Check(t, tables.JWTIssuers.Put(tx,
			"https://i.example", tables.JWTIssuer{AutoRefresh: true, CACertBundleName: "ca"}))
		fixture.Check(t, tables.JWTIssuers.Put(tx, "https://manual.example", tables.JWTIssuer{}))
	})
	const path = "/node/jwt_keys/refresh"
	body := func(issuer string, keys ...string) []byte {
		return []byte(`{"issuer":"` + issuer + `","jwks":{"keys":[` +
			strings.Join(keys, ",") + `]}}`)
	}
	w.expect(w.call("POST", path, nil, []byte(`{}`)), 401,
		`{"error":{"code":"InvalidAuthenticationInfo","details":[{"auth_policy":"node_cert","code":"InvalidAuthenticationInfo","message":"No caller node certificate"}],"message":"Invalid authentication credentials."}}`)
	w.expect(w.call("POST", path, newMachine(t, "x:1"), body("https://i.example", testJWK("a"))),
		401,
		"InvalidAuthenticationInfo")
	for what, answer := range map[string]struct {
		m    *machine
		body []byte
	}{
		"another node":   {other, body("https://i.example", testJWK("a"))},
		"no body":        {w.self, nil},
		"no JSON":        {w.self, []byte("{")},
		"no keys":        {w.self, []byte(`{"issuer":"https://i.example"}`)},
		"no issuer":      {w.self, []byte(`{"jwks":{}}`)},
		"wrong types":    {w.self, []byte(`{"issuer":5,"jwks":[]}`)},
		"unknown issuer": {w.self, body("https://nobody.example", testJWK("a"))},
		"manual":         {w.self, body("https://manual.example", testJWK("a"))},
		"empty":          {w.self, body("https://i.example")},
		"no good key":    {w.self, body("https://i.example", `{"kid":"b"}`)},
	} {
		was := w.ledger.store.Head()
		r := w.call("POST", path, answer.m, answer.body)
		if r.Status != 500 || !strings.Contains(string(r.Body), `"code":"InternalError"`) ||
			w.ledger.store.Head() != was {
			t.Errorf("%s: %d %s", what, r.Status, r.Body)
		}
	}
	r := w.call("POST", path, w.self, body("https://i.example", testJWK("a")))
	w.expect(r, 200, "true")
	was := w.ledger.store.Head()
	fixture.Equal(t, r.Get("x-ms-ccf-transaction-id"), was.String(), "the answer names")
	w.expect(w.call("POST", path, w.self, body("https://i.example", testJWK("a"))), 200, "true")
	if w.ledger.store.Head() != was {
		t.Error("the same keys were written again")
	}
	w.node.primary = ""
	w.expect(w.call("POST", path, w.self, body("https://i.example", testJWK("a"))),
		500, "InternalError")
	w.expectGet(path+"/metrics", 200,
		`{"attempts":0,"failures":0,"successes":0}`)
}
