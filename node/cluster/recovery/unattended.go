package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/consensus"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/cluster/recovery/election"
	"concordat/node/cluster/recovery/lineage"
)

// SelfHealing has the settings for nodes that reopen the service without members. The members must
// have allowed that.
type SelfHealing struct {
	Address             string        // of this node, as Addresses has it
	Addresses           []string      // of all nodes that recover
	RetryDelay, Timeout time.Duration // see election.Vote
	Minority            bool
}

// Reopen ends a recovery without members: of the nodes that recover the service, the one with the
// longest ledger opens it. If anything speaks against that, the members decide.
func (b *PublicRecovery) Reopen(ctx context.Context, last ledger.TxID) error {
	if b.SelfHealing == nil {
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
	vote, err := b.newElection(last)
	if err != nil {
		return b.leaveToMembers(err)
	}
	chosen, err := vote.Run(ctx)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return b.leaveToMembers(err)
	case chosen.Address != vote.Self.Address:
		return otherElectedError(chosen)
	}
	b.Log.Info("recovery: this node goes on with the service, without members")
	return b.openUnattended(ctx, vote)
}

// newElection returns this node's part in the election of the node that goes on. It has the vote
// and the veto from before a restart.
func (b *PublicRecovery) newElection(last ledger.TxID) (*election.Vote, error) {
	a, dir := b.SelfHealing, b.Dir
	v := b.newPoller()
	self := &v.Self
	self.Service, self.Created = keys.CertKeyID(b.Previous), recoverytx.FirstTxIDAfter(last)
	self.Key = lineage.KeyOf(b.ServiceCert)
	self.Nodes, self.Members, self.Late = len(v.Others)+1, b.oldNodeCount,
		election.IsLate(a.Addresses, self.Address, b.oldRPCAddresses)
	record, err := election.ReadRecord(dir, self.Service)
	self.Restore(record, b.leftovers)
	v.Save = func(r election.Record) error { return r.Write(dir) }
	v.Publish = func(published election.Ballot) { b.ballot.Store(&published) }
	v.Over = func() bool {
		s, err := b.readServiceInfo()
		return err != nil || s.Status != tables.ServiceRecovering
	}
	return v, err
}

// newPoller returns as much of a Vote as it takes to poll the other nodes.
func (b *PublicRecovery) newPoller() *election.Vote {
	a := b.SelfHealing
	return &election.Vote{
		Self:   election.Candidate{Address: a.Address, Known: election.Known{Services: b.services}},
		Others: election.OtherAddresses(a.Addresses, a.Address), RetryDelay: a.RetryDelay,
		Timeout:  a.Timeout,
		Minority: a.Minority, Probe: election.ProbeHTTP, Log: b.Log,
	}
}

func otherElectedError(chosen election.Candidate) error {
	return fmt.Errorf("recovery: %s goes on with the service, whose ledger reaches up to %d there: start this node again with command Join and that node's service certificate", chosen.Address, chosen.Created.Seqno-1)
}

// checkSoleOpener returns an error if another node also reopened the service alone at the same
// moment, and continues it.
func (r *Recovery) checkSoleOpener(ctx context.Context) error {
	vote := r.selfHealingVote.Load()
	if vote == nil {
		return nil
	}
	chosen, err := vote.CheckSole(ctx)
	if err == nil && chosen.Address != vote.Self.Address {
		err = otherElectedError(chosen)
	}
	return err
}

// openUnattended opens the service as soon as this node is the primary, unless members open it
// first.
func (b *PublicRecovery) openUnattended(ctx context.Context, vote *election.Vote) error {
	tick := time.NewTicker(openRetryInterval)
	defer tick.Stop()
	for logged := false; !b.Open(); {
		if b.Ledger().CanReplicate() {
			if err := b.tryOpenUnattended(ctx, vote); !isTransient(err) {
				return err
			}
			b.selfHealingVote.Store(nil) // the transaction failed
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

func (b *PublicRecovery) tryOpenUnattended(ctx context.Context, vote *election.Vote) error {
	tx := b.Ledger().Begin()
	if err := recoverytx.Reopen(tx, b.unsealLocally); err != nil {
		tx.Release()
		return b.leaveToMembers(err)
	}
	b.selfHealingVote.Store(vote) // before the transaction can have an effect, see checkSoleOpener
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
	if !errors.Is(why, recoverytx.ErrNotWaiting) && !errors.Is(why, election.ErrOver) {
		b.Log.Warn("recovery: this node does not open the service alone: members do", "err", why)
		if published := b.ballot.Load(); published != nil {
			published := *published
			published.Waiting =
				"this node cannot open the service alone, for the reason in its log: members do"
			b.ballot.Store(&published)
		}
	}
	return nil
}
