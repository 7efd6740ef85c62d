package core

import (
	"concordat/ledger"
	"concordat/ledger/chunk"
)

// Disk carries out appends on the ledger files. Only the append thread uses it.
type Disk struct {
	Ledger *chunk.Writer
	Mode   SyncMode

	unsynced int // bytes written and not synced, in mode SyncAsync
}

// DiskWork is one step for the disk: an append, a new commit point, or the end of a recovery, after
// which the files have no .recovery suffix.
type DiskWork struct {
	Append      *Append
	Commit      ledger.Seqno
	EndRecovery bool
}

// WriteBatch carries out a batch in order, with one sync for all of it. After success every Append
// of the batch may be reported as done. An error is final.
func (d *Disk) WriteBatch(batch []DiskWork) error {
	wrote := false
	for _, w := range batch {
		if w.Append == nil {
			continue
		}
		if err := d.applyAppend(w.Append); err != nil {
			return err
		}
		wrote = wrote || w.Append.Truncate || len(w.Append.Segments) > 0
	}
	if wrote && d.Mode == SyncCommit {
		if err := d.Ledger.Sync(); err != nil {
			return err
		}
	}
	return nil
}

// CompleteChunks tells the ledger files what is committed, which may end and rename some of them.
// It runs after WriteBatch and after the appends were reported, so that no client waits for it.
func (d *Disk) CompleteChunks(batch []DiskWork) error {
	var commit ledger.Seqno
	opened := false
	for _, w := range batch {
		commit, opened = max(commit, w.Commit), opened || w.EndRecovery
	}
	if err := d.Ledger.Commit(commit); err != nil || !opened {
		return err
	}
	return d.Ledger.EndRecovery()
}

func (d *Disk) applyAppend(a *Append) error {
	if a.Truncate && a.TruncateTo+1 < d.Ledger.Next() {
		if err := d.Ledger.Truncate(a.TruncateTo); err != nil {
			return err
		}
	}
	for _, s := range a.Segments {
		if err := d.Ledger.Append(s); err != nil {
			return err
		}
		d.unsynced += len(s)
	}
	return nil
}

// UnsyncedBytes returns the number of bytes that a loss of power would lose, in mode SyncAsync.
func (d *Disk) UnsyncedBytes() int {
	if d.Mode != SyncAsync {
		return 0
	}
	return d.unsynced
}

// Sync syncs all written bytes.
func (d *Disk) Sync() error {
	d.unsynced = 0
	return d.Ledger.Sync()
}
