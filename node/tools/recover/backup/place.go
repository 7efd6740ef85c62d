// place.go opens a backup for the commands of a recovery.

package backup

import (
	"context"
	"errors"
	"io"
	"path/filepath"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/chunk"
)

// Place is a backup, or another copy of a ledger.
type Place struct {
	Store Store
	// Ledger has folders of this machine with its ledger files, as for chunk.OpenDir. They are not
	// verified.
	Ledger []string
	// IsBackup is false for the folder of a follower, a node or a restored backup.
	IsBackup bool
}

// ErrNoLedgerFiles means that a store has no copy of a ledger.
var ErrNoLedgerFiles = errors.New("it has no ledger files")

// OpenPlace finds the ledger in a store. It puts a tail, and the ledger files of a remote store,
// into the folder scratch.
func OpenPlace(ctx context.Context, store Store, scratch string) (*Place, error) {
	files, err := store.List(ctx, "ledger")
	if err != nil {
		return nil, err
	}
	dir, isLocal := store.(Dir)
	p := &Place{Store: store, IsBackup: !isLocal || IsBackupDir(string(dir))}
	if p.IsBackup {
		tail := filepath.Join(scratch, "tail")
		if found, err := UnpackTail(ctx, store, tail); err != nil {
			return nil, err
		} else if found {
			p.Ledger = []string{tail}
		}
	}
	switch {
	case len(files) == 0 && p.Ledger == nil:
		return nil, ErrNoLedgerFiles
	case len(files) == 0:
		return p, nil
	case isLocal:
		p.Ledger = append(p.Ledger, filepath.Join(string(dir), "ledger"))
		return p, nil
	}
	for _, o := range files {
		if _, ok := chunk.ParseName(o.Name); !ok {
			continue
		}
		if err := fetchLedgerFile(ctx, store, o, scratch); err != nil {
			return nil, err
		}
	}
	p.Ledger = append(p.Ledger, scratch)
	return p, nil
}

func fetchLedgerFile(ctx context.Context, from Store, o Object, dir string) error {
	r, err := from.Open(ctx, "ledger/"+o.Name)
	if err != nil {
		return err
	}
	defer r.Close()
	return atomicfile.Write(filepath.Join(dir, filepath.Base(o.Name)), io.LimitReader(r, o.Size),
		atomicfile.Options{Mode: 0o600, DirSyncOptional: true})
}
