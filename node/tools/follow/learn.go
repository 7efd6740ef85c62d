// learn.go makes sources of the nodes that the copy names.

package follow

import (
	"context"
	"maps"
	"slices"
	"sync"

	"concordat/governance/tables"
	"concordat/ledger/base/retry"
	"concordat/ledger/kv"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/operate/seeds"
)

// listSources returns the given sources, and then the learnt ones.
func (f *Follower) listSources() []*trackedSource {
	if all := f.allSources.Load(); all != nil {
		return *all
	}
	return f.sources
}

// seatURLs returns the addresses at which the seats serve the ledger, sorted. Vacant ones count,
// because a recovery may begin there.
func seatURLs(tx *kv.Tx) (urls []string) {
	seats, _ := tables.InheritedSeats(tx) // the audit reports a bad row
	for _, s := range seats {
		if url, servesLedger := seeds.NodeURL(s.Node.RPCInterfaces); servesLedger {
			urls = append(urls, url)
		}
	}
	slices.Sort(urls)
	return slices.Compact(urls[:min(len(urls), seeds.MaxNodes)])
}

func (f *Follower) readSeatURLs() []string { return slices.Clone(f.readAddresses().seats) }

// retiredNodes returns the addresses of the nodes whose retirement is complete, by their ids.
func retiredNodes(tx *kv.Tx) map[string]string {
	urls := map[string]string{}
	tables.Nodes.EachReadable(tx, func(id string, row tables.NodeInfo) {
		if row.Status == tables.NodeRetired && row.RetiredCommitted {
			urls[id], _ = seeds.NodeURL(row.RPCInterfaces)
		}
	})
	return urls
}

// isAtRetiredAddress reports whether the copy has a retired node at the address of a source.
func (f *Follower) isAtRetiredAddress(s *trackedSource) bool {
	return slices.Contains(slices.Collect(maps.Values(f.readAddresses().retired)), s.String())
}

// isAbandoned reports whether a source has no seat, and no node of the service either, or a retired
// one with nothing new. Any other that still answers may show a fork.
func (f *Follower) isAbandoned(s *trackedSource) bool {
	state := s.loadState()
	switch fault := state.Fault(); {
	case !f.opts.Learn:
		return false
	case fault == nil:
		if state.Claim.Commit.Seqno >= f.view.Load().headSeqno() || !f.isAtRetiredAddress(s) {
			return false
		}
	case fault.Kind != Unreachable && fault.Kind != Foreign:
		return false
	}
	seats := f.readSeatURLs()
	return len(seats) > 0 && !slices.Contains(seats, s.String())
}

// planSources returns the addresses to add, and the learnt sources to drop.
func (f *Follower) planSources() (added []string, dropped []*trackedSource) {
	if !f.opts.Learn || f.Head() == nil {
		return nil, nil
	}
	added = f.readSeatURLs()
	for i, s := range f.listSources() {
		added = slices.DeleteFunc(added, func(url string) bool { return url == s.String() })
		if i >= len(f.sources) && f.isAbandoned(s) {
			dropped = append(dropped, s)
		}
	}
	return added, dropped
}

// checkSources tells the goroutine of Run to end its read, if the sources are to change.
func (f *Follower) checkSources(context.Context) {
	f.markOwnSources()
	added, dropped := f.planSources()
	f.sourcesOutdated.Store(len(added)+len(dropped) > 0)
}

// learnSources changes the sources. The goroutine of Run calls it between two reads.
func (f *Follower) learnSources() {
	defer f.markOwnSources()
	if !f.opts.Learn {
		return
	}
	added, dropped := f.planSources()
	all := slices.Clone(f.listSources())
	for _, s := range dropped {
		if s.stopProbes == nil {
			continue // CatchUp still goes through the list
		}
		s.stopProbes()
		s.Source.(*Node).Close()
		all = slices.DeleteFunc(all, func(other *trackedSource) bool { return other == s })
	}
	for _, url := range added {
		node, err := NewNode(url, f.Head().Service)
		if err == nil {
			all = append(all, newTrackedSource(node))
			f.opts.Log.Info("the ledger names a new source", "source", url)
		}
	}
	f.allSources.Store(&all)
}

// startProbes gives a goroutine to each of some sources.
func (f *Follower) startProbes(ctx context.Context, all *sync.WaitGroup, sources []*trackedSource) {
	for _, s := range sources {
		ctx, stop := context.WithCancel(ctx)
		s.stopProbes = stop
		all.Go(func() {
			probe := func(ctx context.Context) { f.probeSource(ctx, s) }
			probe(ctx)
			retry.Every(ctx, sourceplan.ProbeInterval, probe)
		})
	}
}

// listUnprobed returns the sources that have no goroutine yet.
func (f *Follower) listUnprobed() []*trackedSource {
	return slices.DeleteFunc(slices.Clone(f.listSources()), func(s *trackedSource) bool {
		return s.stopProbes != nil
	})
}
