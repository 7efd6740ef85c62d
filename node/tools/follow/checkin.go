// checkin.go tells the nodes that the member's follower runs, and that it has seen the last change
// of the members. Nothing of it is on the ledger.

package follow

import (
	"context"
	"slices"
	"sync"
	"time"

	"concordat/governance/electorate"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/verified"
)

const (
	// CheckInInterval is the time between two check-ins that say the same.
	CheckInInterval = 5 * time.Second
	// checkInPollInterval is the time between two looks for something new to say.
	checkInPollInterval = 200 * time.Millisecond
)

// checkInSender checks in. One goroutine uses it.
type checkInSender struct {
	*Watcher
	// message is the signature of signer over said, nil until there is one. It is kept, so that a
	// vault is asked only after a change of the members or a recovery.
	signer  *signer
	said    witness.CheckIn
	message []byte
	ready   bool
	sentAt  time.Time
}

// checkIn sends a check-in if one is due. It speaks only of the root that is on the disk.
func (c *checkInSender) checkIn(ctx context.Context, running bool) {
	root := c.root.Load()
	signer, _ := c.chooseSigner() // statusReporter says why there is none
	if root == nil || signer == nil {
		return
	}
	next := nextCheckIn(c.said, root, &c.follower.view.Load().Electorate)
	ready := running && next.Seqno > 0 && len(*c.rootAlerts.Load()) == 0 &&
		len(root.Checkpoints()) == 0
	if c.signer == nil || c.signer.key != signer.key || next != c.said {
		c.signer, c.said, c.message = signer, next, nil
	} else if running && ready == c.ready && time.Since(c.sentAt) < CheckInInterval {
		return
	}
	c.ready, c.sentAt = ready, time.Now()
	if c.isMember() {
		c.signAndSend(ctx)
	}
}

// nextCheckIn returns what a follower with a root says. One that knows of another service vouches
// for nothing, since it may have approved an older copy already.
func nextCheckIn(last witness.CheckIn, root *witness.Root, h *electorate.History) witness.CheckIn {
	isOther := func(c witness.Checkpoint) bool { return c.Service != root.Service }
	switch {
	case slices.ContainsFunc(root.Checkpoints(), isOther):
		return witness.CheckIn{Service: root.Service}
	case last.Service == root.Service && last.Seqno > 0 && last.Seqno >= h.Written:
		return last
	}
	return witness.CheckIn{Service: root.Service, Seqno: root.ID.Seqno}
}

func (c *checkInSender) isMember() (listed bool) {
	c.follower.State(func(tx *kv.Tx) { listed = tables.MemberCerts.Has(tx, c.memberID()) })
	return listed
}

// signAndSend tells all nodes, so that none of them alone has to remember it.
func (c *checkInSender) signAndSend(ctx context.Context) {
	nodes, _ := c.listNodes(c.said.Service)
	if c.message == nil && len(nodes) > 0 {
		limited, cancel := context.WithTimeout(ctx, signTimeout)
		defer cancel()
		seal, err := c.signer.seal(limited, cose.TypeCheckIn, c.said.Marshal())
		if err != nil {
			return // `concordat status` then misses this follower, which could not approve either
		}
		c.message = seal.Message
	}
	ready := c.ready && c.follower.acceptsEvidence()
	var calls sync.WaitGroup
	for _, node := range nodes {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, node.source.requestTimeout())
			defer cancel()
			// Nodes that are down have their own alert, and older ones take no check-in.
			_ = node.Client.CheckIn(ctx, c.memberID(), c.message, ready)
		})
	}
	calls.Wait()
}

// acceptsEvidence reports false if the follower is known to refuse the evidence of a trusted node,
// and so each recovery with that node. It tries again, since its flags may have changed.
func (f *Follower) acceptsEvidence() bool {
	isRefused := func(e verified.Evidence) bool {
		var row tables.NodeInfo
		f.State(func(tx *kv.Tx) { row, _, _ = tables.Nodes.Get(tx, e.Node) }) // it may be gone
		if e.Fault == "" || row.Status != tables.NodeTrusted {
			return false
		}
		_, err := f.opts.Verify(e.Node, &row, time.Now())
		return err != nil
	}
	return f.opts.Verify != nil && !slices.ContainsFunc(f.view.Load().Evidence, isRefused)
}

// resumeElectorate completes stored data: a state that an earlier release saved.
func (v *verifier) resumeElectorate() {
	if v.Signed != nil && v.Electorate.Written == 0 {
		tx := v.history.Begin()
		defer tx.Release()
		v.Electorate = electorate.FromState(tx)
	}
}
