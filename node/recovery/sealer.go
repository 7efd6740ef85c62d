package recovery

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"concordat/ledger"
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
	mu           sync.Mutex
	lastingStart ledger.Seqno
	early        secret.Link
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
func (k *SecretSealer) Run(ctx context.Context) { k.repeat(ctx, k.wake, k.sealCommitted) }

// RunEarly writes the early files until ctx ends. It never waits for a commit.
func (k *SecretSealer) RunEarly(ctx context.Context) { k.repeat(ctx, k.wakeEarly, k.sealLatest) }

// repeat calls seal at once and after each wake. If a secret cannot be sealed, it only logs a
// warning, because the members' recovery shares open the secret, too.
func (k *SecretSealer) repeat(ctx context.Context, wake chan struct{},
	seal func(context.Context) error) {
	for {
		retry := (<-chan time.Time)(nil)
		if err := seal(ctx); err != nil && ctx.Err() == nil {
			k.Log.Warn("output_files.sealed_ledger_secret_location: the newest ledger secret is not sealed; until it is, a recovery needs the members' shares", "err", err)
			retry = time.After(sealRetryDelay)
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-retry:
		}
	}
}

func (k *SecretSealer) sealCommitted(ctx context.Context) error {
	service, l, err := k.committed(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil || l == nil || l.Start == k.lastingStart {
		return err
	}
	if err := k.Vault.Store(service, *l); err != nil {
		return err
	}
	k.lastingStart = l.Start
	k.Vault.pruneEarly(l.Start)
	k.Log.Info("the newest ledger secret is sealed for this machine", "from", l.Start,
		"folder", k.Vault.Dir)
	return nil
}

func (k *SecretSealer) sealLatest(ctx context.Context) error {
	service, l, err := k.latest(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil || l == nil || l.Start <= k.lastingStart || isSameLink(k.early, *l) {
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
