package recovery

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"path/filepath"

	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/storage/snapshots"
)

// PublishLineage lets other nodes see the service that this one is told to join or recover, and the
// services in its ledger files, which it returns. None of them then reopens an older service.
func (r *Recovery) PublishLineage(named *x509.Certificate, dir string,
	archives []string) (l lineage.Lineage) {
	key := keys.CertKeyID(named)
	r.advertised.Store(&lineage.Known{Named: key})
	if d, err := openLedger(dir, archives); err == nil { // else joining or recovering reports it
		l = lineage.ReadLedger(d)
	}
	r.advertised.Store(&lineage.Known{Named: key, Services: l.Abridged()})
	return l
}

// PublishServices does the same for a node that is told no service, and has read its files.
func (r *Recovery) PublishServices(l lineage.Lineage) {
	r.advertised.Store(&lineage.Known{Services: l.Abridged()})
}

func openLedger(dir string, archives []string) (*chunk.Dir, error) {
	return chunk.OpenDir(chunk.ReadableArchives(append([]string{dir}, archives...))...)
}

// Lineage returns what other nodes see of the services in this node's files. It returns nil once
// the service is open, which says more.
func (r *Recovery) Lineage() *lineage.Known {
	if r.Open() {
		return nil
	}
	return r.advertised.Load()
}

// Notice returns the same as JSON, for a node that cannot serve /node/state yet.
func (r *Recovery) Notice() []byte {
	text, _ := json.Marshal(map[string]any{"lineage": r.Lineage()}) // texts and numbers cannot fail
	return text
}

// completeLineage completes the lineage from the ledger that was read, and looks for a later
// service in this node's other files. It must be done before the node shows a ledger: see
// boot.Veto.
func (b *PublicRecovery) completeLineage(ctx context.Context) error {
	tx := b.state.Begin()
	row, _, err := tables.Service.Get(tx)
	unattended := recoverytx.CheckUnattendedAllowed(tx) == nil
	b.hasSealed = b.Unattended != nil && b.Sealed != nil && b.Sealed.HasNewest(tx)
	tx.Release()
	if err != nil {
		return err
	}
	b.leftovers = &lineage.Leftovers{}
	if unattended && !b.InheritsSeats { // a boot has read them
		if err := b.readLeftovers(ctx); err != nil {
			return err
		}
	}
	b.leftovers.Add(b.services.Newest(), b.Dir) // a later one may have had no signature here yet
	b.services = b.services.With(lineage.FromRow(&row))
	if b.leftovers.Supersedes(b.services) {
		b.Log.Warn("recovery: a later service was opened, and this recovery lacks it: stop this node, and recover from a ledger of that service",
			"shown_by", b.leftovers.File, "recovery_count", b.leftovers.Newest.Generation)
	}
	b.advertised.Store(&lineage.Known{Services: b.leftovers.Extend(b.services).Abridged()})
	return nil
}

// readLeftovers reads the ledger files that the recovery left out, and the snapshots that it
// skipped.
func (b *PublicRecovery) readLeftovers(ctx context.Context) error {
	d, err := openLedger(b.Dir, b.Archives)
	if err != nil {
		return err
	}
	if b.leftovers, err = lineage.ScanLeftovers(ctx, b.Dir, d); err != nil {
		return err
	}
	list, err := snapshots.Find(b.Snapshots, 0)
	for _, path := range list {
		if from := b.startSnapshot.Load(); from != nil &&
			filepath.Base(from.Path) == filepath.Base(path) {
			break
		}
		if l, err := snapshots.Load(path, 0); err == nil {
			l.Close()
			b.leftovers.AddSnapshot(&l.Snapshot.State, path)
		}
	}
	return err
}

// awaitPeerVetoes delays the end of a node that cannot recover its ledger, while other nodes could
// reopen an older service because it is silent.
func (b *PublicRecovery) awaitPeerVetoes(ctx context.Context, why error) {
	if b.Unattended == nil || b.services.Newest().Generation == 0 || ctx.Err() != nil {
		return
	}
	b.Log.Error("recovery: this node cannot recover its ledger; it ends once the other nodes know of its service, so that they reopen no older one", "err", why)
	b.Unattended.NewVoter(boot.Candidacy{Services: b.services}).AwaitVetoes(ctx)
}
