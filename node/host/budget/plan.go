// Package budget divides a node's memory limit among all that grows with load. In an enclave the
// end of memory is the end of the node, so a request that does not fit waits briefly, and is then
// refused. DESIGN.md has the reasons.
//
// A Plan has the shares. Caches and stores get theirs as a size. Requests draw on an Account, which
// callers share fairly.
//
// Goroutines: none. A request waits on its own.
package budget

import "concordat/ledger/snapshot"

// Plan has the shares of a node's memory, in bytes. All of them can be full at once.
type Plan struct {
	// Total is what the shares are parts of: three fourths of a hard limit. The last fourth is for
	// the largest scripts, and for the program itself.
	Total int64

	Scripts     int64 // running scripts of the application
	IdleScripts int64 // interpreters between two calls
	Requests    int64 // bodies of unanswered requests
	Responses   int64 // responses of the application that are not sent yet
	// GovernanceResponses is the same for /gov and /node.
	GovernanceResponses int64
	Uncommitted         int64 // the application's writes that wait for commit
	Unflushed           int64 // writes that the state's base does not have yet
	StateCache          int64
	HistoryCache        int64
	BlockCache          int64 // of the state's base
	MemTable            int64 // of the state's base, which has up to four
	CatchUp             int64 // entries that a lagging backup fetches at once
	Models              int64 // loaded models
	Inferences          int64 // tensors of all running inferences
}

// Shares that gain nothing from more memory.
const (
	// maxUncommitted is three fourths of what consensus accepts. The rest is for governance.
	maxUncommitted = 48 << 20
	maxBlockCache  = 64 << 20
	maxMemTable    = 16 << 20
	maxCatchUp     = 512 << 20
	maxRequests    = 1 << 30
)

// minTotal keeps the shares useful below a GOMEMLIMIT that was only meant to save memory.
const minTotal = 256 << 20

// NewPlan divides the memory of a process. hard is the limit at which it dies, soft is GOMEMLIMIT.
func NewPlan(hard, soft int64) Plan {
	total := max(min(hard/4*3, soft), minTotal)
	p := Plan{
		Total: total, Scripts: total / 8, IdleScripts: total / 24,
		Requests: min(total/16, maxRequests), Responses: total / 16,
		GovernanceResponses: total / 48,
		Uncommitted:         min(total/32, maxUncommitted), Unflushed: total / 16,
		StateCache: total / 32, HistoryCache: total / 16,
		BlockCache: min(total/24, maxBlockCache), MemTable: min(total/96, maxMemTable),
		CatchUp: min(total/8, maxCatchUp),
	}
	// Models get what is left, so a service without any gives up nothing for them.
	limit := total / 3 * 4
	left := max(limit-limit/32-p.peakWithoutModels(), total/32)
	p.Models, p.Inferences = left/3*2, left/3
	return p
}

// peakWithoutModels returns the most that the other shares take together. It leaves out the least
// sizes of governance, which exceed their fractions only below a limit of 2 GiB.
func (p Plan) peakWithoutModels() int64 {
	app := p.MaxScript() + p.Scripts/4 // the largest one counts as three fourths of its account
	governance := p.MaxScript() + p.Total/24
	return app + governance + p.IdleScripts + p.Requests + p.Responses + p.GovernanceResponses +
		p.Uncommitted + p.Unflushed + p.StateCache + p.HistoryCache + p.BlockCache + 4*p.MemTable +
		p.CatchUp + snapshot.MaxBuilderMemory
}

const (
	// DefaultScript is enough for a script with the default heap in any form of the engine: a
	// masked region of 256 MiB, and copies of its heap. It is MaxScript in the smallest enclave.
	DefaultScript = 384 << 20
	// SmallScript is what a script of governance may take beside others.
	SmallScript = 16 << 20
)

// MaxScript returns the most that one script may take, with the host's copies.
func (p Plan) MaxScript() int64 { return 2 * p.Scripts }

// GoHeap returns the limit for Go's collector, which does not see the memory of scripts. Those of
// governance may take as much as the application's.
func (p Plan) GoHeap() int64 { return p.Total - 2*p.Scripts - p.IdleScripts }
