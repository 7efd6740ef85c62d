package recovery

import (
	"context"
	"encoding/hex"
	"errors"
	"time"

	"concordat/consensus/channel"
	"concordat/governance/tables"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
	"concordat/node/attest"
	"concordat/node/cluster/peer"
)

// origin.go finds out which code began a recovery.
//
// The first node could write anything into the tables, also other members, before a second node
// joined. So a members' vote proves nothing to a node that unseals ledger secrets, unless it knows
// that the first node ran the same code as itself. It asks the first node, or one that asked
// before. The channel proves that the response is by a node with that code: its key is the one in
// the node's evidence.

// What a node knows about the code that began the recovery. The first node knows it in
// checkPlatform, and the others learn it in ProbeOrigin. Only with originAccepted does a node
// unseal ledger secrets itself.
const (
	originUnknown  int32 = iota // nothing
	originSameCode              // it is the same as its own
	// also, the old service would have accepted it: see PublicRecovery.checkPlatform
	originAccepted
)

var errOrigin = errors.New("no node with the code of this one vouches for how this recovery began")

// originRetryDelay is the delay before a joining node asks all others again. originTimeout is how
// long one of them may be silent.
const (
	originRetryDelay = time.Second
	originTimeout    = 5 * time.Second
)

func (r *Recovery) setOrigin(accepted bool) {
	if accepted {
		r.origin.Store(originAccepted)
	} else {
		r.origin.Store(originSameCode)
	}
}

// RecoveryCodeTrusted reports whether this node knows that its own code began the recovery. It is
// true if no recovery is under way.
func (r *Recovery) RecoveryCodeTrusted() bool {
	return !r.InProgress() || r.origin.Load() != originUnknown
}

// IsOriginAccepted reports whether this node knows that its own code began the recovery, and that
// the old service would have accepted that node.
func (r *Recovery) IsOriginAccepted() bool { return r.origin.Load() == originAccepted }

// ProbeOrigin asks the other nodes which code began the recovery. It returns false if none knows
// yet.
func (r *Recovery) ProbeOrigin(ctx context.Context) bool {
	for _, a := range r.Cluster.Peers() {
		if !r.runsThisCode(a.NodeID) {
			continue
		}
		call, timer := silence.WithTimeout(ctx, originTimeout)
		err := r.Cluster.Call(call, a, peer.KindOrigin, []byte(r.Gov.ServiceKey.ID()),
			func(response []byte) error {
				if len(response) == 1 {
					r.setOrigin(response[0] == 1)
				} else {
					r.origin.Store(originUnknown)
				}
				return nil
			})
		timer.Stop()
		if err == nil && r.origin.Load() != originUnknown {
			return true
		}
	}
	return false
}

// PollOrigin asks again until a node knows, the service is open, or ctx ends.
func (r *Recovery) PollOrigin(ctx context.Context) {
	for !r.Open() && !r.ProbeOrigin(ctx) {
		if retry.Sleep(ctx, originRetryDelay) != nil {
			return
		}
	}
}

// runsThisCode reports whether a node's evidence proves that it runs the same code as this one.
func (r *Recovery) runsThisCode(id string) bool {
	tx := r.state.Begin()
	defer tx.Release()
	row, _, err := tables.Nodes.Get(tx, id)
	if err != nil {
		return false
	}
	q, own := &row.QuoteInfo, r.Claims
	c, err := r.Evidence.Verify(&attest.Evidence{
		Format: attest.Format(q.Format), Quote: q.Quote, Endorsements: q.Endorsements,
		UVMEndorsements: q.UVMEndorsements,
	})
	return err == nil && hex.EncodeToString(c.ReportData[:len(attest.ReportData{})]) == id &&
		c.SameCode(own) && c.Measurement == own.Measurement && // on Azure also the same paravisor
		c.Debug == own.Debug
}

// ServeOrigin handles the request of ProbeOrigin.
func (r *Recovery) ServeOrigin(_ context.Context, _ *channel.Remote, _ peer.Level, req []byte,
	w peer.ResponseWriter) error {
	known := r.origin.Load()
	if known == originUnknown || string(req) != r.Gov.ServiceKey.ID() {
		return errOrigin
	}
	terms := byte(0)
	if known == originAccepted {
		terms = 1
	}
	_, err := w.Write([]byte{terms})
	return err
}
