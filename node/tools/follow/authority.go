// authority.go keeps the organisation's certificate of the authority current.

package follow

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/witness"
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
	if ev != nil && ev.Replayed && len(ev.Discrepancies) == 0 {
		v.VotedAuthority = row.Cert
	}
	v.trustChanged = true
}

func (k *rootWriter) updateAuthorityFiles() error {
	return cmp.Or(k.updateAuthorityFile(k.opts.AuthorityFile),
		k.updateAuthorityFile(k.opts.NodeAuthorityFile))
}

// updateAuthorityFile replaces an authority that members have replaced. It leaves any other content
// alone, such as a newer authority than the copy has.
func (k *rootWriter) updateAuthorityFile(path string) error {
	v := k.follower.view.Load()
	if path == "" || v.VotedAuthority == "" || v.Goal != nil {
		return nil
	}
	replaced := v.Authorities[:len(v.Authorities)-1]
	old, err := readUpTo(path, witness.MaxFile)
	if err != nil || !slices.Contains(replaced, keyID(old)) ||
		bytes.Count(old, []byte("-----BEGIN")) != 1 {
		return nil
	}
	// after a loss of power, the new authority must find itself in the copy
	if err := k.follower.syncCopy(); err != nil {
		return err
	}
	if err := rewriteFile(path, v.VotedAuthority); err != nil {
		return fmt.Errorf("members have replaced it, and %s still has the old one: %w: let the follower write there", path, err)
	}
	k.follower.opts.Log.Warn("members have replaced the certificate authority: give the new file to your clients",
		"file", path)
	return nil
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
