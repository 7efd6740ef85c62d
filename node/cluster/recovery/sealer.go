package recovery

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"concordat/ledger/base/retry"
	"concordat/ledger/secret"
)

// SecretSource returns a ledger secret and the id of its service, or nil for none.
type SecretSource func(ctx context.Context) (service string, l *secret.Link, err error)

// SecretSealer seals each new ledger secret for this machine, twice. The early file is written as
// soon as the node has the secret, because power may fail right after the commit. The lasting file
// replaces it when the secret is committed in an open service.
type SecretSealer struct {
	Vault *Vault
	Log   *slog.Logger
	// committed gives the newest committed secret of an open service, and latest the newest one
	// that the node knows.
	committed, latest SecretSource
	wake, wakeEarly   chan struct{}

	// mu is held while a file is written. It guards what the last file of each kind has.
	mu             sync.Mutex
	lasting, early secret.Link
	service        string // of lasting
}

// NewSecretSealer returns a SecretSealer that does nothing before Run and RunEarly.
func NewSecretSealer(v *Vault, committed, latest SecretSource, log *slog.Logger) *SecretSealer {
	return &SecretSealer{
		Vault: v, Log: log, committed: committed, latest: latest,
		wake: make(chan struct{}, 1), wakeEarly: make(chan struct{}, 1),
	}
}

// Wake makes the SecretSealer check for a new secret. It never blocks. A nil SecretSealer does
// nothing.
func (k *SecretSealer) Wake() {
	if k != nil {
		signal(k.wake)
		signal(k.wakeEarly)
	}
}

// signal fills a channel with one slot, unless it is full.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// sealRetryDelay is how long a SecretSealer waits after a failure.
const sealRetryDelay = 10 * time.Second

// Run writes the lasting files until ctx ends.
func (k *SecretSealer) Run(ctx context.Context) {
	var checks sync.WaitGroup
	defer checks.Wait()
	checks.Go(func() { retry.Every(ctx, checkInterval, k.checkLasting) })
	k.repeat(ctx, k.wake, k.sealCommitted)
}

// checkInterval is the time between two looks at the lasting file.
const checkInterval = 2 * time.Second

// checkLasting writes the lasting file again if the next start could not open it.
func (k *SecretSealer) checkLasting(context.Context) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.lasting.Secret == nil {
		return
	}
	_, fault := k.Vault.Open(k.service, k.lasting.Start)
	if fault != nil && k.Vault.Store(k.service, k.lasting) == nil { // else `status` tells
		k.Log.Warn("the sealed ledger secret was lost, and is sealed again: check its storage",
			"because", fault)
	}
}

// RunEarly writes the early files until ctx ends. It never waits for a commit.
func (k *SecretSealer) RunEarly(ctx context.Context) { k.repeat(ctx, k.wakeEarly, k.sealLatest) }

// repeat calls seal at once and after each wake. If a secret cannot be sealed, it only logs a
// warning, because the members' recovery shares open the secret, too.
func (k *SecretSealer) repeat(ctx context.Context, wake chan struct{},
	seal func(context.Context) error) {
	for {
		again := (<-chan time.Time)(nil)
		if err := seal(ctx); err != nil && ctx.Err() == nil {
			k.Log.Warn("output_files.sealed_ledger_secret_location: the newest ledger secret is not sealed; until it is, a recovery needs the members' shares", "err", err)
			again = time.After(sealRetryDelay)
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-again:
		}
	}
}

func (k *SecretSealer) sealCommitted(ctx context.Context) error {
	service, l, err := k.committed(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil || l == nil || l.Start == k.lasting.Start {
		return err
	}
	if err := k.Vault.Store(service, *l); err != nil {
		return err
	}
	k.lasting, k.service = *l, service
	k.Vault.pruneEarly(l.Start)
	k.Log.Info("the newest ledger secret is sealed for this machine", "from", l.Start,
		"folder", k.Vault.Dir)
	return nil
}

func (k *SecretSealer) sealLatest(ctx context.Context) error {
	service, l, err := k.latest(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil || l == nil || l.Start <= k.lasting.Start || isSameLink(k.early, *l) {
		return err
	}
	if err := k.Vault.storeEarly(service, *l); err != nil {
		return err
	}
	k.early = *l
	return nil
}

// isSameLink compares the secrets too: after a rollback another one may begin at the same seqno.
func isSameLink(sealed, l secret.Link) bool {
	return sealed.Secret != nil && sealed.Start == l.Start && sealed.Secret.Equal(l.Secret)
}
