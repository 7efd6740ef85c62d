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

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/backup"
)

const (
	// minKey is the least size of a key for sealing, and of the secret of a webhook.
	minKey = 24
	// maxKey bounds a file with such a key.
	maxKey = 1 << 10
	// maxSealed bounds a sealed file. The state has the tables of governance, apps included.
	maxSealed = 1 << 30
	// stateName is the file to resume from. Another format needs another name.
	stateName = "state"
	// lossesName has the losses of the state once more, because removing that is a remedy.
	lossesName = "losses"
)

// errUnsealed: a file was not written with this key, or was changed.
var errUnsealed = errors.New("it does not have the seal of this follower")

// SealKey returns the key in a file, which it makes if it is missing.
func SealKey(name string) ([]byte, error) {
	key, err := textfile.File(name, maxKey)
	if errors.Is(err, os.ErrNotExist) {
		if err = newKey(name); err == nil {
			key, err = textfile.File(name, maxKey)
		}
	}
	return bytes.TrimSpace(key), err
}

// newKey makes the file whole or not at all. It keeps one that another process made meanwhile.
func newKey(name string) error {
	tmp, err := os.CreateTemp(filepath.Dir(name), ".key-")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	_, err = tmp.WriteString(rand.Text() + rand.Text() + "\n")
	if err := errors.Join(err, tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	if err := os.Link(tmp.Name(), name); !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

// sealer writes and reads the follower's own files. The first line of each is an HMAC in hex, over
// its name and the rest.
type sealer struct {
	dir string
	key []byte
}

// mac begins the seal of something with a name.
func (s sealer) mac(name string) hash.Hash {
	h := hmac.New(sha256.New, s.key)
	h.Write([]byte("concordat follow 1\x00" + name + "\x00"))
	return h
}

func (s sealer) line(name string, content []byte) []byte {
	h := s.mac(name)
	h.Write(content)
	return hex.AppendEncode(nil, h.Sum(nil))
}

// write replaces a file, durably. It has v as a line of JSON, and then more.
func (s sealer) write(name string, v any, more []byte) error {
	content, err := json.Marshal(v)
	if err != nil {
		return err
	}
	const sealSize = 2 * sha256.Size
	content = bytes.Join([][]byte{make([]byte, sealSize), content, more}, []byte("\n"))
	copy(content, s.line(name, content[sealSize+1:]))
	return backup.Dir(s.dir).Replace(context.Background(), path.Join(ownFolder, name), content)
}

// read is the reverse of write. It parses nothing before it has checked the seal.
func (s sealer) read(name string, v any) (more []byte, err error) {
	file := filepath.Join(s.dir, ownFolder, name)
	b, err := textfile.File(file, maxSealed)
	if err != nil {
		return nil, err
	}
	seal, content, _ := bytes.Cut(b, []byte("\n"))
	if !hmac.Equal(seal, s.line(name, content)) {
		return nil, fmt.Errorf("%s: %w", file, errUnsealed)
	}
	line, more, _ := bytes.Cut(content, []byte("\n"))
	return more, json.Unmarshal(line, v)
}

// state is what the follower must know to continue after its head. Views share its slices, so they
// are replaced and never changed.
type state struct {
	// Epoch is in the seal of each line of the index. It is new whenever the index begins anew.
	Epoch  string
	Signed *Signature   // the head
	Point  *audit.Point // at the head
	// Services are those that the follower came to trust, oldest first. It trusts only the last.
	Services []service
	// Runs and Notes are the sizes of the index: its records, and the bytes of its notes.
	Runs, Notes   int64
	Evidence      []Evidence // of the trusted nodes
	Discrepancies int
	// LastDiscrepancy is the newest transaction with one. Revision is the replayRevision that
	// counted them.
	LastDiscrepancy ledger.TxID
	Revision        int
	Losses          []Loss
	// Goal is set while the follower is on a way that a scout proved. No trusted service may have
	// signed the head then, so the next scout could not prove the way again.
	Goal *goal `json:",omitempty"`
}

// goal is a signature whose service is to be followed. Its root covers the way to it.
type goal struct {
	ID   ledger.TxID
	Root ledger.Digest
}

// service is one identity of the service. Each recovery makes a new one.
type service struct {
	KeyID string
	Cert  []byte
	Began ledger.Seqno
}
