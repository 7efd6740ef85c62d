// Package macstore keeps the files that a follower trusts, each under a MAC with the follower's
// key.
package macstore

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"os"
	"path"
	"path/filepath"
	"strings"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/recover/backup"
)

const (
	// Folder has the files, inside the follower's folder.
	Folder = "follow"
	// MinKeyBytes is the least size of a MAC key, and of the secret of a webhook.
	MinKeyBytes = 24
	// maxKeyBytes bounds a file with such a key.
	maxKeyBytes = 1 << 10
	// maxMACFileBytes bounds a file of a Store. The state has the tables of governance, apps
	// included.
	maxMACFileBytes = 1 << 30
	// LockName is the file that a running follower locks.
	LockName = "lock"
	// StateName is the file to resume from. Another format needs another name.
	StateName = "state"
	// LossesName has the losses of the state once more, because removing that is a remedy.
	LossesName = "losses"
)

// ErrBadMAC: a file was not written with this key, or was changed.
var ErrBadMAC = errors.New("it does not have the seal of this follower")

// LoadKey returns the key in a file, which it makes if it is missing.
func LoadKey(name string) ([]byte, error) {
	key, err := textfile.ReadBounded(name, maxKeyBytes)
	if errors.Is(err, os.ErrNotExist) {
		err = createKeyFile(name)
		if err == nil {
			key, err = textfile.ReadBounded(name, maxKeyBytes)
		}
	}
	key = bytes.TrimSpace(key)
	if err == nil && len(key) < MinKeyBytes {
		return nil, fmt.Errorf("%s must have at least %d bytes", name, MinKeyBytes)
	}
	return key, err
}

// createKeyFile makes the file whole or not at all. It keeps one that another process made
// meanwhile.
func createKeyFile(name string) error {
	return atomicfile.Write(name, strings.NewReader(rand.Text()+rand.Text()+"\n"),
		atomicfile.Options{TempPattern: ".key-", KeepExisting: true, DirSyncOptional: true})
}

// Store writes and reads the follower's own files. The first line of each is an HMAC in hex,
// over its name and the rest.
type Store struct {
	dir string
	key []byte
}

// New returns the store in a follower's folder.
func New(dir string, key []byte) Store { return Store{dir, key} }

// Path returns where the file with a name is.
func (s Store) Path(name string) string { return filepath.Join(s.dir, Folder, name) }

// NewMAC begins the MAC of something with a name.
func (s Store) NewMAC(name string) hash.Hash {
	h := hmac.New(sha256.New, s.key)
	h.Write([]byte("concordat follow 1\x00" + name + "\x00"))
	return h
}

// HexMAC returns the MAC of some content with a name.
func (s Store) HexMAC(name string, content []byte) []byte {
	h := s.NewMAC(name)
	h.Write(content)
	return hex.AppendEncode(nil, h.Sum(nil))
}

// Save replaces a file, durably. It has v as a line of JSON, and then more.
func (s Store) Save(name string, v any, more []byte) error {
	content, err := json.Marshal(v)
	if err != nil {
		return err
	}
	const macSize = 2 * sha256.Size
	content = bytes.Join([][]byte{make([]byte, macSize), content, more}, []byte("\n"))
	copy(content, s.HexMAC(name, content[macSize+1:]))
	return backup.Dir(s.dir).Replace(context.Background(), path.Join(Folder, name), content)
}

// Load is the reverse of Save. It parses nothing before it has verified the MAC.
func (s Store) Load(name string, v any) (more []byte, err error) {
	file := s.Path(name)
	b, err := textfile.ReadBounded(file, maxMACFileBytes)
	if err != nil {
		return nil, err
	}
	mac, content, _ := bytes.Cut(b, []byte("\n"))
	if !hmac.Equal(mac, s.HexMAC(name, content)) {
		return nil, fmt.Errorf("%s: %w", file, ErrBadMAC)
	}
	line, more, _ := bytes.Cut(content, []byte("\n"))
	return more, json.Unmarshal(line, v)
}
