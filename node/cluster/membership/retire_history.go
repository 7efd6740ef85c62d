package membership

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A node that started from a snapshot copies the ledger before it from other nodes, later. Until a
// remaining node has the whole ledger, retired nodes may be the only ones that do. The service no
// longer needs their votes, and still their disks must not be wiped.
//
// A node that copies reports that itself, because no other node knows the files that its operator
// provided. If operators keep the beginning of the ledger elsewhere, so that no node has it, the
// wait for it is short.

// Holding is a node's report about its ledger files.
type Holding struct {
	Whole   bool `json:"whole"`   // they begin with the first entry
	Copying bool `json:"copying"` // they do not yet, and other nodes have the rest
	// Models is true while it fetches files of models, which retired nodes may have alone, too.
	Models bool `json:"models,omitempty"`
}

// patience bounds the wait for something that may never come.
const patience = 2 * time.Minute

// Copy tracks how a node gets the ledger before its snapshot. The zero value has not begun. It is
// safe for concurrent use.
type Copy struct {
	over, complete atomic.Bool
	since          atomic.Int64 // when reading began to fail, in nanoseconds; 0 while it works
}

// End marks the copy as complete, or as given up.
func (c *Copy) End(complete bool) {
	c.complete.Store(complete)
	c.over.Store(true)
}

// Complete reports whether the copy has ended with all files proven.
func (c *Copy) Complete() bool { return c.complete.Load() }

// Read notes whether some node had the next part of the copy.
func (c *Copy) Read(err error, now time.Time) {
	if err == nil {
		c.since.Store(0)
		return
	}
	c.since.CompareAndSwap(0, now.UnixNano())
}

// Under reports whether the copy goes on and may still succeed.
func (c *Copy) Under(now time.Time) bool {
	since := c.since.Load()
	return !c.over.Load() && (since == 0 || now.Sub(time.Unix(0, since)) < patience)
}

// History tells whether the remaining nodes have the ledger without the retired ones. It is safe
// for concurrent use.
type History struct {
	// Ask asks a node, possibly this one. An error means that it does not answer.
	Ask func(ctx context.Context, id string) (Holding, error)
	Now func() time.Time
	Log *slog.Logger

	mu      sync.Mutex
	at      time.Time // of the newest answers
	of      []string  // the nodes that were asked
	copying []string  // the result
	silent  time.Time // since when no node copies and some do not answer
	said    string
}

const (
	// fresh is how long answers of the same nodes are kept, because clients may ask this node
	// often.
	fresh = time.Second
	// askLimit bounds one round of questions.
	askLimit = 2 * time.Second
)

// Copying returns the nodes that still need the retired ones. It is empty if a remaining node has
// the whole ledger, or if no node copies the missing part; and if no node fetches a model.
func (h *History) Copying(ctx context.Context, trusted []string) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.Now()
	if slices.Equal(h.of, trusted) && now.Sub(h.at) < fresh {
		return h.copying
	}
	whole, copying, silent, fetching := h.ask(ctx, trusted)
	switch {
	case whole || len(copying) > 0 || len(silent) == 0:
		h.silent = time.Time{}
	case h.silent.IsZero():
		h.silent, copying = now, silent
	case now.Sub(h.silent) < patience:
		copying = silent
	}
	if whole {
		copying = nil
	}
	copying = slices.Compact(slices.Sorted(slices.Values(append(copying, fetching...))))
	h.at, h.of, h.copying = h.Now(), trusted, copying
	h.say(whole)
	return copying
}

func (h *History) ask(ctx context.Context, trusted []string) (whole bool,
	copying, silent, fetching []string) {
	// If a client disconnects, the nodes must not look as if they were off.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askLimit)
	defer cancel()
	answers, failed := make([]Holding, len(trusted)), make([]error, len(trusted))
	var all sync.WaitGroup
	for i, id := range trusted {
		all.Go(func() { answers[i], failed[i] = h.Ask(ctx, id) })
	}
	all.Wait()
	for i, id := range trusted {
		whole = whole || failed[i] == nil && answers[i].Whole
		if failed[i] != nil {
			silent = append(silent, id)
		} else if answers[i].Copying {
			copying = append(copying, id)
		}
		if failed[i] == nil && answers[i].Models {
			fetching = append(fetching, id)
		}
	}
	return whole, copying, silent, fetching
}

// say logs a change, for operators who want to wipe a machine.
func (h *History) say(whole bool) {
	state := "whole"
	switch {
	case len(h.copying) > 0:
		state = "copying"
	case !whole:
		state = "missing"
	}
	if state == h.said {
		return
	}
	switch h.said = state; state {
	case "copying":
		h.Log.Info("nodes that were removed have to stay for now: others still copy the ledger from before their snapshots, and no other node has all of it, or they fetch models", "copying", h.copying)
	case "missing":
		h.Log.Warn("no node has the ledger from its first entry on, and none copies it: keep the ledger files of nodes that were removed")
	}
}
