package follow

import (
	"context"
	"crypto/rand"
	"errors"
	"reflect"
	"slices"
	"time"

	"concordat/governance/history"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/node/tools/follow/internal/ledgercopy"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/verified"
)

// entryFingerprint tells an entry from any other. A node can change the leaf of the newest
// signature.
func entryFingerprint(e *ledger.Entry) ledger.Digest {
	if s := parseSignature(e); s != nil {
		return s.Root
	}
	return e.Leaf()
}

// errLost: the organisation gave the entries up, and no later recovery has them.
var errLost = errors.New("the transactions were given up")

// findRevivedLoss returns the loss that begins among entries, after the first of them, or nil.
// Backups and old nodes still have such entries. Only a later recovery may bring them back.
func findRevivedLoss(losses []verified.Loss, entries []ledger.Entry) *verified.Loss {
	for i := range losses {
		l, first := &losses[i], entries[0].Seqno
		if at := l.First.Seqno - first; l.First.Seqno > first && at < uint64(len(entries)) &&
			entryFingerprint(&entries[at]) == l.Mark {
			return l
		}
	}
	return nil
}

// isSignerAt reports whether the service at a point is one that signed the lost transactions.
func isSignerAt(l *verified.Loss, at *audit.Point) bool {
	return at.Began() <= l.First.Seqno || slices.Contains(l.Of, verified.KeyID(at.ServiceCert()))
}

// applyLoss sets the entries from a seqno on aside, and audits those before it again.
func (f *Follower) applyLoss(ctx context.Context, from ledger.Seqno) error {
	old := f.view.Load()
	kept, err := f.readTransaction(old, from-1)
	if err != nil {
		return err
	}
	first, err := f.readTransaction(old, from)
	if err != nil {
		return err
	}
	loss := verified.Loss{
		Kept: kept.ID, First: first.ID, Last: old.Signed.ID,
		Mark: entryFingerprint(&first.Entry), Of: old.signersSince(from),
	}
	s := resumeState{Epoch: rand.Text()}
	s.Losses = slices.DeleteFunc(slices.Clone(old.Losses),
		func(l verified.Loss) bool { return reflect.DeepEqual(l, loss) })
	s.Losses = append(s.Losses, loss)
	s.Services = slices.DeleteFunc(slices.Clone(old.Services),
		func(s serviceIdentity) bool { return s.Began >= from })
	if err := f.verifier.awaitSave(); errors.Is(err, errUnsynced) {
		return err
	}
	if err := f.macFiles.Save(macstore.LossesName, s.Losses, nil); err != nil {
		return err
	}
	f.verifier.inconsistent = true // its state must not replace this one
	if err := f.macFiles.Save(macstore.StateName, &s, nil); err != nil {
		return err
	}
	f.publishView(&verifiedView{resumeState: s, history: history.New(nil), since: time.Now()})
	if err := f.truncateCopy(ctx, &loss); err != nil {
		return err
	}
	f.verifier.publishHead()
	return nil
}

func (f *Follower) truncateCopy(ctx context.Context, loss *verified.Loss) error {
	old := f.verifier.store
	f.verifier.store = nil
	if err := errors.Join(old.Files.Sync(), old.Close()); err != nil {
		return err
	}
	to, err := ledgercopy.SetAside(f.opts.Dir, loss.Kept.Seqno)
	if err != nil {
		return err
	}
	f.opts.Log.Warn("the loss was accepted: the lost transactions are set aside",
		"first", loss.First.String(), "last", loss.Last.String(), "to", to)
	files, err := chunk.Continue(f.Ledger(), loss.Kept.Seqno,
		chunk.Options{FS: ledgerdir.RangeFrom(f.opts.FS, loss.Kept.Seqno-1)})
	if err == nil {
		err = files.Close()
	}
	if err != nil {
		return err
	}
	v, err := f.resumeVerifier(ctx)
	if err == nil {
		f.verifier = v
	}
	return err
}

// acceptLoss gives up the end of the copy if a source has a recovered service that lacks it, and if
// the organisation decided so.
func (f *Follower) acceptLoss(ctx context.Context, s *trackedSource) (lost bool, err error) {
	state := s.loadState()
	from, ok := state.ProposedLoss(f.verifier.headSeqno())
	if !ok || f.opts.AcceptsLoss == nil || !f.opts.AcceptsLoss(verified.KeyID(state.Claim.Service),
		from) {
		return false, nil
	}
	for _, s := range f.listSources() {
		s.lookahead = nil
		s.updateState(f, (*sourceplan.Source).Reset)
	}
	return true, f.applyLoss(ctx, from)
}
