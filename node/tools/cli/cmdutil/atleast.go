package cmdutil

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/recover/backup"
)

// AtLeastValues says in help what the flag --at-least takes.
const AtLeastValues = "a transaction's id, a follower's folder or root file, a shared folder of roots, or the folder of a backup"

// noneKnown is the value of --at-least that does without what the folder or profile knows.
const noneKnown = "none"

// ReadAtLeast reads a value of --at-least. It returns the transaction that the value or its backup
// names, and the roots of followers that it has. It returns neither for an empty value.
func ReadAtLeast(known string) (ledger.TxID, []*witness.Root, error) {
	if id, err := ledger.ParseTxID(known); err == nil || known == "" {
		return id, nil, nil
	}
	if _, err := memdir.At(known); err != nil {
		return ledger.TxID{}, nil,
			Usagef("--at-least %q: %w, or the place of roots", known, ledger.ErrTxID)
	}
	if backup.IsBackupDir(known) {
		id, err := backup.ClaimedEnd(context.Background(), backup.Dir(known))
		roots, errRoots := memdir.FindOtherRoots(known)
		if err := cmp.Or(err, errRoots); err != nil {
			return id, nil, fmt.Errorf("--at-least %s: %w", known, err)
		}
		return id, roots, nil
	}
	roots, err := memdir.ReadRoots(known)
	if err != nil {
		return ledger.TxID{}, nil, fmt.Errorf("--at-least: %w", err)
	}
	return ledger.TxID{}, roots, nil
}

// ReadAtLeastID is ReadAtLeast for a command that looks for one transaction. Of the roots and
// checkpoints of one service it returns the latest, whose history has all that was committed before
// it. Those of different services, or a backup and a root, may be of different histories, so that
// none stands for the others.
func ReadAtLeastID(known string) (ledger.TxID, error) {
	if known == noneKnown {
		return ledger.TxID{}, nil
	}
	id, roots, err := ReadAtLeast(known)
	hasBackup := !id.IsZero()
	for _, c := range listCheckpoints(roots) {
		if hasBackup || c.Service != roots[0].Service {
			return ledger.TxID{}, Usagef("--at-least %s names %s and %s, which are of different services, or of a backup and a root: give the id that you trust, or remove the outdated file", known, id, c.ID)
		}
		if lineage.Later(c.ID, id) {
			id = c.ID
		}
	}
	return id, err
}

// listCheckpoints returns the service and the transaction of each root, and of each of its
// checkpoints that tells of a commit.
func listCheckpoints(roots []*witness.Root) (list []witness.Checkpoint) {
	for _, root := range roots {
		list = append(list, witness.Checkpoint{Service: root.Service, ID: root.ID})
		list = append(list, root.Checkpoints()...)
	}
	return slices.DeleteFunc(list, func(c witness.Checkpoint) bool { return c.Voted })
}
