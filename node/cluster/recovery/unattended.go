package recovery

import (
	"context"
	"errors"
	"slices"
	"time"

	"concordat/consensus"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/recovery/lineage"
)

// Reopen ends a recovery without members: of the nodes that recover the service, the one with the
// longest ledger opens it. If anything speaks against that, the members decide.
func (b *PublicRecovery) Reopen(ctx context.Context, last ledger.TxID) error {
	if b.Unattended == nil {
		return nil
	}
	if b.snapshotOnly {
		return b.leaveToMembers(errors.New("it began with a snapshot, without a ledger"))
	}
	tx := b.Ledger().Begin()
	err := recoverytx.CheckUnattendedAllowed(tx)
	tx.Release()
	if err != nil {
		return b.leaveToMembers(err)
	}
	voter, err := b.newVoter(last)
	if err == nil {
		err = voter.Elect(ctx)
	}
	switch _, isOutvoted := errors.AsType[*boot.OutvotedError](err); {
	case isOutvoted || ctx.Err() != nil:
		return err
	case err != nil:
		return b.leaveToMembers(err)
	}
	b.Log.Info("recovery: this node goes on with the service, without members")
	return b.openUnattended(ctx, voter)
}

// newVoter returns this node's part in the election, with its pledge from before a restart.
func (b *PublicRecovery) newVoter(last ledger.TxID) (*boot.Voter, error) {
	service := b.services.Newest().Key
	pledge, err := boot.ReadPledge(b.Dir, service)
	if err != nil {
		return nil, err
	}
	v := b.Unattended.NewVoter(boot.Candidacy{
		Node: b.NodeID, Successor: lineage.KeyOf(b.ServiceCert), Services: b.services, Last: last,
		Leftovers: *b.leftovers, Trusted: b.oldNodeCount, Published: b.oldRPCAddresses,
		Sealed: b.hasSealed, Pledge: pledge,
	})
	v.Store = func(p boot.Pledge) error { return p.Write(b.Dir, service) }
	v.Publish = func(a boot.Answer) { b.answer.Store(&a) }
	v.IsOver, v.Log = b.hasBegunToOpen, b.Log
	return v, nil
}

func (r *Recovery) hasBegunToOpen() bool {
	s, err := r.readServiceInfo()
	return err != nil || s.Status != tables.ServiceRecovering
}

// BootAnswer returns what others see of this node's part in the election of a node that reopens the
// service without members. ok is false before that election, and once the node has all its state.
func (r *Recovery) BootAnswer() (a boot.Answer, ok bool) {
	published := r.answer.Load()
	if published == nil || !r.InProgress() {
		return a, false
	}
	if a = *published; r.hasBegunToOpen() {
		a.Phase = boot.Unsealing
	}
	return a, true
}

// ShownVeto returns this node's veto in that election, nil if it has none.
func (r *Recovery) ShownVeto() *boot.ShownVeto {
	a, _ := r.BootAnswer()
	return a.ShowVeto()
}

// checkSoleOpener returns an error if another node also reopened the service alone at the same
// moment, and continues it.
func (r *Recovery) checkSoleOpener(ctx context.Context) error {
	if voter := r.elected.Load(); voter != nil {
		return voter.Confirm(ctx)
	}
	return nil
}

// openUnattended opens the service as soon as this node is the primary, unless members open it
// first.
func (b *PublicRecovery) openUnattended(ctx context.Context, voter *boot.Voter) error {
	tick := time.NewTicker(openRetryInterval)
	defer tick.Stop()
	for logged := false; !b.Open(); {
		if b.Ledger().CanReplicate() {
			if err := b.tryOpenUnattended(ctx, voter); !isTransient(err) {
				return err
			}
			b.elected.Store(nil) // the transaction failed
		} else if !logged {
			logged = true
			b.Log.Warn("recovery: another node leads now; this one opens the service when it leads again, or members do it before")
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
	return nil
}

func (b *PublicRecovery) tryOpenUnattended(ctx context.Context, voter *boot.Voter) error {
	tx := b.Ledger().Begin()
	if err := recoverytx.Reopen(tx, b.unsealLocally); err != nil {
		tx.Release()
		return b.leaveToMembers(err)
	}
	b.elected.Store(voter) // before the transaction can have an effect, see checkSoleOpener
	id, err := b.Ledger().Submit(tx, consensus.SubmitOptions{})
	if err != nil {
		return err
	}
	return b.Ledger().WaitCommitted(ctx, id)
}

// isTransient reports whether a transaction failed for a transient reason.
func isTransient(err error) bool {
	return slices.ContainsFunc([]error{
		consensus.ErrConflict, consensus.ErrNotPrimary, consensus.ErrTooManyPending,
		consensus.ErrReconfiguring, consensus.ErrInvalid, consensus.ErrStopped,
	}, func(transient error) bool { return errors.Is(err, transient) })
}

func (b *PublicRecovery) leaveToMembers(why error) error {
	// not open yet
	if !errors.Is(why, recoverytx.ErrNotWaiting) && !errors.Is(why, boot.ErrOver) {
		b.Log.Warn("recovery: this node does not open the service alone: members do", "err", why)
		if published := b.answer.Load(); published != nil {
			published := *published
			published.WaitingFor =
				"this node cannot open the service alone, for the reason in its log: members do"
			b.answer.Store(&published)
		}
	}
	return nil
}
