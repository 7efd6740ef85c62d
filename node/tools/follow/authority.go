// authority.go keeps the organisation's certificate of the authority current.

package follow

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
)

const (
	authorityFile = "ca_cert.pem"
	// FormerAuthorityFile keeps the replaced authorities, for the receipts of their time.
	FormerAuthorityFile = "former_" + authorityFile
	// overlapMargin is how long a file keeps the former authority after an overlap, since the
	// clocks of nodes may be behind.
	overlapMargin = time.Minute
)

// recordAuthority notes the authority in the history's tables, if it is a new one. ev is the event
// that wrote it, nil if that is not known.
func (v *verifier) recordAuthority(ev *history.Event) {
	tx := v.history.Begin()
	defer tx.Release()
	row, _, _ := tables.Authority.Get(tx) // the audit reports a bad row
	id := keyID([]byte(row.Cert))
	if id == "" || slices.Contains(v.Authorities, id) {
		return
	}
	v.Authorities, v.VotedAuthority = append(slices.Clip(v.Authorities), id), ""
	v.VotedOverlap = nil
	if ev != nil && ev.Replayed && len(ev.Discrepancies) == 0 {
		v.VotedAuthority, v.VotedOverlap = row.Cert, row.Former
	}
	v.trustChanged = true
}

func (k *rootWriter) updateAuthorityFiles() error {
	now := time.Now()
	k.replaceRecoveredService(now)
	return cmp.Or(k.updateAuthorityFile(k.opts.AuthorityFile, now),
		k.updateAuthorityFile(k.opts.NodeAuthorityFile, now))
}

// replaceRecoveredService gives the authority to a node whose file names a service that has since
// been recovered. Such a node was off, and may never have seen the authority.
func (k *rootWriter) replaceRecoveredService(now time.Time) {
	v, path := k.follower.view.Load(), k.opts.NodeAuthorityFile
	if path == "" || len(v.Services) < 2 || v.VotedAuthority == "" || v.Goal != nil ||
		!k.isServiceOpen(v.Signed) {
		return
	}
	old, err := readUpTo(path, witness.MaxFile)
	if err != nil || !slices.ContainsFunc(v.Services[:len(v.Services)-1],
		func(s serviceIdentity) bool { return s.KeyID == keyID(old) }) {
		return
	}
	voted := tables.AuthorityCerts{Cert: v.VotedAuthority, Former: v.VotedOverlap}
	_ = rewriteFile(path, voted.Trusted(now)) // if the node needs it, `status` says so
}

// updateAuthorityFile brings a file of authorities up to date with the votes in the copy.
func (k *rootWriter) updateAuthorityFile(path string, now time.Time) error {
	v := k.follower.view.Load()
	if path == "" || v.VotedAuthority == "" || v.Goal != nil {
		return nil
	}
	old, err := readUpTo(path, witness.MaxFile)
	if err != nil {
		return nil
	}
	next := v.dueAuthorities(old, now)
	if next == "" {
		return nil
	}
	// after a loss of power, the new authority must find itself in the copy
	if err := k.follower.syncCopy(); err != nil {
		return err
	}
	if err := ReplaceAuthorities(path, old, next); err != nil {
		return fmt.Errorf("members have replaced it, and %s is not up to date: %w: let the follower write there", path, err)
	}
	k.follower.opts.Log.Warn("members have replaced the certificate authority: give the new file to your clients",
		"file", path)
	return nil
}

// dueAuthorities returns what should replace a file, or "". That is a file with only replaced
// authorities, or with the two of an overlap that is over. Any other content stays, such as a newer
// authority than the copy has.
func (s *resumeState) dueAuthorities(file []byte, now time.Time) string {
	var ids []string
	for _, cert := range keys.SplitCertsPEM(file) {
		ids = append(ids, keyID(cert))
	}
	isUnknown := func(id string) bool { return !slices.Contains(s.Authorities, id) }
	if slices.ContainsFunc(ids, isUnknown) || bytes.Count(file, []byte("-----BEGIN")) != len(ids) {
		return ""
	}
	voted := tables.AuthorityCerts{Cert: s.VotedAuthority, Former: s.VotedOverlap}
	now = now.Add(-overlapMargin)
	hasEnded := voted.Former != nil && voted.Overlap(now) == nil
	if !slices.Contains(ids, keyID([]byte(voted.Cert))) ||
		hasEnded && slices.Contains(ids, keyID([]byte(voted.Former.Cert))) {
		return voted.Trusted(now)
	}
	return ""
}

// ReplaceAuthorities writes next into a file that has old. If the file is a ca_cert.pem, those that
// leave it go to FormerAuthorityFile first. A failure there does not keep them trusted.
func ReplaceAuthorities(path string, old []byte, next string) error {
	var errKeep error
	if filepath.Base(path) == authorityFile {
		errKeep = keepFormer(filepath.Join(filepath.Dir(path), FormerAuthorityFile), old, next)
	}
	return cmp.Or(rewriteFile(path, next), errKeep)
}

// keepFormer adds those certificates of old to a file that neither next nor the file has.
func keepFormer(path string, old []byte, next string) error {
	kept, err := readUpTo(path, witness.MaxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text := string(kept)
	certs, _ := keys.ParseCertsPEM(old) // the caller has read them
	for _, cert := range certs {
		if pem := string(keys.CertPEM(cert.Raw)); !strings.Contains(next+text, pem) {
			text = pem + text
		}
	}
	if text == string(kept) {
		return nil
	}
	return atomicfile.Write(path, strings.NewReader(text),
		atomicfile.Options{Mode: 0o644, DirSyncOptional: true})
}

// rewriteFile replaces the content of a person's file durably. It keeps its mode, and links to it.
func rewriteFile(path, content string) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, strings.NewReader(content),
		atomicfile.Options{Mode: info.Mode().Perm(), DirSyncOptional: true})
}
