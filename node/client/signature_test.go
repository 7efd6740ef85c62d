package client_test

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/asn1"
	"encoding/base64"
	"encoding/hex"
	"math/big"
	"net/http"
	"net/http/httptest"
	"testing"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/fixture"
)

func asDER(t testing.TB, raw []byte) []byte {
	r, s := new(big.Int).SetBytes(raw[:len(raw)/2]), new(big.Int).SetBytes(raw[len(raw)/2:])
	return fixture.Must(asn1.Marshal([]*big.Int{r, s}))(t)
}

func TestVaultSignatureFormats(t *testing.T) {
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		key, cert, err := keys.NewIdentity(rand.Reader, curve, "vaulted", year)
		fixture.Check(t, err)
		p, sign, err := client.Prepare(cert, client.WithdrawSigning("p1"), signedAt)
		fixture.Check(t, err)
		digest := fixture.Must(base64.StdEncoding.DecodeString(sign.Value))(t)
		raw := fixture.Must(key.SignRaw(rand.Reader, digest))(t)
		want := fixture.Must(p.Sign(respond(base64.RawURLEncoding.EncodeToString(raw))))(t)
		for _, b := range [][]byte{raw, asDER(t, raw)} {
			text := base64.StdEncoding.EncodeToString(b)
			for _, form := range []string{
				string(b), hex.EncodeToString(b), text[:64] + "\n" + text[64:] + "\n",
				`"` + text + `"`, "vault:v1:" + text, `{"kid":"k","value":"` + text + `"}`,
				`{"KeyId":"k","Signature":"` + text + `"}`, `{"signature":"` + text + `"}`,
				`{"data":{"key_version":12,"signature":"vault:v12:` + text + `"}}`,
			} {
				fixture.DeepEqual(t, fixture.Must(p.Sign([]byte(form)))(t, form), want)
			}
		}
	}
}

func FuzzVaultSignature(f *testing.F) {
	p, _, err := client.Prepare([]byte(vectorCert), client.WithdrawSigning("p1"), signedAt)
	fixture.Check(f, err)
	f.Add([]byte("0\x06\x02\x01\xff\x02\x01\x01"))
	f.Add(asDER(f, []byte(vectorCert[:80])))
	f.Add([]byte(`{"data":{"signature":"vault:v1:MAYCAQECAQE="}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := p.Sign(b); err == nil {
			t.Error("it was taken for a signature")
		}
	})
}

func TestAVaultSignsAHandshake(t *testing.T) {
	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), "vaulted", year)
	fixture.Check(t, err)
	_, issuer, err := keys.NewIdentity(rand.Reader, elliptic.P256(), "issuer", year)
	fixture.Check(t, err)
	identity := fixture.Must(client.VaultIdentity(t.Context(), append(cert, issuer...),
		func(_ context.Context, s *client.ToSign) ([]byte, error) {
			digest := fixture.Must(base64.StdEncoding.DecodeString(s.Value))(t)
			fixture.Equal(t, [2]int{int(s.Alg), len(digest)}, [2]int{-35, 48})
			return key.SignRaw(rand.Reader, digest)
		}))(t)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		serve := func(_ http.ResponseWriter, r *http.Request) {
			fixture.Equal(t, len(r.TLS.PeerCertificates), 2, "the issuer is sent too")
		}
		s := httptest.NewUnstartedServer(http.HandlerFunc(serve))
		s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: version}
		s.StartTLS()
		defer s.Close()
		c := s.Client()
		c.Transport.(*http.Transport).TLSClientConfig.Certificates = []tls.Certificate{*identity}
		fixture.Check(t, fixture.Must(c.Get(s.URL))(t).Body.Close())
	}
}
