// Package issuer signs statements about files (SCITT), as an issuer that a did:x509 names.
package issuer

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// Issuer is a key with its certificates.
type Issuer struct {
	DID   string
	Key   crypto.Signer
	Chain [][]byte // DER, the key's certificate first
}

// validYears is how long the certificates of Generate are valid.
const validYears = 10

// Generate makes an issuer with an authority of its own. The authority's key is dropped, so the
// issuer's DID never names another key.
func Generate(name string, now time.Time) (*Issuer, error) {
	authorityKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	authority := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "authority of " + name},
		NotBefore: now, NotAfter: now.AddDate(validYears, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	root, err := x509.CreateCertificate(rand.Reader, authority, authority, authorityKey.Public(),
		authorityKey)
	if err != nil {
		return nil, err
	}
	if authority, err = x509.ParseCertificate(root); err != nil { // with the id of its key
		return nil, err
	}
	leaf, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now, NotAfter: authority.NotAfter,
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
	}, authority, key.Public(), authorityKey)
	if err != nil {
		return nil, err
	}
	return New("", key, [][]byte{leaf, root})
}

// New returns the issuer of a key. If did is "", it pins the last certificate of the chain and the
// common name of the first.
func New(did string, key crypto.Signer, chain [][]byte) (*Issuer, error) {
	if len(chain) < 2 {
		return nil, errors.New("a did:x509 needs an authority: put its certificate after the signer's")
	}
	if did != "" {
		return &Issuer{did, key, chain}, nil
	}
	leaf, err := keys.ParseUntrustedCert(chain[0])
	if err != nil {
		return nil, err
	}
	if leaf.Subject.CommonName == "" {
		return nil, errors.New("the signer's certificate has no common name: give the issuer's DID")
	}
	fingerprint := sha256.Sum256(chain[len(chain)-1])
	name := strings.NewReplacer("+", "%20", "~", "%7E").Replace(
		url.QueryEscape(leaf.Subject.CommonName))
	return &Issuer{
		"did:x509:0:sha256:" + base64.RawURLEncoding.EncodeToString(fingerprint[:]) +
			"::subject:CN:" + name, key, chain,
	}, nil
}

// Labels and values of the protected header: RFC 9052, 9360, 9597 and 9995.
const (
	labelAlg, labelClaims, labelChain          = 1, 15, 33
	labelPayloadHash, labelPreimageContentType = 258, 259
	claimIssuer, claimSubject, claimIssuedAt   = 1, 2, 6
	hashSHA256                                 = -16
)

// SignDigest returns a statement about the file with this SHA-256, as an envelope of the digest.
func (i *Issuer) SignDigest(subject, contentType string, digest [sha256.Size]byte,
	now time.Time) ([]byte, error) {
	alg, options, err := algorithmOf(i.Key.Public())
	if err != nil {
		return nil, err
	}
	h := cose.AppendHead(nil, cose.MajorMap, 5)
	h = cose.AppendInt(cose.AppendInt(h, labelAlg), alg)
	h = cose.AppendHead(cose.AppendInt(h, labelClaims), cose.MajorMap, 3)
	h = cose.AppendText(cose.AppendInt(h, claimIssuer), i.DID)
	h = cose.AppendText(cose.AppendInt(h, claimSubject), subject)
	h = cose.AppendInt(cose.AppendInt(h, claimIssuedAt), now.Unix())
	h = cose.AppendHead(cose.AppendInt(h, labelChain), cose.MajorArray, uint64(len(i.Chain)))
	for _, der := range i.Chain {
		h = cose.AppendBytes(h, der)
	}
	h = cose.AppendInt(cose.AppendInt(h, labelPayloadHash), hashSHA256)
	h = cose.AppendText(cose.AppendInt(h, labelPreimageContentType), contentType)
	m := cose.Sign1{
		Protected: h, Unprotected: cose.AppendHead(nil, cose.MajorMap, 0), Payload: digest[:],
	}
	m.Signature, err = crypto.SignMessage(i.Key, rand.Reader, m.SignedBytes(), options)
	if key, ok := i.Key.Public().(*ecdsa.PublicKey); ok && err == nil {
		m.Signature, err = keys.RawFromDER(key.Curve, m.Signature)
	}
	if err != nil {
		return nil, fmt.Errorf("signing the statement: %w", err)
	}
	return m.Marshal(), nil
}

func algorithmOf(public crypto.PublicKey) (int64, crypto.SignerOpts, error) {
	switch key := public.(type) {
	case *ecdsa.PublicKey:
		if alg := cose.Algorithm(key.Curve); alg != 0 {
			return alg, keys.Hash(key.Curve), nil
		}
	case *rsa.PublicKey:
		return cose.PS256,
			&rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: crypto.SHA256}, nil
	case ed25519.PublicKey:
		return cose.EdDSA, crypto.Hash(0), nil
	}
	return 0, nil, errors.New("the issuer's key is not P-256, P-384, P-521, RSA or Ed25519")
}
