// disk.go finds the position of a node's disk, whenever the power failed.

package boot

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"concordat/governance/recoverytx"
	"concordat/governance/tables"
)

// Disk is the best version of the ledger that a node's folders have.
type Disk struct {
	*replay
	folders *Folders
	// floor is the latest signature in any file. It is zero if the ledger does not replay.
	floor Position
}

// readDisk changes no file. The caller must close the result.
func readDisk(ctx context.Context, f *Folders, log *slog.Logger) *Disk {
	present, err := listFiles(f.Ledger)
	plain, marked := present.splitMarked()
	d := &Disk{replay: f.replayFiles(ctx, plain, log), folders: f}
	if err != nil {
		d.err = err
	}
	leftovers := append([]fileSet{marked}, listSetAside(f.Ledger)...)
	for _, files := range leftovers[1:] {
		// The power may have failed while a join moved files, which it does in any order.
		if whole := plain.over(files); d.isDamaged() && len(whole) > len(plain) {
			d.tryVersion(ctx, whole, log)
		}
	}
	if d.isDamaged() {
		return d // a version without all these files may lack what the damage hides
	}
	for _, files := range leftovers {
		d.tryLeftovers(ctx, files, plain.over(marked), log)
	}
	if d.err != nil {
		return d
	}
	d.floor = d.position
	for _, files := range append(leftovers, plain.from(d.files.lastFirst()+1)) {
		if p := files.from(d.files.lastFirst()).lastSigned(ctx, d.position); p.After(d.floor) {
			d.floor = p
		}
	}
	return d
}

// tryLeftovers takes files if they verifiably extend the ledger. Those that begin before its last
// file cannot, so they are never opened: old leftovers cost no time.
func (d *Disk) tryLeftovers(ctx context.Context, files, present fileSet, log *slog.Logger) {
	files = files.from(d.files.lastFirst())
	if len(files) == 0 || d.err == nil && !files.lastSigned(ctx, d.position).After(d.position) {
		return
	}
	// Later files of the directory belong to these if the power failed while they were moved. The
	// last one may be of a successor, and torn.
	all := files.over(d.files.over(present))
	versions := []fileSet{all, all.before(files.lastFirst() + 1), all.before(files.lastFirst())}
	for _, version := range slices.CompactFunc(versions, slices.Equal) {
		if d.tryVersion(ctx, version, log) {
			return
		}
	}
}

// tryVersion reports whether files replay, and takes them if they are the best so far.
func (d *Disk) tryVersion(ctx context.Context, files fileSet, log *slog.Logger) (replays bool) {
	next := d.folders.replayFiles(ctx, files, log)
	if replays = next.err == nil; replays && (d.err != nil || next.position.After(d.position)) {
		d.replay, next = next, d.replay
	}
	next.close()
	return replays
}

func (d *Disk) isDamaged() bool { return d.err != nil && !errors.Is(d.err, errNoLedger) }

func (r *replay) close() { _ = r.state.Close() } // it is only in memory

// Restore makes the files that were verified the ledger, before a successor continues it.
func (d *Disk) Restore() error { return d.files.restore(d.folders.Ledger) }

// Snapshot returns the snapshot that a successor begins with, "" for the first entry.
func (d *Disk) Snapshot() string {
	if d.snapshot == nil || !d.mayUnseal() && d.isWhole() {
		return ""
	}
	return d.snapshot.path
}

// mayUnseal reports whether a node that begins with the snapshot may unseal the secret without
// members: the ledger names that snapshot as its newest, or it was made with the newest secret.
func (d *Disk) mayUnseal() bool {
	if d.snapshot == nil {
		return true
	}
	tx := d.state.Begin()
	defer tx.Release()
	evidence, _, errEvidence := tables.Evidence.Get(tx)
	newest, _, errNewest := recoverytx.NewestSecretLink(tx)
	return errors.Join(errEvidence, errNewest) == nil &&
		(evidence.Hash == d.snapshot.digest || d.snapshot.seqno >= newest.Start)
}
