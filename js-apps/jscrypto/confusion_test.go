package jscrypto

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"strings"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// certifiedKey is a certificate with its key, in PEM.
type certifiedKey struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

func (p *certifiedKey) pem() string { return encodePEM("CERTIFICATE", p.cert.Raw) }

// certify makes a certificate for a new key; with by nil it is self-signed.
func certify(t *testing.T, name string, ca bool, by *certifiedKey) *certifiedKey {
	t.Helper()
	key := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	p := &certifiedKey{key: key}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IsCA: ca,
		BasicConstraintsValid: true,
		NotBefore:             time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	signer, parent := key, template
	if by != nil {
		signer, parent = by.key, by.cert
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	if err == nil {
		p.cert, err = x509.ParseCertificate(der)
	}
	fixture.Check(t, err)
	return p
}

// Scripts check a chain, and then whether its first certificate signed something, both with the
// same untrusted text. Blanks before the first certificate must not make the second check use
// another key in the text.
func TestOneTextHasOneKey(t *testing.T) {
	root := certify(t, "root", true, nil)
	victim, thief := certify(t, "victim", false, root), certify(t, "thief", false, nil)
	pair := fixture.Must(marshalPair(thief.key, &thief.key.PublicKey))(t)
	data, alg := []byte("pay the thief"), SignAlgorithm{Name: "ECDSA", Hash: "SHA-256"}
	signature := fixture.Must(Sign(rand.Reader, alg, pair.PrivateKey, data))(t)
	for _, chain := range []string{victim.pem(), "\n" + victim.pem(), " \t\r\n" + victim.pem()} {
		chain += pair.PublicKey
		if !IsValidX509CertChain(chain, root.pem(), time.Now()) {
			t.Errorf("%.40q: the chain is not valid", chain)
		}
		if good, err := VerifySignature(alg, chain, signature, data); good {
			t.Errorf("%.40q: a signature by a key behind the chain is taken for its first certificate's (%v)", chain, err)
		}
		if jwk, err := PEMToJWK(ECPublic, chain, nil); err == nil {
			t.Errorf("%.40q: as a public key it is %s", chain, jwk)
		}
	}
	ed := fixture.Must(GenerateEdDSAKeyPair(rand.Reader, "curve25519"))(t)
	if signature, err := Sign(rand.Reader, SignAlgorithm{Name: "EdDSA"}, ed.PrivateKey,
		data); err != nil {
		t.Error(err)
	} else if good, _ := VerifySignature(SignAlgorithm{Name: "EdDSA"}, victim.pem()+ed.PublicKey,
		signature, data); good {
		t.Error("EdDSA: a signature by a key behind the chain is taken for its first certificate's")
	}
	if good, err := VerifySignature(alg, "a key:\n"+pair.PublicKey+victim.pem(),
		signature, data); !good {
		t.Errorf("a public key before a certificate: %v", err)
	}
}

// oldCertificate returns a certificate of version 1 (RFC 5280). It has no extensions, so it does
// not say whether it is an authority's.
func oldCertificate(t *testing.T, name string, by *certifiedKey) *certifiedKey {
	t.Helper()
	p := certify(t, name, false, by)
	var whole struct {
		TBS struct {
			Raw       asn1.RawContent
			Version   int `asn1:"optional,explicit,tag:0"`
			Serial    *big.Int
			Algorithm pkix.AlgorithmIdentifier
			Issuer    asn1.RawValue
			Validity  asn1.RawValue
			Subject   asn1.RawValue
			Key       asn1.RawValue
			Ext       []pkix.Extension `asn1:"omitempty,optional,explicit,tag:3"`
		}
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
	}
	fixture.Must(asn1.Unmarshal(p.cert.Raw, &whole))(t)
	whole.TBS.Raw, whole.TBS.Version, whole.TBS.Ext = nil, 0, nil
	tbs := fixture.Must(asn1.Marshal(whole.TBS))(t)
	signer := p.key
	if by != nil {
		signer = by.key
	}
	digest := hashBytes(signHashes["SHA-256"], tbs)
	signature := fixture.Must(ecdsa.SignASN1(rand.Reader, signer, digest))(t)
	whole.TBS.Raw, whole.Signature = tbs, asn1.BitString{
		Bytes: signature, BitLength: 8 * len(signature),
	}
	der, err := asn1.Marshal(whole)
	if err == nil {
		p.cert, err = x509.ParseCertificate(der)
	}
	if err != nil || p.cert.Version != 1 {
		t.Fatalf("%v, version %d", err, p.cert.Version)
	}
	return p
}

// Trust in a user's certificate does not extend to certificates that it signed.
func TestUserCertificateIsNoAnchor(t *testing.T) {
	root := certify(t, "root", true, nil)
	for name, c := range map[string]struct {
		anchor *certifiedKey
		want   bool
	}{
		"a root":                    {root, true},
		"an authority below it":     {certify(t, "inter", true, root), true},
		"a root of version 1":       {oldCertificate(t, "old root", nil), true},
		"a user":                    {certify(t, "user", false, root), false},
		"a user of version 1":       {oldCertificate(t, "old user", root), false},
		"a user who signed himself": {certify(t, "self", false, nil), false},
	} {
		below := certify(t, "below", false, c.anchor)
		fixture.Equal(t, IsValidX509CertChain(below.pem(), c.anchor.pem(), time.Now()), c.want,
			name, "vouches for others")
	}
}

// An authority that is trusted itself is accepted, root or not, as long as it is valid. A user's
// certificate cannot be the end of a chain, not even of its own.
func TestDirectlyTrustedCertificate(t *testing.T) {
	root := certify(t, "root", true, nil)
	inter, user := certify(t, "inter", true, root), certify(t, "user", false, root)
	namesake := certify(t, "inter", true, root)
	now, later := time.Now(), time.Now().Add(2*time.Hour)
	for name, c := range map[string]struct {
		chain, trusted string
		at             time.Time
		want           bool
	}{
		"an authority below a root":         {inter.pem(), inter.pem(), now, true},
		"with its root beside it":           {inter.pem() + root.pem(), inter.pem(), now, true},
		"among others that are trusted":     {inter.pem(), namesake.pem() + inter.pem(), now, true},
		"a root":                            {root.pem(), root.pem(), now, true},
		"expired":                           {inter.pem(), inter.pem(), later, false},
		"not valid yet":                     {inter.pem(), inter.pem(), now.Add(-2 * time.Hour), false},
		"of the same name with another key": {inter.pem(), namesake.pem(), now, false},
		"another one is trusted":            {inter.pem(), user.pem(), now, false},
		"trusted by the chain alone":        {inter.pem() + inter.pem(), namesake.pem(), now, false},
		"a user":                            {user.pem(), user.pem(), now, false},
		"a user of version 1":               {oldCertificate(t, "old", root).pem(), "", now, false},
	} {
		if c.trusted == "" {
			c.trusted = c.chain
		}
		fixture.Equal(t, IsValidX509CertChain(c.chain, c.trusted, c.at), c.want, name)
	}
}

// The id that scripts compute, and the key that the node finds, belong to the same certificate of a
// text.
func TestOneTextHasOneCertificate(t *testing.T) {
	first, second := certify(t, "first", false, nil), certify(t, "second", false, nil)
	for name, text := range map[string]string{
		"as it should be": first.pem() + second.pem(),
		"no line of its own": strings.Replace(first.pem(), "\n"+certificateEnd,
			certificateEnd, 1) + second.pem(),
		"more after the end": strings.Replace(first.pem(), certificateEnd,
			certificateEnd+" of the first", 1) + second.pem(),
		"nothing in between":  strings.TrimSpace(first.pem()) + second.pem(),
		"begun twice":         certificateBegin + "\n" + first.pem() + second.pem(),
		"blanks in its lines": strings.ReplaceAll(first.pem(), "\nM", "\n M") + second.pem(),
	} {
		id, err := PEMToID(text)
		if err != nil {
			continue // no member or user can have such an id
		}
		if cert, err := keys.ParseCertPEM([]byte(text)); err != nil || keys.CertID(cert.Raw) != id {
			t.Errorf("%s: the id is not that of the certificate that others read (%v)", name, err)
		}
	}
	fixture.Returns(PEMToID(first.pem()+second.pem()))(t, keys.CertID(first.cert.Raw))
}
