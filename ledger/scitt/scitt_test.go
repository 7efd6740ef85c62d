package scitt_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"strings"
	"testing"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/scitt"
	"concordat/node/tools/audit/issuer"
	"concordat/tests/fixture"
)

var now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func TestStatementsOfRealSigners(t *testing.T) {
	for name, algorithm := range map[string]string{
		"cosesign1tool-scitt-a3be7e5.cose": "ES256", "cts-hashv-cwtclaims-b64url.cose": "PS256",
		"mst-uvm.transparent.cose": "PS384",
	} {
		s := fixture.Must(scitt.Parse(fixture.Read(t, "statements", name)))(t, name)
		fixture.Check(t, new(scitt.Verifier).Verify(s), name)
		fixture.Equal(t, s.Algorithm, algorithm, name)
		claims := s.Header()["cwt"].(map[string]any)
		fixture.Equal(t, claims["iss"], any(s.Issuer), name)
		if iat, _ := claims["iat"].(int64); algorithm == "PS256" && iat < 1.6e9 {
			t.Errorf("%s: its tagged date reads as %v", name, claims["iat"])
		}
	}
	transparent := fixture.Read(t, "statements", "mst-uvm.transparent.cose")
	s := fixture.Must(scitt.Parse(transparent))(t)
	fixture.SlicesEqual(t, s.Registered, fixture.Read(t, "statements", "mst-uvm.statement.cose"))
	fixture.Returns(s.IsAbout(strings.NewReader("another file")))(t, false)
	joined := fixture.Must(scitt.WithReceipt(s.Registered,
		fixture.Read(t, "statements", "mst-uvm.receipt.cose")))(t)
	fixture.SlicesEqual(t, joined, transparent)
}

// certified returns the issuer of a key, below an authority of its own.
func certified(t *testing.T, key crypto.Signer, usage x509.KeyUsage) *issuer.Issuer {
	t.Helper()
	caKey := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	ca := &x509.Certificate{
		Subject: pkix.Name{CommonName: "ca"}, NotBefore: now, NotAfter: now.Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true,
	}
	leaf := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "R&D: a+b ü"},
		NotBefore: now, NotAfter: now.Add(time.Hour), KeyUsage: usage,
	}
	return fixture.Must(issuer.New("", key, [][]byte{
		fixture.Must(x509.CreateCertificate(rand.Reader, leaf, ca, key.Public(), caKey))(t),
		fixture.Must(x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey))(t),
	}))(t)
}

func sign(t *testing.T, by *issuer.Issuer) *scitt.Statement {
	t.Helper()
	b := fixture.Must(by.SignDigest("tool", "text/plain", sha256.Sum256([]byte("file")), now))(t)
	return fixture.Must(scitt.Parse(b))(t)
}

func TestEachKindOfKeySigns(t *testing.T) {
	for algorithm, key := range map[string]crypto.Signer{
		"ES384": fixture.Must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader))(t),
		"ES512": fixture.Must(ecdsa.GenerateKey(elliptic.P521(), rand.Reader))(t),
		"PS256": fixture.Must(rsa.GenerateKey(rand.Reader, 2048))(t),
		"EdDSA": ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)),
	} {
		var v scitt.Verifier
		s := sign(t, certified(t, key, 0))
		fixture.Check(t, v.Verify(s), algorithm)
		fixture.Equal(t, s.Algorithm+" "+s.Subject, algorithm+" tool")
		fixture.Returns(s.IsAbout(strings.NewReader("file")))(t, true)
		fixture.Returns(s.IsAbout(strings.NewReader("file\n")))(t, false)
		s.Payload[0] ^= 1
		fixture.Fails(t, v.Verify(s), cose.ErrSignature, algorithm)
	}
}

func TestAKnownIssuerVouchesForNoOther(t *testing.T) {
	alice := fixture.Must(issuer.Generate("alice", now))(t)
	other := fixture.Must(issuer.Generate("alice", now))(t)
	var v scitt.Verifier
	fixture.Check(t, v.Verify(sign(t, alice)))
	fixture.Check(t, v.Verify(sign(t, other)))
	for want, by := range map[string]*issuer.Issuer{
		"signature does not verify": {DID: alice.DID, Key: other.Key, Chain: alice.Chain},
		"not above the signer":      {DID: alice.DID, Key: other.Key, Chain: other.Chain},
		"x5chain does not verify":   {DID: alice.DID, Key: other.Key, Chain: [][]byte{other.Chain[0], alice.Chain[1]}},
		"demands (subject)":         {DID: alice.DID + "x", Key: alice.Key, Chain: alice.Chain},
		"allows no signatures":      certified(t, alice.Key, x509.KeyUsageKeyAgreement),
	} {
		err := v.Verify(sign(t, by))
		fixture.Fails(t, err, want)
		fixture.Equal(t, errors.Is(err, scitt.ErrUnsupported), false, want)
	}
	for _, did := range []string{"did:web:example.com", alice.DID + "::fulcio-issuer:x"} {
		by := &issuer.Issuer{DID: did, Key: alice.Key, Chain: alice.Chain}
		fixture.Fails(t, v.Verify(sign(t, by)), scitt.ErrUnsupported, did)
	}
}

func TestDocumentsOfTheAPI(t *testing.T) {
	b := scitt.Problem{Title: "A", Detail: "b\xff"}.Encode()
	fixture.Equal(t, hex.EncodeToString(b), "a2206141216462efbfbd")
	p, ok := scitt.ParseProblem(b)
	fixture.Equal(t, ok && p == scitt.Problem{Title: "A", Detail: "b\uFFFD"}, true, p)
	_, ok = scitt.ParseProblem([]byte(`{"error":{}}`))
	fixture.Equal(t, ok, false)
	fixture.Equal(t, hex.EncodeToString(scitt.EncodeTexts(map[string]string{"b": "", "a": "x"})),
		"a261616178616260")

	key := fixture.Must(keys.Generate(elliptic.P521(), rand.Reader))(t)
	set := fixture.Must(scitt.EncodeKeySet([]*ecdsa.PublicKey{key.Public()}))(t)
	list := fixture.Must(cose.ParseKeySet(set))(t)
	fixture.Equal(t, len(list) == 1 && list[0].Equal(key.Public()), true)
	fixture.Equal(t, bytes.Contains(set, []byte(key.ID())), true)
}
