package client

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/tls"
	"encoding/asn1"
	"encoding/base64"
	"errors"
	"io"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// VaultIdentity returns a client certificate whose key is in a vault. Its issuers may follow it in
// cert. The signer is called once for each connection, until the context ends.
func VaultIdentity(ctx context.Context, cert []byte, by Signer) (*tls.Certificate, error) {
	certs, err := keys.ParseCertsPEM(cert)
	if err != nil {
		return nil, err
	}
	var chain [][]byte
	for _, c := range certs {
		chain = append(chain, c.Raw)
	}
	key, err := keys.CertKey(certs[0])
	if err != nil {
		return nil, err
	}
	scheme := map[int]tls.SignatureScheme{ // with the hash that a vault expects for the curve
		256: tls.ECDSAWithP256AndSHA256, 384: tls.ECDSAWithP384AndSHA384,
		521: tls.ECDSAWithP521AndSHA512,
	}[key.Params().BitSize]
	return &tls.Certificate{
		Certificate: chain, Leaf: certs[0], PrivateKey: vaultKey{ctx, key, by},
		SupportedSignatureAlgorithms: []tls.SignatureScheme{scheme},
	}, nil
}

// vaultKey is a crypto.Signer, whose methods take no context.
type vaultKey struct {
	ctx    context.Context
	public *ecdsa.PublicKey
	sign   Signer
}

// Public implements crypto.Signer.
func (k vaultKey) Public() crypto.PublicKey { return k.public }

// Sign implements crypto.Signer.
func (k vaultKey) Sign(_ io.Reader, digest []byte, _ crypto.SignerOpts) ([]byte, error) {
	answer, err := k.sign(k.ctx,
		&ToSign{cose.Algorithm(k.public.Curve), base64.StdEncoding.EncodeToString(digest)})
	if err != nil {
		return nil, err
	}
	list, err := parseSignerResponse(answer, scalarSize(k.public))
	if err != nil {
		return nil, err
	}
	for _, s := range list {
		if ecdsa.Verify(k.public, digest, s.R, s.S) {
			return asn1.Marshal(s)
		}
	}
	return nil, errors.New("the signer's key is not that of the certificate")
}

// Identity returns the member's client certificate. ctx is as in VaultIdentity.
func (m *Member) Identity(ctx context.Context) (*tls.Certificate, error) {
	switch {
	case !m.Signs():
		return nil, errors.New("the member has neither a key nor a signer")
	case m.key == nil:
		return VaultIdentity(ctx, m.Cert, m.signer)
	}
	key, err := m.key.PEM()
	if err != nil {
		return nil, err
	}
	return Identity(m.Cert, key)
}
