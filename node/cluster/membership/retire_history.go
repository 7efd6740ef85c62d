package membership

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"concordat/ledger/base/silence"
)

// A node that started from a snapshot copies the ledger before it from other nodes, later. Until a
// remaining node has the whole ledger, retired nodes may be the only ones that do. The service no
// longer needs their votes, and still their disks must not be wiped.
//
// So retired nodes stay unless a remaining node says that it has the whole ledger, or an operator
// has said that the beginning is kept elsewhere. A node that fails, or does not answer, says
// neither. Each node reports on itself, because no other one knows the files that its operator
// provided.

// LedgerReport is a node's report about its ledger files.
type LedgerReport struct {
	Whole   bool `json:"whole"`   // they begin with the first entry
	Copying bool `json:"copying"` // they do not yet, and it tries to get the rest
	// Elsewhere is true if its operator keeps the beginning of the ledger outside of the nodes.
	Elsewhere bool `json:"elsewhere,omitempty"`
	// Models is true while it fetches files of models or the keyring, which retired nodes may have
	// alone, too.
	Models bool `json:"models,omitempty"`
}

// LedgerCoverage tells whether the remaining nodes have the ledger without the retired ones. It is
// safe for concurrent use: mu guards the cached result.
type LedgerCoverage struct {
	// FetchReport fetches the report of a node, possibly this one. An error means that it does not
	// answer.
	FetchReport func(ctx context.Context, id string) (LedgerReport, error)
	Now         func() time.Time
	Log         *slog.Logger

	mu          sync.Mutex
	polledAt    time.Time // of the newest reports
	polledNodes []string  // the nodes that were asked
	copying     []string  // the result
	lastLogged  string    // the last line of the log
}

const (
	// reportTTL is how long reports of the same nodes are cached, because clients may ask this node
	// often.
	reportTTL = time.Second
	// pollTimeout bounds one poll of all nodes.
	pollTimeout = 2 * time.Second
)

// NodesNeedingRetired returns the nodes that may still need the retired ones, for the ledger or for
// a model or the keyring.
func (h *LedgerCoverage) NodesNeedingRetired(ctx context.Context, trusted []string) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if slices.Equal(h.polledNodes, trusted) && h.Now().Sub(h.polledAt) < reportTTL {
		return h.copying
	}
	r := h.pollNodes(ctx, trusted)
	lacking := slices.Concat(r.copying, r.silent)
	switch {
	case r.whole:
		lacking = nil
	case len(lacking) == 0 && !r.elsewhere:
		lacking = trusted
	}
	lacking = slices.Concat(lacking, r.fetching)
	h.polledAt, h.polledNodes, h.copying = h.Now(), trusted,
		slices.Compact(slices.Sorted(slices.Values(lacking)))
	h.logChange(r)
	return h.copying
}

// reportSummary has the reports of all remaining nodes.
type reportSummary struct {
	whole, elsewhere          bool // some node says so
	copying, silent, fetching []string
}

func (h *LedgerCoverage) pollNodes(ctx context.Context, trusted []string) (r reportSummary) {
	// If a client disconnects, the nodes must not look as if they were off.
	ctx, timer := silence.WithTimeout(context.WithoutCancel(ctx), pollTimeout)
	defer timer.Stop()
	reports, failed := make([]LedgerReport, len(trusted)), make([]error, len(trusted))
	var all sync.WaitGroup
	for i, id := range trusted {
		all.Go(func() { reports[i], failed[i] = h.FetchReport(ctx, id) })
	}
	all.Wait()
	for i, id := range trusted {
		if failed[i] != nil {
			r.silent = append(r.silent, id)
			continue
		}
		r.whole, r.elsewhere = r.whole || reports[i].Whole, r.elsewhere || reports[i].Elsewhere
		if reports[i].Copying {
			r.copying = append(r.copying, id)
		}
		if reports[i].Models {
			r.fetching = append(r.fetching, id)
		}
	}
	return r
}

// logChange logs a change, for operators who want to wipe a machine.
func (h *LedgerCoverage) logChange(r reportSummary) {
	level, text := slog.LevelWarn, ""
	switch {
	case len(r.fetching) > 0 || !r.whole && len(r.copying) > 0:
		level, text = slog.LevelInfo, "nodes that were removed have to stay for now: others still copy the ledger from before their snapshots, and no other node has all of it, or they fetch models or the keyring"
	case r.whole:
	case len(r.silent) > 0:
		text = "nodes that were removed have to stay: no node says that it has the whole ledger, and some do not answer"
	case !r.elsewhere:
		text = "nodes that were removed have to stay: no other node has the ledger from its first entry on; give a node the old files, or set command.join.fetch_ledger to false if you keep them elsewhere"
	default:
		text = "no node has the ledger from its first entry on, and none copies it: keep the ledger files of nodes that were removed"
	}
	if text != h.lastLogged && text != "" {
		h.Log.Log(context.Background(), level, text, "nodes", h.copying)
	}
	h.lastLogged = text
}
