// place.go opens a backup for the commands of a recovery.

package backup

import (
	"context"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/chunk"
	"concordat/node/tools/backup"
	"concordat/node/tools/cli/cmdutil"
)

// PlaceFlags are the flags for a backup in an S3-compatible store.
type PlaceFlags struct{ target targetFlags }

// AddFlags declares the flags.
func (f *PlaceFlags) AddFlags(c *cobra.Command, env func(string) string) {
	f.target.addStoreFlags(c, env)
}

// Place is a backup, or another copy of a ledger.
type Place struct {
	Store backup.Store
	// Ledger is a folder of this machine with its ledger files. They are not verified.
	Ledger string
	// IsBackup is false for the folder of a follower, a node or a restored backup.
	IsBackup bool
}

// Open opens a place. It fetches the ledger files of a remote one into the folder scratch.
func (f *PlaceFlags) Open(ctx context.Context, a *cmdutil.App,
	name, scratch string) (*Place, error) {
	store, err := f.target.openStore(a.Env, name, false)
	if err != nil {
		return nil, err
	}
	files, err := store.List(ctx, "ledger")
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, cmdutil.Usagef("%s has no ledger files: name the place of `concordat backup run`, or a follower's folder", name)
	}
	if _, isLocal := store.(backup.Dir); isLocal {
		_, err := os.Stat(filepath.Join(name, "backup.json"))
		return &Place{store, filepath.Join(name, "ledger"), err == nil}, nil
	}
	for _, o := range files {
		if _, ok := chunk.ParseName(o.Name); !ok {
			continue
		}
		if err := fetchChunk(ctx, store, o, scratch); err != nil {
			return nil, err
		}
	}
	return &Place{store, scratch, true}, nil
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
