package keys

import (
	"crypto/elliptic"
	"io"
)

// MemberKeys has the keys of a new member: an identity for signatures, its self-signed certificate,
// and a key pair to receive recovery shares. All are PEM texts; the two private keys are secret.
type MemberKeys struct {
	Cert             []byte
	Key              []byte
	EncryptionKey    []byte
	EncryptionPublic []byte
}

// ID returns the member's id in the service.
func (m *MemberKeys) ID() (string, error) {
	cert, err := ParseCertPEM(m.Cert)
	if err != nil {
		return "", err
	}
	return CertID(cert.Raw), nil
}

// NewIdentity makes an identity for a member or user: a key and a self-signed certificate with the
// common name name.
func NewIdentity(random io.Reader, curve elliptic.Curve, name string, w Validity) (key *PrivateKey,
	cert []byte, err error) {
	key, err = Generate(curve, random)
	if err != nil {
		return nil, nil, err
	}
	cert, err = IdentityCert(random, key, name, w)
	return key, cert, err
}

// IdentityCert makes the certificate of NewIdentity for a key that exists.
func IdentityCert(random io.Reader, key *PrivateKey, name string, w Validity) ([]byte, error) {
	subject, err := ParseSubject("CN=" + name)
	if err != nil {
		return nil, err
	}
	return issueCertPEM(random, certTemplate{
		subject: subject, issuer: subject, key: key.Public(), signer: key, window: w,
	})
}

// NewMember makes a P-384 identity and an RSA encryption pair, for a member who takes part in
// recovery.
func NewMember(random io.Reader, name string, w Validity) (*MemberKeys, error) {
	return newMember(random, name, w,
		func() (*EncryptionKey, error) { return GenerateEncryptionKey(random) })
}

// NewHybridMember is NewMember with a hybrid pair.
func NewHybridMember(random io.Reader, name string, w Validity) (*MemberKeys, error) {
	return newMember(random, name, w, GenerateHybridKey)
}

func newMember(random io.Reader, name string, w Validity,
	generateEncryptionKey func() (*EncryptionKey, error)) (*MemberKeys, error) {
	key, cert, err := NewIdentity(random, elliptic.P384(), name, w)
	if err != nil {
		return nil, err
	}
	private, err := key.PEM()
	if err != nil {
		return nil, err
	}
	encryption, err := generateEncryptionKey()
	if err != nil {
		return nil, err
	}
	secret, err := encryption.PEM()
	if err != nil {
		return nil, err
	}
	public, err := encryption.PublicPEM()
	if err != nil {
		return nil, err
	}
	return &MemberKeys{Cert: cert, Key: private, EncryptionKey: secret, EncryptionPublic: public},
		nil
}
