package budget

import (
	"sync/atomic"

	"concordat/ledger"
	"concordat/ledger/kv"
)

// Budget has the plan and the accounts of one node.
type Budget struct {
	Plan Plan

	Scripts, Responses, GovernanceResponses *Account
	Uncommitted, Unflushed                  *Account
	// Scripts of governance each take SmallScript of the first. One at a time takes the second.
	SmallGovernance, LargeGovernance *Account

	state atomic.Pointer[kv.Store]
}

// New opens the accounts of a plan. Those for writes are empty until Watch.
func New(p Plan) *Budget {
	b := &Budget{
		Plan: p, Scripts: NewAccount(p.Scripts), Responses: NewAccount(p.Responses),
		GovernanceResponses: NewAccount(p.GovernanceResponses),
		SmallGovernance:     NewAccount(max(p.Total/24, 4*SmallScript)),
		LargeGovernance:     NewAccount(p.MaxScript()),
	}
	b.Uncommitted = NewBacklog(p.Uncommitted,
		func() int64 { return b.stateBacklog().UncommittedBytes },
		func() ledger.Seqno { return b.stateBacklog().Committed })
	b.Unflushed = NewBacklog(p.Unflushed,
		func() int64 { return b.stateBacklog().OverlayBytes },
		func() ledger.Seqno { return b.stateBacklog().Flushed })
	return b
}

// Watch names the state whose writes are counted.
func (b *Budget) Watch(state *kv.Store) { b.state.Store(state) }

func (b *Budget) stateBacklog() kv.Backlog {
	if s := b.state.Load(); s != nil {
		return s.Backlog()
	}
	return kv.Backlog{}
}

// FlushLags reports whether a backup must take no further entries. It counts only committed writes,
// since the commit of the others may need further entries.
func (b *Budget) FlushLags() bool {
	now := b.stateBacklog()
	return now.OverlayBytes-now.UncommittedBytes > b.Plan.Unflushed
}

// IsUnflushedNearlyFull reports whether committed writes leave so little of their share that
// writers on a primary wait for the flush.
func (b *Budget) IsUnflushedNearlyFull() bool {
	now := b.stateBacklog()
	return now.OverlayBytes-now.UncommittedBytes > b.Plan.Unflushed-b.Plan.Unflushed/8
}

// HasRoomForVotes reports whether a backup whose flush waits for disk space may still take entries.
// Users may have filled the share by then, so members get as much again.
func (b *Budget) HasRoomForVotes() bool {
	return b.stateBacklog().OverlayBytes <= 2*b.Plan.Unflushed
}

// Usage returns the figures of each account by its name.
func (b *Budget) Usage() map[string]Usage {
	return map[string]Usage{
		"scripts": b.Scripts.Usage(), "answers": b.Responses.Usage(),
		"governance_answers":      b.GovernanceResponses.Usage(),
		"governance_scripts":      b.SmallGovernance.Usage(),
		"large_governance_script": b.LargeGovernance.Usage(),
		"uncommitted":             b.Uncommitted.Usage(), "unflushed": b.Unflushed.Usage(),
	}
}
