// authority.go takes a backup job from an export through a change of the certificate authority.

package backup

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"concordat/ledger/base/textfile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/recover/backup"
)

// trustFile is the ca_cert.pem of a job, which may be the export's again at the next run.
type trustFile struct {
	path    string
	note    backup.LearntAuthorities
	current []byte // its content after recallAuthorities
}

// recallAuthorities puts what earlier runs have learnt into the file that a run trusts. It returns
// nil unless the run's folder is from an export with the follower's key.
func (a app) recallAuthorities(c *cobra.Command, path string, store backup.Store) (*trustFile,
	error) {
	p := cmdutil.ActiveProfile(c)
	if p == nil || p.ServiceCert != path || filepath.Base(path) != founding.AuthorityFile {
		return nil, nil
	}
	folder, err := founding.OpenFolder(filepath.Dir(path), a.ProfileStore())
	if err != nil || !folder.IsOfRole() {
		return nil, nil
	}
	keys, err := folder.FollowerKeys()
	exported, errFile := textfile.ReadBounded(path, textfile.MaxTextSize)
	if err != nil || errFile != nil || len(keys) == 0 {
		return nil, nil // the run reports what it needs
	}
	t := &trustFile{path: path, current: exported}
	t.note = backup.LearntAuthorities{Store: store, Exported: exported}
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		t.note.Key = append(t.note.Key, keys[name]...)
	}
	if learnt := t.note.Load(c.Context()); learnt != nil {
		t.current = learnt
		return t, memdir.ReplaceAuthorities(path, exported, string(learnt))
	}
	return t, nil
}

// keepLearnt saves the file if the run has changed it. t may be nil.
func (t *trustFile) keepLearnt(ctx context.Context) error {
	if t == nil {
		return nil
	}
	text, err := textfile.ReadBounded(t.path, textfile.MaxTextSize)
	if err == nil && !bytes.Equal(text, t.current) {
		err = t.note.Save(ctx, text)
	}
	if err != nil {
		return fmt.Errorf("keeping the new certificate authority for later runs: %w", err)
	}
	return nil
}
