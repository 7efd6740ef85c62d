package recovery

import (
	"context"
	"log/slog"
	"time"

	"concordat/ledger"
	"concordat/ledger/secret"
)

// SecretSealer seals each new ledger secret of an open service for this machine.
type SecretSealer struct {
	Vault *Vault
	// Newest returns the newest committed ledger secret and the id of its service. It returns nil
	// while the service is not open.
	Newest     func(ctx context.Context) (service string, l *secret.Link, err error)
	Log        *slog.Logger
	wake       chan struct{}
	lastSealed ledger.Seqno
}

// NewSecretSealer returns a SecretSealer that does nothing before Run.
func NewSecretSealer(v *Vault, newest func(context.Context) (string, *secret.Link, error),
	log *slog.Logger) *SecretSealer {
	return &SecretSealer{Vault: v, Newest: newest, Log: log, wake: make(chan struct{}, 1)}
}

// Wake makes the SecretSealer check for a new secret. It never blocks. A nil SecretSealer does
// nothing.
func (k *SecretSealer) Wake() {
	if k == nil {
		return
	}
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// sealRetryDelay is how long a SecretSealer waits after a failure.
const sealRetryDelay = 10 * time.Second

// Run seals secrets until ctx ends. If a secret cannot be sealed, it only logs a warning, because
// the members' recovery shares open the secret, too.
func (k *SecretSealer) Run(ctx context.Context) {
	for {
		retry := (<-chan time.Time)(nil)
		if err := k.sealNewest(ctx); err != nil && ctx.Err() == nil {
			k.Log.Warn("output_files.sealed_ledger_secret_location: the newest ledger secret is not sealed; until it is, a recovery needs the members' shares", "err", err)
			retry = time.After(sealRetryDelay)
		}
		select {
		case <-ctx.Done():
			return
		case <-k.wake:
		case <-retry:
		}
	}
}

func (k *SecretSealer) sealNewest(ctx context.Context) error {
	service, l, err := k.Newest(ctx)
	if err != nil || l == nil || l.Start == k.lastSealed {
		return err
	}
	if err := k.Vault.Store(service, *l); err != nil {
		return err
	}
	k.lastSealed = l.Start
	k.Log.Info("the newest ledger secret is sealed for this machine", "from", l.Start,
		"folder", k.Vault.Dir)
	return nil
}
