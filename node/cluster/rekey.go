package cluster

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// rekeyTriggerTables are the tables that say who has a right to the ledger secret, and who holds
// it.
var rekeyTriggerTables = []string{
	tables.ServiceInfoTable, tables.NodesInfo, tables.MembersInfo, tables.MembersEncryption,
	tables.RecoverySharesTable, tables.SecretOutdatedTable, tables.AuthorityTable,
}

// Sequencer is consensus as a Rekeyer needs it.
type Sequencer interface {
	CanReplicate() bool
	Begin() *kv.Tx
	// Submit sequences a transaction and releases it.
	Submit(*kv.Tx) (ledger.TxID, error)
}

// Renew writes a new ledger secret if one is needed, and returns the reason. It returns "" if none
// is needed.
type Renew func(*kv.Tx) (why string, err error)

// Rekeyer confines the ledger secret to those whom the members chose: while this node is the
// primary, it replaces the secret when somebody who can open it has lost the right to it.
type Rekeyer struct {
	renew     Renew
	log       *slog.Logger
	wake      chan struct{}
	lastError string // the last reason why it could not be done; owned by Run
}

// NewRekeyer returns a Rekeyer; Run makes it work.
func NewRekeyer(renew Renew, log *slog.Logger) *Rekeyer {
	return &Rekeyer{renew: renew, log: log, wake: make(chan struct{}, 1)}
}

// RegisterHooks wakes the Rekeyer when the state changes, also by a rollback: an election can take
// back a new secret.
func (r *Rekeyer) RegisterHooks(state *kv.Store) {
	for _, table := range rekeyTriggerTables {
		state.OnApply(table, func(ledger.TxID, ledger.MapWrites) { r.Wake() })
	}
	state.OnRollback(func(ledger.Seqno) { r.Wake() })
}

// Wake makes the Rekeyer check again. It never blocks and may be called under any lock.
func (r *Rekeyer) Wake() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// rekeyRetryDelay is the delay after a transaction that was not sequenced, and while this node is
// not the primary: no hook reports when it becomes one.
const rekeyRetryDelay = time.Second

var errNotPrimary = errors.New("another node leads")

// Run works until ctx ends. It is one goroutine.
func (r *Rekeyer) Run(ctx context.Context, l Sequencer) {
	for {
		var retryTimer <-chan time.Time
		if err := r.rekeyIfNeeded(l); err != nil {
			if !errors.Is(err, errNotPrimary) {
				r.log.Info("replacing the ledger secret: trying again", "err", err)
			}
			retryTimer = time.After(rekeyRetryDelay)
		}
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-retryTimer:
		}
	}
}

// rekeyIfNeeded makes one attempt. What the tables forbid is no error: a change of them wakes
// the Rekeyer again.
func (r *Rekeyer) rekeyIfNeeded(l Sequencer) error {
	if !l.CanReplicate() {
		return errNotPrimary
	}
	tx := l.Begin()
	why, err := r.renew(tx)
	if err == nil {
		err = tx.Err()
	}
	if err != nil || why == "" {
		tx.Release()
		r.logBlocked(why, err)
		return nil
	}
	id, err := l.Submit(tx)
	if err != nil {
		return err
	}
	r.lastError = ""
	r.log.Info("the ledger has a new secret", "why", why, "tx", id.String())
	return nil
}

// logBlocked logs once what members have to correct.
func (r *Rekeyer) logBlocked(why string, err error) {
	if err == nil {
		r.lastError = ""
		return
	}
	if text := err.Error(); text != r.lastError {
		r.lastError = text
		r.log.Error("the ledger needs a new secret and cannot get one yet: members have to mend this with a proposal (set_member, or set_recovery_threshold)", "why", why, "err", err)
	}
}
