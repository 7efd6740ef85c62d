package keys

import (
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
)

// Sizes of RSA keys in bits. Members' and nodes' encryption keys are RSA, since recovery shares and
// ledger secrets are wrapped with OAEP. The wrapped texts stay on the ledger for ever, so new keys
// are larger than those of CCF's tools, which are still accepted.
const (
	EncryptionKeyBits = 3072
	minRSABits        = 2048
	maxRSABits        = 16384
)

var (
	// ErrRSA means that a key cannot wrap shares.
	ErrRSA = errors.New("the encryption key must be an RSA key of 2048 to 16384 bits")
	// ErrDecrypt means that decryption failed. It gives no details on purpose.
	ErrDecrypt = errors.New("RSA-OAEP decryption failed")
)

// EncryptionKey is an RSA private key that unwraps shares and ledger secrets.
// It never prints its secret.
type EncryptionKey struct{ rsa *rsa.PrivateKey }

// generateRSA is a variable for tests/fixture/quickkeys, which no program links.
var generateRSA = rsa.GenerateKey

// GenerateEncryptionKey makes an RSA key, which takes at least a third of a second. Go does not
// read random for it.
func GenerateEncryptionKey(random io.Reader) (*EncryptionKey, error) {
	return GenerateEncryptionKeyWithSize(random, EncryptionKeyBits)
}

// GenerateEncryptionKeyWithSize makes one of a given size, as other tools may have made for a
// member.
func GenerateEncryptionKeyWithSize(random io.Reader, bits int) (*EncryptionKey, error) {
	key, err := generateRSA(random, bits)
	if err != nil {
		return nil, fmt.Errorf("generating an encryption key: %w", err)
	}
	return &EncryptionKey{rsa: key}, nil
}

// ParseEncryptionKeyPEM reads an RSA private key in PKCS#8 or PKCS#1 form.
func ParseEncryptionKeyPEM(text []byte) (*EncryptionKey, error) {
	block, err := decodePEM(text, pemPrivateKey, "RSA PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	var key any
	if block.Type == pemPrivateKey {
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	} else {
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	}
	private, ok := key.(*rsa.PrivateKey)
	if err != nil || !ok {
		return nil, ErrRSA
	}
	if err := checkRSASize(&private.PublicKey); err != nil {
		return nil, err
	}
	return &EncryptionKey{rsa: private}, nil
}

// PEM returns the PKCS#8 text of the key. It is secret.
func (k *EncryptionKey) PEM() ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(k.rsa)
	if err != nil {
		return nil, fmt.Errorf("encoding an encryption key: %w", err)
	}
	return encodePEM(pemPrivateKey, der), nil
}

// PublicPEM returns the text of the public key, as members and nodes register it.
func (k *EncryptionKey) PublicPEM() ([]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(&k.rsa.PublicKey)
	if err != nil {
		return nil, fmt.Errorf("encoding an encryption key: %w", err)
	}
	return encodePEM(pemPublicKey, der), nil
}

// Decrypt opens an RSA-OAEP ciphertext with SHA-256 for both the hash and the mask, and no label.
func (k *EncryptionKey) Decrypt(ciphertext []byte) ([]byte, error) {
	plain, err := rsa.DecryptOAEP(sha256.New(), nil, k.rsa, ciphertext, nil)
	if err != nil {
		return nil, ErrDecrypt
	}
	return plain, nil
}

// String hides the key.
func (k *EncryptionKey) String() string { return Redacted }

// Format hides the key from every verb.
func (k *EncryptionKey) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, Redacted) }

// MarshalJSON hides the key.
func (k *EncryptionKey) MarshalJSON() ([]byte, error) { return []byte(`"` + Redacted + `"`), nil }

// ParseEncryptionPublicPEM reads the RSA public key of a member or node.
func ParseEncryptionPublicPEM(text []byte) (*rsa.PublicKey, error) {
	block, err := decodePEM(text, pemPublicKey, "RSA PUBLIC KEY")
	if err != nil {
		return nil, err
	}
	var key any
	if block.Type == pemPublicKey {
		key, err = x509.ParsePKIXPublicKey(block.Bytes)
	} else {
		key, err = x509.ParsePKCS1PublicKey(block.Bytes)
	}
	public, ok := key.(*rsa.PublicKey)
	if err != nil || !ok {
		return nil, ErrRSA
	}
	if err := checkRSASize(public); err != nil {
		return nil, err
	}
	return public, nil
}

// EncryptTo wraps a short secret for the owner of an RSA key given as PEM.
func EncryptTo(random io.Reader, publicPEM, plaintext []byte) ([]byte, error) {
	public, err := ParseEncryptionPublicPEM(publicPEM)
	if err != nil {
		return nil, err
	}
	sealed, err := rsa.EncryptOAEP(sha256.New(), random, public, plaintext, nil)
	if err != nil {
		return nil, fmt.Errorf("wrapping a secret: %w", err)
	}
	return sealed, nil
}

// checkRSASize returns an error if a key has the wrong size.
func checkRSASize(key *rsa.PublicKey) error {
	if bits := key.N.BitLen(); bits < minRSABits || bits > maxRSABits {
		return fmt.Errorf("%w, and this one has %d", ErrRSA, bits)
	}
	return nil
}
