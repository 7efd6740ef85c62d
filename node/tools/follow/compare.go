package follow

import (
	"context"
	"fmt"
	"sort"

	"concordat/ledger"
)

// compareLedger returns a fault if a source has another ledger than the copy. The newest signature
// that both have covers everything before it.
func (f *Follower) compareLedger(ctx context.Context, v *verifiedView, s *trackedSource,
	claim Claim) *Fault {
	id := keyID(claim.Service)
	other := id != "" && !v.knowsService(claim.Service)
	// the first service of a ledger may have come before the trusted one, but not after it
	if other && claim.Began.Seqno == 1 && len(v.Services) > 0 && v.Services[0].Began == 1 {
		return newFault(Foreign, "it is a node of another service, %s", id)
	}
	seqno := min(claim.Commit.Seqno, v.headSeqno())
	if seqno == 0 {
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
		found.Kind, found.firstDropped = Drops, from
		found.Text = fmt.Sprintf("its service %s was recovered from a ledger that lacks the transactions %v to %v, which this follower verified", id, first.ID, v.Signed.ID)
	}
	return found
}

func (f *Follower) compareEntry(ctx context.Context, v *verifiedView, s *trackedSource,
	seqno ledger.Seqno) *Fault {
	run, err := s.Entries(ctx, seqno, f.opts.MaxUnsigned)
	if err != nil || len(run) == 0 {
		return nil // it may lack old files, and still be of use for later ones
	}
	raw, _, err := ledger.Cut(run)
	var theirs *ledger.Entry
	if err == nil {
		theirs, err = ledger.ParseEntry(raw)
	}
	if err != nil || theirs.Seqno != seqno {
		return newFault(Lies, "it sent something else when asked for entry %d", seqno)
	}
	ours, err := f.readTransaction(v, seqno)
	if err != nil {
		f.opts.Log.Error("the copy cannot be read", "reason", err.Error())
		return nil
	}
	if s := (Signature{ID: ours.ID, Root: ours.Root, Entry: ours.Entry.Raw}); !s.matchesEntry(
		theirs) {
		return differsFault(theirs, ours.ID)
	}
	return nil
}
