package cmdutil

import (
	"context"
	"fmt"
	"os"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/node/tools/backup"
	"concordat/node/tools/follow"
)

// AtLeastValues says in help what the flag --at-least takes.
const AtLeastValues = "a transaction's id, a follower's folder or root file, a shared folder of roots, or the folder of a backup"

// ReadAtLeast reads a value of --at-least. It returns the transaction that the value or its backup
// names, and the roots of followers that it has. It returns neither for an empty value.
func ReadAtLeast(known string) (ledger.TxID, []*witness.Root, error) {
	if id, err := ledger.ParseTxID(known); err == nil || known == "" {
		return id, nil, nil
	}
	if _, err := os.Stat(known); err != nil {
		return ledger.TxID{}, nil,
			Usagef("--at-least %q: %w, or the place of roots", known, ledger.ErrTxID)
	}
	if backup.IsBackupDir(known) {
		id, err := backup.ClaimedEnd(context.Background(), backup.Dir(known))
		if err != nil {
			return id, nil, fmt.Errorf("--at-least %s: %w", known, err)
		}
		return id, follow.FindOtherRoots(known), nil
	}
	roots, err := follow.ReadRoots(known)
	if err != nil {
		return ledger.TxID{}, nil, fmt.Errorf("--at-least: %w", err)
	}
	return ledger.TxID{}, roots, nil
}

// ReadAtLeastID is ReadAtLeast for a command that looks for one transaction. Of several roots of
// one service, it returns the id with the highest seqno. The seqnos of different services, or of a
// backup and a root, may be of different histories, so that none stands for the others.
func ReadAtLeastID(known string) (ledger.TxID, error) {
	id, roots, err := ReadAtLeast(known)
	hasBackup := !id.IsZero()
	for _, root := range roots {
		if hasBackup || root.Service != roots[0].Service {
			return ledger.TxID{}, Usagef("--at-least %s has roots of several services, or a backup and roots: name the file of one root that you trust", known)
		}
		if root.ID.Seqno > id.Seqno {
			id = root.ID
		}
	}
	return id, err
}
