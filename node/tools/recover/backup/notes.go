// notes.go remembers how far each backup reached, outside the backup. A backup that was removed or
// replaced by an older one cannot tell that itself.

package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"concordat/ledger"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/cluster/recovery/lineage"
)

const (
	noteSuffix   = ".json"
	maxNoteBytes = 64 << 10
)

// Note says how far a copy of a ledger reached when this user last wrote it.
type Note struct {
	// Place is the location of a backup, or the absolute path of a restored ledger.
	Place      string `json:"place"`
	IsRestored bool   `json:"restored,omitempty"`
	Label      string `json:"label,omitempty"`
	// Last is the copy's last transaction, and Service the id of the key that signed it.
	Last    ledger.TxID `json:"last"`
	Service string      `json:"service"`
	// Trusted has the ids of the keys under which the copy was verified.
	Trusted []string `json:"trusted"`
}

// NewNote returns the note of a backup that a run has just written.
func (j *Job) NewNote(ctx context.Context, r *Result, place, label string) *Note {
	cert, _ := readSmallObject(ctx, j.To, certName) // Trusted names the service too
	return &Note{
		Place: place, Label: label, Last: r.Last, Service: strings.Join(KeyIDs(cert), ""),
		Trusted: KeyIDs(j.ServiceCert),
	}
}

// NewRestoreNote returns the note of the ledger that Restore has written below a folder.
func (c *Check) NewRestoreNote(v *Verdict, to string) *Note {
	place, _ := filepath.Abs(filepath.Join(to, ledgerFolder)) // "" is no ledger's path
	return &Note{
		Place: place, IsRestored: true, Last: v.Recoverable,
		Service: strings.Join(KeyIDs(v.Service), ""), Trusted: KeyIDs(c.ServiceCert),
	}
}

// KeyIDs returns the ids of the keys in PEM certificates, and none for any other text.
func KeyIDs(pem []byte) (ids []string) {
	certs, _ := keys.ParseCertsPEM(pem)
	for _, cert := range certs {
		ids = append(ids, keys.CertKeyID(cert))
	}
	return ids
}

// CheckReached returns an error if a backup that verifies ends before its note. n may be nil.
func (n *Note) CheckReached(v *Verdict) error {
	if n == nil || !lineage.Later(n.Last, v.Last) {
		return nil
	}
	return fmt.Errorf("%w: the backup ends at %s, and reached %s after your last run: it was taken back to an older state. Run the backup again, or accept that with --at-least none", ErrRefused, v.Last, n.Last)
}

// Notes is the folder with the notes of one user. "" is none.
type Notes string

func (d Notes) path(key, suffix string) string {
	return filepath.Join(string(d), fmt.Sprintf("%.16x%s", sha256.Sum256([]byte(key)), suffix))
}

// labelMark is the empty file by which stored data of 0.7.0 says that a label has had a run.
func (d Notes) labelMark(label string) string { return d.path(label, "") }

func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) // as in HOME=/dev/null
}

func readNote(path string) (*Note, error) {
	text, err := textfile.ReadBounded(path, maxNoteBytes)
	if isAbsent(err) || errors.Is(err, fs.ErrPermission) { // Write does without a note then, too
		return nil, nil
	}
	n := new(Note)
	if err == nil {
		err = json.Unmarshal(text, n)
	}
	if err != nil {
		return nil, fmt.Errorf("the note of a backup's last run: %w: remove %s", err, path)
	}
	return n, nil
}

// Find returns the note of a place, or nil.
func (d Notes) Find(place string) (*Note, error) {
	if d == "" {
		return nil, nil
	}
	return readNote(d.path(place, noteSuffix))
}

// All returns every note.
func (d Notes) All() (notes []*Note, err error) {
	files, _ := os.ReadDir(string(d)) // without the folder there are none
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), noteSuffix) {
			continue
		}
		n, err := readNote(filepath.Join(string(d), file.Name()))
		if err != nil {
			return nil, err
		}
		if n != nil {
			notes = append(notes, n)
		}
	}
	return notes, nil
}

// HasRun reports whether this user has run a backup, and has not retired it since.
func (d Notes) HasRun(place, label string) bool {
	_, errNote := os.Stat(d.path(place, noteSuffix))
	_, errMark := os.Stat(d.labelMark(label))
	return d != "" && (errNote == nil || errMark == nil)
}

// Write stores a note. It does without one if the folder cannot be written, as in a container.
func (d Notes) Write(n *Note) {
	text, err := json.Marshal(n)
	if d == "" || err != nil || os.MkdirAll(string(d), 0o700) != nil {
		return
	}
	if atomicfile.Write(d.path(n.Place, noteSuffix), bytes.NewReader(text),
		atomicfile.Options{Mode: 0o600, DirSyncOptional: true}) == nil {
		_ = os.Remove(d.labelMark(n.Label)) // there may be none
	}
}

// Forget removes the note of a place, and those with a label. It reports whether there was one.
func (d Notes) Forget(place, label string) (wasKnown bool, err error) {
	if d == "" {
		return false, nil
	}
	wasKnown = os.Remove(d.path(place, noteSuffix)) == nil
	wasKnown = os.Remove(d.labelMark(label)) == nil || wasKnown
	notes, err := d.All()
	for _, n := range notes {
		if n.Label == label {
			wasKnown, err = true, errors.Join(err, os.Remove(d.path(n.Place, noteSuffix)))
		}
	}
	return wasKnown, err
}
