// place.go opens a backup for the commands of a recovery.

package backup

import (
	"context"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/chunk"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/recover/backup"
)

// PlaceFlags are the flags for a backup in an object store.
type PlaceFlags struct{ target targetFlags }

// AddFlags declares the flags.
func (f *PlaceFlags) AddFlags(c *cobra.Command, env func(string) string) {
	f.target.addStoreFlags(c, env)
}

// Place is a backup, or another copy of a ledger.
type Place struct {
	Store backup.Store
	// Ledger has folders of this machine with its ledger files, as for chunk.OpenDir. They are not
	// verified.
	Ledger []string
	// IsBackup is false for the folder of a follower, a node or a restored backup.
	IsBackup bool
}

// Open opens a place. It puts a tail, and the ledger files of a remote place, into the folder
// scratch.
func (f *PlaceFlags) Open(ctx context.Context, a *cmdutil.App,
	name, scratch string) (*Place, error) {
	store, err := f.target.openStore(a, name, false)
	if err != nil {
		return nil, err
	}
	files, err := store.List(ctx, "ledger")
	if err != nil {
		return nil, err
	}
	_, isLocal := store.(backup.Dir)
	p := &Place{Store: store, IsBackup: !isLocal || backup.IsBackupDir(name)}
	if p.IsBackup {
		tail := filepath.Join(scratch, "tail")
		if found, err := backup.UnpackTail(ctx, store, tail); err != nil {
			return nil, cmdutil.WithCopyExitCode(err)
		} else if found {
			p.Ledger = []string{tail}
		}
	}
	switch {
	case len(files) == 0 && p.Ledger == nil:
		return nil, cmdutil.Usagef("%s has no ledger files: name the place of `concordat backup run`, or a follower's folder", name)
	case len(files) == 0:
		return p, nil
	case isLocal:
		p.Ledger = append(p.Ledger, filepath.Join(name, "ledger"))
		return p, nil
	}
	for _, o := range files {
		if _, ok := chunk.ParseName(o.Name); !ok {
			continue
		}
		if err := fetchChunk(ctx, store, o, scratch); err != nil {
			return nil, err
		}
	}
	p.Ledger = append(p.Ledger, scratch)
	return p, nil
}

// WarnOfTail is for commands that read folders of ledger files. It warns of one that is in a backup
// which goes further.
func WarnOfTail(a *cmdutil.App, dirs []string) {
	for _, dir := range dirs {
		if place := filepath.Dir(filepath.Clean(dir)); backup.HasTail(place) {
			a.Warn(dir + " lacks the newest transactions of its backup: to read all, name the ledger that `concordat backup restore` writes")
		}
	}
}

func fetchChunk(ctx context.Context, from backup.Store, o backup.Object, dir string) error {
	r, err := from.Open(ctx, "ledger/"+o.Name)
	if err != nil {
		return err
	}
	defer r.Close()
	return atomicfile.Write(filepath.Join(dir, filepath.Base(o.Name)), io.LimitReader(r, o.Size),
		atomicfile.Options{Mode: 0o600, DirSyncOptional: true})
}
