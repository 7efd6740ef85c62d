// hybrid.go has the encryption keys that outlast RSA and elliptic curves: X-Wing, which is
// ML-KEM-768 with X25519, under HPKE (RFC 9180). docs/spec/post-quantum.md has the formats.

package keys

import (
	"bytes"
	"crypto/hpke"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// The DER of X-Wing keys has no variable part but the key, which follows these prefixes.
const (
	hybridAlgorithm     = "\x30\x0d\x06\x0b\x2b\x06\x01\x04\x01\x83\xe6\x2d\x81\xc8\x7a"
	hybridPublicPrefix  = "\x30\x82\x04\xd4" + hybridAlgorithm + "\x03\x82\x04\xc1\x00"
	hybridPrivatePrefix = "\x30\x34\x02\x01\x00" + hybridAlgorithm + "\x04\x20"
)

const (
	// hybridMark begins each ciphertext. The purpose and a line feed follow it.
	hybridMark   = "concordat-hpke/1 "
	sharePurpose = "recovery-share "
)

var (
	// ErrHybridKey means that a key names the algorithm of hybrid keys, and is none.
	ErrHybridKey = errors.New("the hybrid key is damaged or truncated")
	// ErrNotHybrid means that a text has no hybrid key.
	ErrNotHybrid = errors.New("it is not a hybrid key")
)

// Purpose says what a ciphertext has, and for whom. A hybrid one opens for no other purpose.
type Purpose string

// ShareFor is the purpose of the recovery share, or the full key, that a member is dealt.
func ShareFor(memberID string) Purpose { return Purpose(sharePurpose + memberID) }

// SecretFor is the purpose of a ledger secret that a node is given.
func SecretFor(nodeID string) Purpose { return Purpose("ledger-secret " + nodeID) }

// SubmissionFor is the purpose of a share on its way from a member to a node.
func SubmissionFor(memberID, nodeID string) Purpose {
	return Purpose("submitted-share " + memberID + " " + nodeID)
}

// header is the first line of a ciphertext, and the info of HPKE.
func (p Purpose) header() []byte { return []byte(hybridMark + string(p) + "\n") }

// IsHybridCiphertext reports whether a ciphertext is for a hybrid key.
func IsHybridCiphertext(ciphertext []byte) bool {
	return bytes.HasPrefix(ciphertext, []byte(hybridMark))
}

// statedPurpose returns the purpose that a hybrid ciphertext claims.
func statedPurpose(ciphertext []byte) (p Purpose, ok bool) {
	line, _, ok := bytes.Cut(bytes.TrimPrefix(ciphertext, []byte(hybridMark)), []byte("\n"))
	return Purpose(line), ok
}

// GenerateHybridKey makes the hybrid key of a member.
func GenerateHybridKey() (*EncryptionKey, error) {
	key, err := hpke.MLKEM768X25519().GenerateKey()
	if err != nil {
		return nil, fmt.Errorf("generating a hybrid key: %w", err)
	}
	return &EncryptionKey{hybrid: key}, nil
}

// GenerateNodeKey makes a key of both kinds. So a node works under a primary that knows only RSA,
// and needs no restart when members vote for hybrid keys.
func GenerateNodeKey(random io.Reader) (*EncryptionKey, error) {
	key, err := GenerateEncryptionKey(random)
	if err != nil {
		return nil, err
	}
	second, err := GenerateHybridKey()
	if err != nil {
		return nil, err
	}
	key.hybrid = second.hybrid
	return key, nil
}

// NamesHybridKey reports whether the DER of a public or private key has the algorithm of hybrid
// keys. The key may be damaged.
func NamesHybridKey(der []byte) bool {
	return bytes.Contains(der[:min(len(der), len(hybridPublicPrefix))], []byte(hybridAlgorithm))
}

func parseHybridPrivate(der []byte) (*EncryptionKey, error) {
	seed, ok := bytes.CutPrefix(der, []byte(hybridPrivatePrefix))
	key, err := hpke.MLKEM768X25519().NewPrivateKey(seed)
	if !ok || err != nil {
		return nil, ErrHybridKey
	}
	return &EncryptionKey{hybrid: key}, nil
}

func marshalHybridPrivate(key hpke.PrivateKey) ([]byte, error) {
	seed, err := key.Bytes()
	return append([]byte(hybridPrivatePrefix), seed...), err
}

func marshalHybridPublic(key hpke.PublicKey) []byte {
	return append([]byte(hybridPublicPrefix), key.Bytes()...)
}

// parseHybridPublic also encapsulates once, since only that refuses a point of low order. With such
// a key on the ledger every later rekey would fail.
func parseHybridPublic(der []byte) (*Recipient, error) {
	raw, ok := bytes.CutPrefix(der, []byte(hybridPublicPrefix))
	key, err := hpke.MLKEM768X25519().NewPublicKey(raw)
	if err == nil {
		_, _, err = hpke.NewSender(key, hpke.HKDFSHA256(), hpke.AES256GCM(), nil)
	}
	if !ok || err != nil {
		return nil, ErrHybridKey
	}
	return &Recipient{hybrid: key, spki: der}, nil
}

// ParseHybridRecipientPEM reads the first hybrid key among the public keys of a text. A node
// publishes it after its RSA key.
func ParseHybridRecipientPEM(text []byte) (*Recipient, error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == pemPublicKey && NamesHybridKey(block.Bytes) {
			return parseHybridPublic(block.Bytes)
		}
	}
	return nil, ErrNotHybrid
}

func sealHybrid(key hpke.PublicKey, p Purpose, plaintext []byte) ([]byte, error) {
	sealed, err := hpke.Seal(key, hpke.HKDFSHA256(), hpke.AES256GCM(), p.header(), plaintext)
	if err != nil {
		return nil, fmt.Errorf("wrapping a secret: %w", err)
	}
	return slices.Concat(p.header(), sealed), nil
}

// openHybrid names the cause of a failure as far as the public header shows it.
func (k *EncryptionKey) openHybrid(p Purpose, ciphertext []byte) ([]byte, error) {
	if k.hybrid == nil {
		return nil, errors.New("it is sealed for a hybrid key, and this is an RSA key")
	}
	stated, ok := statedPurpose(ciphertext)
	if !ok {
		return nil, errors.New("it is truncated")
	}
	if stated != p {
		return nil, fmt.Errorf("it is sealed for another holder or purpose, as %.160q", stated)
	}
	plain, err := hpke.Open(k.hybrid, hpke.HKDFSHA256(), hpke.AES256GCM(), p.header(),
		ciphertext[len(p.header()):])
	if err != nil {
		return nil, errors.New("it is damaged, truncated, or sealed for another key")
	}
	return plain, nil
}

// Open opens what Recipient.Seal made for a purpose. An RSA ciphertext has no purpose.
func (k *EncryptionKey) Open(p Purpose, ciphertext []byte) ([]byte, error) {
	if IsHybridCiphertext(ciphertext) {
		return k.openHybrid(p, ciphertext)
	}
	return k.openRSA(ciphertext)
}

// Decrypt opens the recovery share of whichever member has this key. An RSA key opens any
// RSA-OAEP ciphertext with SHA-256 for both the hash and the mask, and no label.
func (k *EncryptionKey) Decrypt(ciphertext []byte) ([]byte, error) {
	stated, _ := statedPurpose(ciphertext)
	return k.Open(ShareFor(strings.TrimPrefix(string(stated), sharePurpose)), ciphertext)
}
