package follow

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
	// minKeyBytes is the least size of a MAC key, and of the secret of a webhook.
	minKeyBytes = 24
	// maxKeyBytes bounds a file with such a key.
	maxKeyBytes = 1 << 10
	// maxMACFileBytes bounds a file of a macStore. The state has the tables of governance, apps
	// included.
	maxMACFileBytes = 1 << 30
	// stateName is the file to resume from. Another format needs another name.
	stateName = "state"
	// lossesName has the losses of the state once more, because removing that is a remedy.
	lossesName = "losses"
)

// errBadMAC: a file was not written with this key, or was changed.
var errBadMAC = errors.New("it does not have the seal of this follower")

// LoadMACKey returns the key in a file, which it makes if it is missing.
func LoadMACKey(name string) ([]byte, error) {
	key, err := textfile.ReadBounded(name, maxKeyBytes)
	if errors.Is(err, os.ErrNotExist) {
		err = createKeyFile(name)
		if err == nil {
			key, err = textfile.ReadBounded(name, maxKeyBytes)
		}
	}
	key = bytes.TrimSpace(key)
	if err == nil && len(key) < minKeyBytes {
		return nil, fmt.Errorf("%s must have at least %d bytes", name, minKeyBytes)
	}
	return key, err
}

// createKeyFile makes the file whole or not at all. It keeps one that another process made
// meanwhile.
func createKeyFile(name string) error {
	return atomicfile.Write(name, strings.NewReader(rand.Text()+rand.Text()+"\n"),
		atomicfile.Options{TempPattern: ".key-", KeepExisting: true, DirSyncOptional: true})
}

// macStore writes and reads the follower's own files. The first line of each is an HMAC in hex,
// over its name and the rest.
type macStore struct {
	dir string
	key []byte
}

// newMAC begins the MAC of something with a name.
func (s macStore) newMAC(name string) hash.Hash {
	h := hmac.New(sha256.New, s.key)
	h.Write([]byte("concordat follow 1\x00" + name + "\x00"))
	return h
}

func (s macStore) hexMAC(name string, content []byte) []byte {
	h := s.newMAC(name)
	h.Write(content)
	return hex.AppendEncode(nil, h.Sum(nil))
}

// writeFile replaces a file, durably. It has v as a line of JSON, and then more.
func (s macStore) writeFile(name string, v any, more []byte) error {
	content, err := json.Marshal(v)
	if err != nil {
		return err
	}
	const macSize = 2 * sha256.Size
	content = bytes.Join([][]byte{make([]byte, macSize), content, more}, []byte("\n"))
	copy(content, s.hexMAC(name, content[macSize+1:]))
	return backup.Dir(s.dir).Replace(context.Background(), path.Join(stateFolder, name), content)
}

// readFile is the reverse of writeFile. It parses nothing before it has verified the MAC.
func (s macStore) readFile(name string, v any) (more []byte, err error) {
	file := filepath.Join(s.dir, stateFolder, name)
	b, err := textfile.ReadBounded(file, maxMACFileBytes)
	if err != nil {
		return nil, err
	}
	mac, content, _ := bytes.Cut(b, []byte("\n"))
	if !hmac.Equal(mac, s.hexMAC(name, content)) {
		return nil, fmt.Errorf("%s: %w", file, errBadMAC)
	}
	line, more, _ := bytes.Cut(content, []byte("\n"))
	return more, json.Unmarshal(line, v)
}
