// useroverlaps.go ends a user's former certificate once the new one is used. That may be in a read,
// or on a backup, so the request itself cannot write it.

package cluster

import (
	"context"
	"errors"
	"time"

	"concordat/consensus"
	"concordat/consensus/channel"
	"concordat/governance/tables"
	"concordat/ledger/base/retry"
	"concordat/ledger/kv"
	"concordat/node/cluster/peer"
)

const (
	// overlapEndInterval is how often a node tries to end the overlaps of which it knows a use.
	overlapEndInterval = time.Second
	// overlapCallTimeout bounds one round of reports to the primary.
	overlapCallTimeout = 10 * time.Second
)

// NoteSuccessorUsed notes that a user has shown the new certificate of an overlap. It does not
// wait. There is at most one note for each row that members voted for.
func (c *Cluster) NoteSuccessorUsed(id string) { c.usedSuccessors.LoadOrStore(id, nil) }

// endUsedOverlaps keeps each note until the end of its overlap is committed, so that neither a lost
// report nor an election forgets a use.
func (c *Cluster) endUsedOverlaps(ctx context.Context) {
	retry.Every(ctx, overlapEndInterval, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, overlapCallTimeout)
		defer cancel()
		c.usedSuccessors.Range(func(key, _ any) bool {
			id, _ := key.(string)
			if err := c.endOverlap(ctx, id); err != nil {
				c.cfg.Log.Debug("ending a user's former certificate: trying again", "err", err)
			}
			return ctx.Err() == nil
		})
	})
}

// endOverlap takes one step towards the end of the overlap whose new certificate has an id.
func (c *Cluster) endOverlap(ctx context.Context, id string) error {
	r := c.cfg.Ledger()
	committed := r.Committed().Seqno // before Begin, see membership.IsRowCommitted
	tx := r.Begin()
	account, lasts := findOverlapOf(tx, id)
	if lasts && r.CanReplicate() {
		tables.UserOverlaps.Delete(tx, account)
		_, err := r.Submit(tx, consensus.SubmitOptions{})
		return err
	}
	changed, known := tx.Map(tables.UsersOverlaps).Modified()
	tx.Release()
	if lasts {
		return c.reportSuccessorUsed(ctx, id)
	}
	if known && changed <= committed {
		c.usedSuccessors.Delete(id)
	}
	return nil
}

// findOverlapOf returns the account of a certificate, and whether it is the new one of an overlap.
func findOverlapOf(tx *kv.Tx, id string) (account string, found bool) {
	account = tables.AccountOf(tx, id)
	row, found, err := tables.UserOverlaps.Get(tx, account)
	return account, found && err == nil && row.Successor == id
}

func (c *Cluster) reportSuccessorUsed(ctx context.Context, id string) error {
	primary, _ := c.Nodes.PrimaryID()
	address, known := c.findAddress(primary)
	if !known {
		return errors.New("no other node is known to be the primary")
	}
	return c.manager.Call(ctx, address, peer.KindSuccessorUsed, []byte(id),
		func([]byte) error { return nil })
}

func (s peerServer) handleSuccessorUsed(_ context.Context, _ *channel.Remote, _ peer.Level,
	req []byte, _ peer.ResponseWriter) error {
	tx := s.state.Begin()
	defer tx.Release()
	if _, found := findOverlapOf(tx, string(req)); found {
		s.NoteSuccessorUsed(string(req))
	}
	return nil
}
