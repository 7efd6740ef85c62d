package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/consensus"
	governing "concordat/governance/recovery"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/recovery/election"
	"concordat/node/recovery/lineage"
)

// Alone has the settings for nodes that reopen the service without members. The members must have
// allowed that.
type Alone struct {
	Address      string        // of this node, as Addresses has it
	Addresses    []string      // of all nodes that recover
	Retry, Limit time.Duration // see election.Vote
	Minority     bool
}

// Reopen ends a recovery without members: of the nodes that recover the service, the one with the
// longest ledger opens it. If anything speaks against that, the members decide.
func (b *Beginning) Reopen(ctx context.Context, last ledger.TxID) error {
	if b.Alone == nil {
		return nil
	}
	if b.bare {
		return b.leaveToMembers(errors.New("it began with a snapshot, without a ledger"))
	}
	tx := b.Ledger().Begin()
	err := governing.Unattended(tx)
	tx.Release()
	if err != nil {
		return b.leaveToMembers(err)
	}
	vote, err := b.vote(last)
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
		return goesOn(chosen)
	}
	b.Log.Info("recovery: this node goes on with the service, without members")
	return b.openAlone(ctx, vote)
}

// vote returns this node's part in the election of the node that goes on. It has the vote and the
// veto from before a restart.
func (b *Beginning) vote(last ledger.TxID) (*election.Vote, error) {
	a, dir := b.Alone, b.Dir
	v := b.asker()
	self := &v.Self
	self.Service, self.Created = keys.CertKeyID(b.Previous), governing.Behind(last)
	self.Key = lineage.KeyOf(b.ServiceCert)
	self.Nodes, self.Members, self.Late = len(v.Others)+1, b.members,
		election.Late(a.Addresses, self.Address, b.places)
	record, err := election.ReadRecord(dir, self.Service)
	self.Recall(record, b.left)
	v.Save = func(r election.Record) error { return r.Write(dir) }
	v.Show = func(shown election.Ballot) { b.ballot.Store(&shown) }
	v.Over = func() bool {
		s, err := b.service()
		return err != nil || s.Status != tables.ServiceRecovering
	}
	return v, err
}

// asker returns as much of a Vote as it takes to ask the other nodes.
func (b *Beginning) asker() *election.Vote {
	a := b.Alone
	return &election.Vote{
		Self:   election.Candidate{Address: a.Address, Known: election.Known{Services: b.services}},
		Others: election.Others(a.Addresses, a.Address), Retry: a.Retry, Limit: a.Limit,
		Minority: a.Minority, Ask: election.Network, Log: b.Log,
	}
}

func goesOn(chosen election.Candidate) error {
	return fmt.Errorf("recovery: %s goes on with the service, whose ledger reaches up to %d there: start this node again with command Join and that node's service certificate", chosen.Address, chosen.Created.Seqno-1)
}

// giveWay returns an error if another node also reopened the service alone at the same moment, and
// goes on with it.
func (r *Recovery) giveWay(ctx context.Context) error {
	vote := r.alone.Load()
	if vote == nil {
		return nil
	}
	chosen, err := vote.Sole(ctx)
	if err == nil && chosen.Address != vote.Self.Address {
		err = goesOn(chosen)
	}
	return err
}

// openAlone opens the service as soon as this node is the primary, unless members open it first.
func (b *Beginning) openAlone(ctx context.Context, vote *election.Vote) error {
	tick := time.NewTicker(openEvery)
	defer tick.Stop()
	for said := false; !b.Open(); {
		if b.Ledger().CanReplicate() {
			if err := b.tryAlone(ctx, vote); !passes(err) {
				return err
			}
			b.alone.Store(nil) // the transaction failed
		} else if !said {
			said = true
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

func (b *Beginning) tryAlone(ctx context.Context, vote *election.Vote) error {
	tx := b.Ledger().Begin()
	if err := governing.Reopen(tx, b.unsealHere); err != nil {
		tx.Release()
		return b.leaveToMembers(err)
	}
	b.alone.Store(vote) // before the transaction can have an effect, see giveWay
	id, err := b.Ledger().Submit(tx, consensus.SubmitOptions{})
	if err != nil {
		return err
	}
	return b.Ledger().WaitCommitted(ctx, id)
}

// passes reports whether a transaction failed for a reason that may soon be gone.
func passes(err error) bool {
	return slices.ContainsFunc([]error{
		consensus.ErrConflict, consensus.ErrNotPrimary, consensus.ErrTooManyPending,
		consensus.ErrReconfiguring, consensus.ErrInvalid, consensus.ErrStopped,
	}, func(later error) bool { return errors.Is(err, later) })
}

func (b *Beginning) leaveToMembers(why error) error {
	// not open yet
	if !errors.Is(why, governing.ErrNotWaiting) && !errors.Is(why, election.ErrOver) {
		b.Log.Warn("recovery: this node does not open the service alone: members do", "err", why)
		if shown := b.ballot.Load(); shown != nil {
			shown := *shown
			shown.Waiting =
				"this node cannot open the service alone, for the reason in its log: members do"
			b.ballot.Store(&shown)
		}
	}
	return nil
}
