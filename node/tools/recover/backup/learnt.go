// learnt.go lets a job without a lasting folder, such as a pod, keep the certificate authorities
// that it has learnt. It keeps them in the backup, whose store is not trusted. So the note is
// authenticated with a key of the job, and counts only for the file with which that run began.

package backup

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"
)

// learntName is a line with the MAC in hex, and then the content for ca_cert.pem.
const learntName = "ca_cert.learnt"

// LearntAuthorities is that note for one job.
type LearntAuthorities struct {
	Store Store
	// Key is any secret that only the organisation has.
	Key []byte
	// Exported is the content of ca_cert.pem at the start of the run.
	Exported []byte
}

func (l *LearntAuthorities) encode(certs []byte) []byte {
	exported := sha256.Sum256(l.Exported)
	key, _ := hkdf.Key(sha256.New, l.Key, exported[:], learntName, sha256.Size) // the size is valid
	mac := hmac.New(sha256.New, key)
	mac.Write(certs)
	return slices.Concat([]byte(hex.EncodeToString(mac.Sum(nil))+"\n"), certs)
}

// Load returns what an earlier run has saved for the same Exported, or nil.
func (l *LearntAuthorities) Load(ctx context.Context) []byte {
	note, _ := readSmallObject(ctx, l.Store, learntName) // the run reports a store that fails
	_, certs, _ := bytes.Cut(note, []byte("\n"))
	if !hmac.Equal(note, l.encode(certs)) {
		return nil
	}
	return certs
}

// Save replaces the note.
func (l *LearntAuthorities) Save(ctx context.Context, certs []byte) error {
	return l.Store.Replace(ctx, learntName, l.encode(certs))
}
