package virtual

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/node/attest"
)

const keySize = 32

// keyFile replaces the key that a real platform derives from code and machine. Anybody who can read
// the file can open all boxes: it is for trying out sealing.
type keyFile struct{ key []byte }

// NewSealer seals under the key in a file, which it makes if there is none. The boxes are not
// protected from anybody who can read that file.
func NewSealer(path string, random io.Reader) (*attest.KeySealer, error) {
	key, err := textfile.ReadBounded(path, textfile.MaxTextSize)
	if errors.Is(err, os.ErrNotExist) {
		key, err = createKeyFile(path, random)
	}
	if err != nil {
		return nil, fmt.Errorf("the key for virtual sealing: %w", err)
	}
	if len(key) != keySize {
		return nil, fmt.Errorf("the key for virtual sealing: %s has %d bytes, not %d: name a file that a node made, or one that does not exist", path, len(key), keySize)
	}
	return attest.NewSealer(keyFile{key}, random), nil
}

// createKeyFile makes the file whole or not at all, and returns the key in it. That is the key of
// another node of this machine, if that one was faster.
func createKeyFile(path string, random io.Reader) ([]byte, error) {
	key := make([]byte, keySize)
	if _, err := io.ReadFull(random, key); err != nil {
		return nil, err
	}
	err := atomicfile.Write(path, bytes.NewReader(key),
		atomicfile.Options{KeepExisting: true, DirSyncOptional: true})
	if err != nil {
		return nil, err
	}
	return textfile.ReadBounded(path, textfile.MaxTextSize)
}

// NewestKey implements attest.SealingKeys.
func (k keyFile) NewestKey() (key, info []byte, err error) { return k.key, k.keyID(), nil }

// RederiveKey implements attest.SealingKeys.
func (k keyFile) RederiveKey(info []byte) ([]byte, error) {
	if !bytes.Equal(info, k.keyID()) {
		return nil, errors.New("it was sealed under the key of another file")
	}
	return k.key, nil
}

func (k keyFile) keyID() []byte {
	sum := sha256.Sum256(append([]byte("concordat/virtual-seal/"), k.key...))
	return sum[:8]
}
