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

// Work is one step for the disk: an append, a new commit point, or the end of a recovery, after
// which the files have no .recovery suffix.
type Work struct {
	Append *Append
	Commit ledger.Seqno
	Opened bool
}

// Do carries out a batch in order, with one sync for all of it. After success every Append of the
// batch may be reported as done. An error is final.
func (d *Disk) Do(batch []Work) error {
	wrote := false
	for _, w := range batch {
		if w.Append == nil {
			continue
		}
		if err := d.applyAppend(w.Append); err != nil {
			return err
		}
		wrote = wrote || w.Append.Cut || len(w.Append.Segments) > 0
	}
	if wrote && d.Mode == SyncCommit {
		if err := d.Ledger.Sync(); err != nil {
			return err
		}
	}
	return nil
}

// Complete tells the ledger files what is committed, which may end and rename some of them. It runs
// after WriteBatch and after the appends were reported, so that no client waits for it.
func (d *Disk) Complete(batch []Work) error {
	var commit ledger.Seqno
	opened := false
	for _, w := range batch {
		commit, opened = max(commit, w.Commit), opened || w.Opened
	}
	if err := d.Ledger.Commit(commit); err != nil || !opened {
		return err
	}
	return d.Ledger.EndRecovery()
}

func (d *Disk) applyAppend(a *Append) error {
	if a.Cut && a.To+1 < d.Ledger.Next() {
		if err := d.Ledger.Truncate(a.To); err != nil {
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

// Behind returns the number of bytes that a loss of power would lose, in mode SyncAsync.
func (d *Disk) Behind() int {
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
