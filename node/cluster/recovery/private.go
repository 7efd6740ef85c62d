package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"concordat/consensus"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
	"concordat/ledger/secret"
	"concordat/node/cluster/recovery/private"
	"concordat/node/storage/snapshots"
)

// ReadPrivate reads the private part of the ledger into the state. The node must have the old
// ledger secrets. It returns an error if another node continues the service.
func (r *Recovery) ReadPrivate(ctx context.Context) error {
	if err := r.checkSoleOpener(ctx); err != nil {
		return err
	}
	if err := r.readPrivate(ctx); err != nil {
		return fmt.Errorf("recovery: reading the private ledger: %w", err)
	}
	r.phase.Store(phaseComplete)
	return nil
}

// readPrivate reads the private part up to a committed transaction, and puts it below all newer
// changes. Meanwhile an open transaction at that point keeps the state from flushing newer changes.
func (r *Recovery) readPrivate(ctx context.Context) error {
	tx, err := r.pinCommitted(ctx)
	if err != nil {
		return err
	}
	defer tx.Release()
	replay := &private.Replay{
		Dir: r.PrivateDir, Entries: r.Ledger().ReadRange,
		Secrets: prefix.ChainSecrets{Chain: r.Gov.Secrets}, Last: tx.SnapshotID(),
		ViewAt:     func(s ledger.Seqno) ledger.View { v, _ := r.Ledger().ViewAt(s); return v },
		OnProgress: r.setProgress,
	}
	if from := r.startSnapshot.Load(); from != nil {
		defer from.Close()
		if replay.Snapshot, err = r.openPrivateSnapshot(from); err != nil {
			return err
		}
		r.startSnapshot.Store(nil)
	}
	shadow, err := replay.Run(ctx)
	if err != nil {
		return err
	}
	return errors.Join(shadow.Graft(r.state), shadow.Close())
}

// pinCommitted begins a transaction on a state, and waits until that state is committed.
func (r *Recovery) pinCommitted(ctx context.Context) (*kv.Tx, error) {
	for {
		tx := r.Ledger().Begin()
		err := r.Ledger().WaitCommitted(ctx, tx.SnapshotID())
		if err == nil {
			return tx, nil
		}
		tx.Release()
		if ctx.Err() != nil || errors.Is(err, consensus.ErrStopped) {
			return nil, err
		}
	}
}

// openPrivateSnapshot opens the private part of the snapshot that the public state came from.
func (r *Recovery) openPrivateSnapshot(from *snapshots.Loaded) (*private.From, error) {
	s := from.Origin.Last.Seqno
	key, ok := r.Gov.Secrets.At(s)
	if !ok {
		return nil, fmt.Errorf("the shares open no ledger secret of %d, where %s begins",
			s, from.Path)
	}
	maps, err := from.Snapshot.Open(key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from.Path, err)
	}
	return &private.From{Origin: from.Origin, NextPart: snapshots.Batches(maps)}, nil
}

// openRetryInterval is the delay between two attempts to open the service.
const openRetryInterval = 50 * time.Millisecond

// openBlockedError is a reason in the tables why the service cannot be opened.
type openBlockedError struct{ error }

// OpenService opens the service as soon as this node is the primary, unless another node opens it.
// Several nodes may try, because the transaction depends on the service still being closed. If the
// members cannot get new recovery shares, because of a proposal they accepted meanwhile, it waits
// until they correct that.
func (r *Recovery) OpenService(ctx context.Context) {
	tick := time.NewTicker(openRetryInterval)
	defer tick.Stop()
	for lastError := ""; !r.Open(); {
		err := r.tryToOpen()
		if no := (openBlockedError{}); errors.As(err, &no) {
			if text := no.Error(); text != lastError {
				lastError = text
				r.Log.Error("recovery: the private ledger is read, and the service cannot be opened yet: members have to mend this with a proposal (set_member, and the member's ack)", "err", no.error)
			}
			err = nil
		}
		if err != nil {
			r.Fatal(fmt.Errorf("recovery: opening the service: %w", err))
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (r *Recovery) tryToOpen() error {
	l := r.Ledger()
	if !l.CanReplicate() {
		return nil
	}
	tx := l.Begin()
	info, _, err := tables.Service.Get(tx)
	if err != nil || info.Status != tables.ServiceWaiting {
		tx.Release()
		return err
	}
	if err := recoverytx.Finish(tx, r.Gov, r.lastOldSecret()); err != nil {
		tx.Release()
		return openBlockedError{err}
	}
	_, err = l.Submit(tx, consensus.SubmitOptions{ForceSnapshot: true, Awaited: true})
	if isTransient(err) {
		return nil
	}
	return err
}

// lastOldSecret returns the last ledger secret of the old service.
func (r *Recovery) lastOldSecret() (newest secret.Link) {
	for _, l := range r.Gov.Secrets.Links() {
		if l.Start <= r.last {
			newest = l
		}
	}
	return newest
}

// NewestSecret returns the newest ledger secret of an open service, once it is committed, and the
// id of the service. A SecretSealer seals it for the next recovery.
func (r *Recovery) NewestSecret(ctx context.Context) (service string, l *secret.Link, err error) {
	tx, err := r.pinCommitted(ctx)
	if err != nil {
		return "", nil, err
	}
	defer tx.Release()
	info, _, err := tables.Service.Get(tx)
	if err != nil || info.Status != tables.ServiceOpen {
		return "", nil, err
	}
	newest, _, err := recoverytx.NewestSecretLink(tx)
	if err != nil {
		return "", nil, err
	}
	for _, known := range r.Gov.Secrets.Links() {
		if known.Start == newest.Start {
			return r.Gov.ServiceKey.ID(), &known, nil
		}
	}
	return "", nil, fmt.Errorf("this node does not know the ledger secret from %d", newest.Start)
}

// LatestSecret returns the newest ledger secret that this node knows, and the id of the service. It
// may never be committed, and the service may never open.
func (r *Recovery) LatestSecret(context.Context) (service string, l *secret.Link, err error) {
	latest, ok := r.Gov.Secrets.Latest()
	if !ok {
		return "", nil, nil
	}
	return r.Gov.ServiceKey.ID(), &latest, nil
}
