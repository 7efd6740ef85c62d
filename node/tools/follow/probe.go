package follow

import (
	"context"
	"fmt"
	"sort"
	"time"

	"concordat/ledger"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/verified"
)

// probeSource requests the claim of a source, and does what else core.Probe asks for.
func (f *Follower) probeSource(ctx context.Context, s *trackedSource) {
	v := f.view.Load()
	probe := s.prober.Begin(s.loadState(), v.headSeqno(), v.store)
	began := time.Now()
	limited, stop := context.WithTimeout(ctx, sourceplan.ProbeTimeout)
	claim, err := s.Claim(limited)
	stop()
	probe.Claimed(claim, time.Since(began), err)
	limited, stop = context.WithTimeout(ctx, sourceplan.ProbeTimeout)
	defer stop()
	if probe.NeedsComparison(time.Now()) {
		fault, comparedAt := f.compareLedger(limited, v, s, claim), time.Now()
		if fault == nil {
			fault = f.findDroppedCheckpoint(limited, v, s, claim)
		}
		probe.Compared(fault, comparedAt)
		f.recheckEntries(limited, v, s, probe)
	}
	if ok, stuck := probe.CheckpointClaim(); ok {
		f.checkpointClaim(limited, v, s, claim, stuck)
	}
	if ctx.Err() == nil && f.view.Load().store == v.store { // else the result is void
		s.updateState(f, func(c *sourceplan.Source) { c.ProbeEnded(probe) })
	}
}

// recheckEntries gives a probe the entries that it rechecks: the source's, and the copy's.
func (f *Follower) recheckEntries(ctx context.Context, v *verifiedView, s *trackedSource,
	probe *sourceplan.Probe) {
	var theirs []byte // fetched, and not matched yet
	for {
		from, ok := probe.NextRecheck()
		switch {
		case !ok, len(theirs) == 0 && ctx.Err() != nil:
			return
		case len(theirs) > 0:
			theirs = probe.Match(theirs, f.readRawEntries(v, from))
		default:
			var err error
			theirs, err = s.Entries(ctx, from, f.opts.MaxUnsigned)
			if ctx.Err() == nil {
				probe.Responded(theirs, err)
			}
		}
	}
}

// readRawEntries returns some entries of the copy from a seqno on. It returns none after the head,
// or if the copy cannot be read, which compareEntry logs.
func (f *Follower) readRawEntries(v *verifiedView, from ledger.Seqno) (entries [][]byte) {
	if from > v.headSeqno() {
		return nil
	}
	list, err := f.readTransactions(v, from, nil)
	if err != nil {
		return nil
	}
	for i := from - list[0].ID.Seqno; i < uint64(len(list)); i++ {
		entries = append(entries, list[i].Entry.Raw)
	}
	return entries
}

// compareLedger returns a fault if a source has another ledger than the copy. The newest signature
// that both have covers everything before it.
func (f *Follower) compareLedger(ctx context.Context, v *verifiedView, s *trackedSource,
	claim Claim) *Fault {
	id := verified.KeyID(claim.Service)
	other := id != "" && !v.knowsService(claim.Service)
	// the first service of a ledger may have come before the trusted one, but not after it
	if other && claim.Began.Seqno == 1 && len(v.Services) > 0 && v.Services[0].Began == 1 {
		return sourceplan.NewFault(Foreign, "it is a node of another service, %s", id)
	}
	seqno := min(claim.Commit.Seqno, v.headSeqno())
	if seqno == 0 || f.showsSameRoot(ctx, v, s, seqno) {
		return nil
	}
	found := f.compareEntry(ctx, v, s, seqno)
	if found == nil || found.Kind != Differs || !other || claim.Began.Seqno <= 1 {
		return found
	}
	// a recovered service differs from its beginning on, or earlier if its ledger was a fork
	from := min(claim.Began.Seqno, seqno)
	parted := func(i int) bool { return f.compareEntry(ctx, v, s, uint64(i)+1) != nil }
	if from > 1 && parted(int(from-2)) {
		from = uint64(sort.Search(int(from-2), parted)) + 1
	}
	if first, err := f.readTransaction(v, from); err == nil && from > 1 && ctx.Err() == nil {
		found = sourceplan.DropFault(found, from)
		found.Text = fmt.Sprintf("its service %s was recovered from a ledger that lacks the transactions %v to %v, which this follower verified", id, first.ID, v.Signed.ID)
	}
	return found
}

// showsSameRoot reports whether a node's Merkle tree is that of the copy, up to a signature. That
// takes about a kilobyte, while a signature has a digest for each transaction since the last one.
func (f *Follower) showsSameRoot(ctx context.Context, v *verifiedView, s *trackedSource,
	seqno ledger.Seqno) bool {
	node, isNode := s.Source.(*Node)
	if !isNode {
		return false
	}
	edge, err := node.edges(ctx).At(seqno)
	if err != nil {
		return false
	}
	ours, err := f.readTransaction(v, seqno)
	return err == nil && edge.Leaf == ours.Entry.Leaf() && edge.Before().Root() == ours.Root
}

func (f *Follower) compareEntry(ctx context.Context, v *verifiedView, s *trackedSource,
	seqno ledger.Seqno) *Fault {
	run, err := fetchFirstEntry(ctx, s.Source, seqno, f.opts.MaxUnsigned)
	if err != nil || len(run) == 0 {
		return nil // it may lack old files, and still be of use for later ones
	}
	raw, _, err := ledger.Cut(run)
	var theirs *ledger.Entry
	if err == nil {
		theirs, err = ledger.ParseEntry(raw)
	}
	if err != nil || theirs.Seqno != seqno {
		return sourceplan.NewFault(Lies, "it sent something else when asked for entry %d", seqno)
	}
	ours, err := f.readTransaction(v, seqno)
	if err != nil {
		f.opts.Log.Error("the copy cannot be read", "reason", err.Error())
		return nil
	}
	signature := verified.Signature{ID: ours.ID, Root: ours.Root, Entry: ours.Entry.Raw}
	if !matchesEntry(&signature, theirs) {
		return differsFault(theirs, ours.ID)
	}
	return nil
}
