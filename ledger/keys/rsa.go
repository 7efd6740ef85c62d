package keys

import (
	"crypto/hpke"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
)

// Sizes of RSA keys in bits. Recovery shares and ledger secrets are wrapped with OAEP, unless the
// key is hybrid. The wrapped texts stay on the ledger for ever, so new keys are larger than those
// of CCF's tools, which are still accepted.
const (
	EncryptionKeyBits = 3072
	minRSABits        = 2048
	maxRSABits        = 16384
)

var (
	// ErrRSA means that a key cannot wrap shares.
	ErrRSA = errors.New("unless it is hybrid, the encryption key must be an RSA key of 2048 to 16384 bits")
	// ErrDecrypt means that decryption failed. It gives no details on purpose.
	ErrDecrypt = errors.New("RSA-OAEP decryption failed")
)

// EncryptionKey is a private key that unwraps shares and ledger secrets. That of a member is RSA or
// hybrid, and that of a node is both. It never prints its secret.
type EncryptionKey struct {
	rsa    *rsa.PrivateKey
	hybrid hpke.PrivateKey
}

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

// ParseEncryptionKeyPEM reads a hybrid key in PKCS#8 form, or an RSA key in that or PKCS#1.
func ParseEncryptionKeyPEM(text []byte) (*EncryptionKey, error) {
	block, err := decodePEM(text, pemPrivateKey, "RSA PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	if NamesHybridKey(block.Bytes) {
		return parseHybridPrivate(block.Bytes)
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

// PEM returns the PKCS#8 text of a member's key. It is secret.
func (k *EncryptionKey) PEM() ([]byte, error) {
	var der []byte
	var err error
	if k.rsa != nil {
		der, err = x509.MarshalPKCS8PrivateKey(k.rsa)
	} else {
		der, err = marshalHybridPrivate(k.hybrid)
	}
	if err != nil {
		return nil, fmt.Errorf("encoding an encryption key: %w", err)
	}
	return encodePEM(pemPrivateKey, der), nil
}

// PublicPEM returns the text of the public key, as members and nodes register it. A node's RSA key
// comes first, since CCF and earlier releases read only the first block, and store the whole text.
func (k *EncryptionKey) PublicPEM() ([]byte, error) {
	var text []byte
	if k.rsa != nil {
		der, err := x509.MarshalPKIXPublicKey(&k.rsa.PublicKey)
		if err != nil {
			return nil, fmt.Errorf("encoding an encryption key: %w", err)
		}
		text = PublicPEM(der)
	}
	if k.hybrid != nil {
		text = append(text, PublicPEM(marshalHybridPublic(k.hybrid.PublicKey()))...)
	}
	return text, nil
}

func (k *EncryptionKey) openRSA(ciphertext []byte) ([]byte, error) {
	if k.rsa == nil {
		return nil, errors.New("it is damaged or sealed for an RSA key, and this is a hybrid key")
	}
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

// ParseEncryptionPublicPEM reads an RSA public key. ParseRecipientPEM reads both kinds.
func ParseEncryptionPublicPEM(text []byte) (*rsa.PublicKey, error) {
	block, err := decodePEM(text, pemPublicKey, pemRSAPublicKey)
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
