// Package sealed is the format of files that lie encrypted beside the ledger, such as models:
// docs/spec/sealed.md. The ledger has only their keys.
//
// A file is blocks under AES-256-GCM, so that a reader opens only the parts that it needs. Its name
// has the digest of the encrypted bytes, so that nodes and backups check a copy without the key.
//
// The package is pure.
package sealed

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"concordat/ledger"
)

const (
	// BlockSize is the number of plain bytes in each block but the last.
	BlockSize = 1 << 20
	// MaxSize bounds the content of a file.
	MaxSize = 1 << 40

	keySize    = 32
	tagSize    = 16
	aadLabel   = "concordat-sealed/1"
	fileSuffix = ".sealed"
)

// ErrDamaged is the kind of a file that has other bytes than those that were sealed.
var ErrDamaged = errors.New("the sealed file is damaged")

// Name names a file. The same content has another name each time that it is sealed.
type Name struct {
	Content ledger.Digest // SHA-256 of the plain bytes
	File    ledger.Digest // SHA-256 of the file
}

// String returns the name of the file in its folder.
func (n Name) String() string { return n.Content.Hex() + "-" + n.File.Hex() + fileSuffix }

// ParseName reads what String wrote, and nothing else.
func ParseName(s string) (n Name, ok bool) {
	digests, _ := strings.CutSuffix(s, fileSuffix)
	content, file, _ := strings.Cut(digests, "-")
	for i, d := range []*ledger.Digest{&n.Content, &n.File} {
		b, _ := hex.DecodeString([]string{content, file}[i]) // compared below
		copy(d[:], b)
	}
	return n, n.String() == s
}

// MarshalText implements encoding.TextMarshaler.
func (n Name) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *Name) UnmarshalText(text []byte) error {
	var ok bool
	if *n, ok = ParseName(string(text)); !ok {
		return fmt.Errorf("%.80q is not the name of a sealed file", text)
	}
	return nil
}

// Check reads a file to its end, and returns ErrDamaged unless it is the one of this name.
func (n Name) Check(file io.Reader) error {
	h := sha256.New()
	if _, err := io.Copy(h, file); err != nil {
		return err
	}
	if ledger.Digest(h.Sum(nil)) != n.File {
		return ErrDamaged
	}
	return nil
}

// Key opens one file. It is a secret.
type Key struct {
	Name   Name   `json:"name"`
	Secret []byte `json:"secret"`
	Size   int64  `json:"size"` // of the content
}

// FileSize returns the size of the file for a content of that size.
func FileSize(content int64) int64 { return content + (content+BlockSize-1)/BlockSize*tagSize }

// blockCipher seals and opens the blocks of one file.
type blockCipher struct {
	aead cipher.AEAD
	// aad is the additional data. It binds each block to the digest and size of the content.
	aad []byte
}

func (k *Key) newBlockCipher() (blockCipher, error) {
	if len(k.Secret) != keySize || k.Size < 1 || k.Size > MaxSize {
		return blockCipher{},
			fmt.Errorf("a sealed file has a key of %d bytes, and 1 to %d bytes in it",
				keySize, int64(MaxSize))
	}
	c, err := aes.NewCipher(k.Secret)
	if err != nil {
		return blockCipher{}, err
	}
	aead, err := cipher.NewGCM(c)
	bound := append([]byte(aadLabel), k.Name.Content[:]...)
	return blockCipher{aead, binary.BigEndian.AppendUint64(bound, uint64(k.Size))}, err
}

func blockNonce(block int64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, 4, 12), uint64(block))
}
