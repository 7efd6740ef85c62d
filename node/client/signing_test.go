package client_test

import (
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"testing"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/fixture"
)

var (
	signedAt = time.Date(2026, 11, 24, 1, 2, 3, 0, time.UTC)
	year     = keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365)
)

// With the signature of a vault the request is the same as with a key at hand. Without a right
// signature it is not sent.
func TestPreparedRequest(t *testing.T) {
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		key, cert, err := keys.NewIdentity(rand.Reader, curve, "vaulted", year)
		fixture.Check(t, err)
		id := fixture.Must(client.MemberIDOf(cert))(t)
		s := fixture.Must(client.VoteSigning(id, "p1", "export function vote() {}"))(t)
		p, sign, err := client.Prepare(cert, s, signedAt)
		if err != nil || sign.Alg != cose.Algorithm(curve) {
			t.Fatalf("%+v %v", sign, err)
		}
		digest := fixture.Must(base64.StdEncoding.DecodeString(sign.Value))(t)
		raw := fixture.Must(key.SignRaw(rand.Reader, digest))(t)
		for _, form := range []*base64.Encoding{
			base64.RawURLEncoding, base64.URLEncoding, base64.StdEncoding,
		} {
			envelope := fixture.Must(p.Sign(respond(form.EncodeToString(raw))))(t)
			m, err := cose.ParseGov(envelope)
			if err != nil || m.Verify(key.Public()) != nil || m.Kid != id ||
				m.Type != cose.TypeBallot || m.ProposalID != "p1" ||
				m.CreatedAt != uint64(signedAt.Unix()) {
				t.Errorf("%+v %v", m, err)
			}
		}
		raw[3] ^= 1
		fixture.Fails(t, fixture.Err(p.Sign(respond(base64.RawURLEncoding.EncodeToString(raw)))),
			client.ErrSignature, "another signature")
		for _, bad := range []string{"", "{}", `{"value":1}`, `{"value":"*"}`, `{"value":"AAAA"}`} {
			if _, err := p.Sign([]byte(bad)); err == nil {
				t.Errorf("%q was taken for a signature", bad)
			}
		}
	}
}

func respond(value string) []byte {
	b, _ := json.Marshal(map[string]string{"value": value})
	return b
}

// vectorCert is a P-256 identity. The digests are those that ccf_cose_sign1_prepare of the Python
// package ccf 7.0.22 prints for it.
const vectorCert = `-----BEGIN CERTIFICATE-----
MIIBbTCCAROgAwIBAgIUYGe8p8rpoBz6LkKcbesoLl+jMLAwCgYIKoZIzj0EAwIw
DDEKMAgGA1UEAwwBazAeFw0yNjExMjQwMjIxMTlaFw0yNzExMjQwMjIxMTlaMAwx
CjAIBgNVBAMMAWswWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAR0mqs5mhyoiqLW
A3+bWcnFgfDEkj0DTNeuvEzm0EWFAskZ5ZvF+lSKTM4f7uH/b/QS4ioOpkw7/VdM
94PgGT0oo1MwUTAdBgNVHQ4EFgQUUh3QXlgeGH3A3zPVUuLdqU0TcxcwHwYDVR0j
BBgwFoAUUh3QXlgeGH3A3zPVUuLdqU0TcxcwDwYDVR0TAQH/BAUwAwEB/zAKBggq
hkjOPQQDAgNIADBFAiBz6uzC/Q50tdU4ngpvce5mfvgXbgGSHQikozDjbTO3twIh
ALNpd61UYGsEqu8wj2W/mM4iiZJfijSrbmd1qsu3B/sW
-----END CERTIFICATE-----
`

func TestDigestsAreThoseOfCCFsTools(t *testing.T) {
	proposalID := "abababababababababababababababababababababababababababababababab"
	for want, s := range map[string]client.Signing{
		"uNjzM0olMbpLI8G/2tw04MtjkkTteo/Ff7nZhYhESVw=": client.ProposeSigning([]byte(`{"actions":[]}`)),
		"+CQC4xiFhPM+sra6A9IDcZUzUyVzVyf0U3INa/groSQ=": client.WithdrawSigning(proposalID),
	} {
		_, sign, err := client.Prepare([]byte(vectorCert), s, signedAt)
		if err != nil || sign.Alg != -7 || sign.Value != want {
			t.Errorf("%s: %+v, want %s, %v", s.Type, sign, want, err)
		}
	}
}
