package gov

import (
	"context"
	"hash/maphash"
	"net/http"
	"time"

	"concordat/governance"
	"concordat/js-apps/api"
	"concordat/node/host/budget"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

// This file lets members take the memory for their scripts in turns (node/host/budget/DESIGN.md).

const (
	// turnTimeout is how long a script waits before it begins. That is several turns of others.
	turnTimeout = 30 * time.Second
	// growthTimeout is how long a running script waits to become the large one.
	growthTimeout = time.Second
	// The scripts for a proposal above largeProposalBytes begin as large ones.
	largeProposalBytes = 256 << 10
)

// SetBudget makes scripts draw on a budget. It is called before the first request.
func (h *Handlers) SetBudget(b *budget.Budget) { h.budget = b }

var memberSeed = maphash.MakeSeed()

// scriptsOf returns the runner for the requests of a member, or with "" of all other callers.
func (h *Handlers) scriptsOf(member string, beginsLarge bool) governance.Scripts {
	if h.budget == nil {
		return h.engine.Scripts
	}
	caller := budget.Caller(maphash.String(memberSeed, member))
	return meteredScripts{h.engine.Scripts, h.budget, caller, beginsLarge}
}

// meteredScripts leases memory for each script, and holds none between two.
type meteredScripts struct {
	runner governance.Scripts
	budget *budget.Budget
	caller budget.Caller
	// beginsLarge: the constitution has found no room to grow in an earlier run of the request.
	beginsLarge bool
}

// Run implements governance.Scripts. A ballot that finds no room to grow fails alone, since its
// author could otherwise keep all other ballots from being counted.
func (m meteredScripts) Run(ctx context.Context, s api.Script, args []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	small := m.budget.SmallGovernance.Lease(m.caller)
	large := m.budget.LargeGovernance.Lease(m.caller)
	defer small.Release()
	defer large.Release()
	isBallot, limit := s.ArgsDigest != nil, m.budget.Plan.MaxScript()
	if !isBallot {
		limit = max(limit, budget.DefaultScript)
	}
	first, size := &small, int64(budget.SmallScript)
	proposal, _ := args[0].(string)
	if len(proposal) > largeProposalBytes || m.beginsLarge && !isBallot {
		first, size = &large, limit
	}
	if !awaitLease(ctx, first, size, turnTimeout) {
		return api.Value{}, noTurnError()
	}
	hasTurn := true
	h.Meter = func(bytes int64) bool {
		if bytes > budget.SmallScript && bytes <= limit {
			hasTurn = awaitLease(ctx, &large, limit, growthTimeout)
		}
		return hasTurn && bytes <= limit
	}
	v, err := m.runner.Run(ctx, s, args, h, l)
	if !hasTurn && !isBallot {
		return api.Value{}, errNoRoomToGrow
	}
	if isBallot {
		v.Text = "" // only its truth counts, and the request keeps the result beyond the lease
	}
	return v, err
}

func awaitLease(ctx context.Context, l *budget.Lease, size int64, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return l.Await(ctx, size)
}

// errNoRoomToGrow makes a proposal or ballot run again. A preview responds with it.
var errNoRoomToGrow = noTurnError()

func noTurnError() error {
	e := frontend.Errorf(http.StatusServiceUnavailable, frontend.CodeInsufficientMemory,
		"Other proposals and ballots take this node's memory for governance: ask again in a moment.")
	e.Header = append(e.Header, server.Field{Name: "retry-after", Value: "1"})
	return e
}
