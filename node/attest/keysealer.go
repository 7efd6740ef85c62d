// keysealer.go makes an attest.Sealer out of the keys that a platform derives for the code that
// runs on it. All platforms share the format:
//
//	1 | u16 length of info | info | salt (32) | AES-256-GCM(data)        big endian
//
// The platform chooses info, and finds the key again with it. Each box has a key of its own,
// HKDF-SHA-256 of the platform's key and the salt, so the nonce is zero. All bytes before the
// ciphertext are authenticated, followed by the label.

package attest

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// SealingKeys derives keys that depend on the code and the machine.
type SealingKeys interface {
	// NewestKey returns the key of the current firmware, and the info with which RederiveKey finds
	// it after an update.
	NewestKey() (key, info []byte, err error)
	RederiveKey(info []byte) (key []byte, err error)
}

// Bounds and sizes, in bytes.
const (
	// MaxData bounds the data of one box: keys, not files.
	MaxData       = 1 << 20
	maxInfo       = 4 << 10
	keySize       = 32
	saltSize      = 32
	gcmOverhead   = 16 // of GCM
	boxFormat     = 1
	boxHeaderSize = 1 + 2 // format and length of info
)

// KeySealer implements Sealer.
type KeySealer struct {
	keys   SealingKeys
	random io.Reader
}

// NewSealer returns a Sealer that uses keys of a platform.
func NewSealer(keys SealingKeys, random io.Reader) *KeySealer { return &KeySealer{keys, random} }

// Seal implements Sealer.
func (s *KeySealer) Seal(data, label []byte) ([]byte, error) {
	if len(data) > MaxData {
		return nil, fmt.Errorf("sealing: %d bytes, at most %d", len(data), MaxData)
	}
	key, info, err := s.keys.NewestKey()
	if err != nil {
		return nil, fmt.Errorf("sealing: %w", err)
	}
	if len(info) > maxInfo {
		return nil, fmt.Errorf("sealing: the platform names its key with %d bytes, at most %d",
			len(info), maxInfo)
	}
	box := binary.BigEndian.AppendUint16([]byte{boxFormat}, uint16(len(info)))
	box = append(box, info...)
	salt := make([]byte, saltSize)
	if _, err := io.ReadFull(s.random, salt); err != nil {
		return nil, fmt.Errorf("sealing: %w", err)
	}
	box = append(box, salt...)
	aead, err := newBoxCipher(key, salt)
	if err != nil {
		return nil, fmt.Errorf("sealing: %w", err)
	}
	return aead.Seal(box, make([]byte, aead.NonceSize()), data, additionalData(box, label)), nil
}

// Unseal implements Sealer.
func (s *KeySealer) Unseal(box, label []byte) ([]byte, error) {
	info, salt, sealed, ok := splitBox(box)
	if !ok {
		return nil, fmt.Errorf("%w: these are not sealed bytes", ErrUnseal)
	}
	key, err := s.keys.RederiveKey(info)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnseal, err)
	}
	aead, err := newBoxCipher(key, salt)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnseal, err)
	}
	data, err := aead.Open(nil, make([]byte, aead.NonceSize()), sealed,
		additionalData(box[:len(box)-len(sealed)], label))
	if err != nil {
		return nil, fmt.Errorf("%w: it was sealed by other code, on another machine or for another purpose, or it was altered", ErrUnseal)
	}
	return data, nil
}

// splitBox cuts a box into its parts, which share its memory.
func splitBox(box []byte) (info, salt, sealed []byte, ok bool) {
	if len(box) < boxHeaderSize || len(box) > boxHeaderSize+maxInfo+saltSize+MaxData+gcmOverhead ||
		box[0] != boxFormat {
		return nil, nil, nil, false
	}
	n := int(binary.BigEndian.Uint16(box[1:]))
	rest := box[boxHeaderSize:]
	if n > maxInfo || len(rest) < n+saltSize+gcmOverhead {
		return nil, nil, nil, false
	}
	return rest[:n:n], rest[n : n+saltSize], rest[n+saltSize:], true
}

// additionalData joins front and label. The result is unambiguous, since the front of a box has its
// own length.
func additionalData(front, label []byte) []byte {
	return append(append(make([]byte, 0, len(front)+len(label)), front...), label...)
}

// errUnusableKey refuses a key of zeros. Some platforms return it when they have no key (EGo
// outside an enclave does), and a key that everybody knows must never seal anything.
var errUnusableKey = errors.New(
	"the platform gave no usable key: it does not protect what is sealed here")

// newBoxCipher returns the cipher for one box.
func newBoxCipher(key, salt []byte) (cipher.AEAD, error) {
	if len(key) < keySize || len(bytes.Trim(key, "\x00")) == 0 {
		return nil, errUnusableKey
	}
	boxKey, err := hkdf.Key(sha256.New, key, salt, "concordat/seal/v1", keySize)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(boxKey)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}
