package follow

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"concordat/governance/history"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/node/tools/backup"
)

// resumeVerifier continues from the sealed state, or from the beginning if there is none.
func (f *Follower) resumeVerifier(ctx context.Context) (*verifier, error) {
	v := &verifier{Follower: f, stopped: ctx.Done(), savedAt: time.Now()}
	past, err := f.macFiles.readFile(stateName, &v.resumeState)
	hasState := err == nil
	if errors.Is(err, errBadMAC) {
		f.opts.Log.Warn("auditing the copy from its first entry on", "reason", err.Error())
	} else if !hasState && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if !hasState {
		v.resumeState = resumeState{Epoch: rand.Text()}
		if _, err := f.macFiles.readFile(lossesName, &v.Losses); errors.Is(err, errBadMAC) {
			f.opts.Log.Warn("accepted losses are forgotten: name no source that has the lost transactions",
				"reason", err.Error())
		} else if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	if again, err := v.resetIfOtherRevision(); err != nil {
		return nil, err
	} else if again {
		past = nil
	}
	if v.history = history.New(f.opts.Replay); len(past) > 0 {
		if v.history, err = history.Resume(past, f.opts.Replay); err != nil {
			return nil, err
		}
	}
	x, err := openIndex(f.opts.FS, f.macFiles, &v.resumeState, v.waitForFreeSpace)
	if err != nil {
		return nil, err
	}
	v.store = &ledgerCopy{runIndex: x, fs: f.opts.FS, dir: f.Ledger(), catalog: fileCatalog{
		dir: f.Ledger(),
	}}
	v.stream, v.secrets = audit.NewStream(v.Point), &audit.Secrets{}
	if err := v.openCopy(ctx, hasState); err != nil {
		return nil, errors.Join(err, v.store.close())
	}
	f.setBlocked("") // it may have waited for room
	f.savedHead.Store(v.Signed)
	store := v.store
	store.files.InBackground(func(err error) { // so that no consumer waits for a sync
		if store.onFilesCompleted(err); err == nil {
			f.setBlocked("")
		}
	})
	return v, nil
}

// openCopy audits the follower's own files after its state, like those of any other source, and
// opens them to continue.
func (v *verifier) openCopy(ctx context.Context, hasState bool) error {
	// an interrupted write may have left a file there
	if err := os.RemoveAll(filepath.Join(v.opts.Dir, backup.Incoming)); err != nil {
		return err
	}
	if err := os.MkdirAll(v.Ledger(), 0o755); err != nil {
		return err
	}
	err := v.auditOwnFiles(ctx)
	var end *Fault
	switch {
	case err == nil:
		return ctx.Err()
	case !errors.As(err, &end):
		return err
	case end.Kind == Foreign && !hasState:
		return fmt.Errorf("%w: %s: %s: give its certificate, or follow into another folder",
			ErrRefused, v.opts.Dir, end.Text)
	}
	if err := v.truncateAfterHead(end); err != nil {
		return err
	}
	if v.Signed == nil {
		return v.macFiles.writeFile(stateName, &v.resumeState, nil)
	}
	if v.trustedCert() != nil && !v.knowsService(v.opts.ServiceCert) {
		v.opts.Log.Warn("the given certificate is not of the service that this folder follows: it counts only if that service is recovered as this one")
	}
	v.secrets = v.secrets.At(v.Point, v.opts.RecoveryKeys)
	if err := v.writeCert(v.Signed.Service); err != nil {
		return err
	}
	return v.saveState()
}

// auditOwnFiles reads the follower's own files as far as they verify. After a bad step it goes on
// from signature to signature, because the remembered root may be in the good part of that step.
func (v *verifier) auditOwnFiles(ctx context.Context) error {
	own := &Folder{Dirs: []string{v.Ledger()}, Uncommitted: true}
	err := v.readFrom(ctx, &trackedSource{Source: own}, math.MaxUint64)
	if f := (*Fault)(nil); errors.As(err, &f) && f.Kind == Lies {
		return v.readFrom(ctx, &trackedSource{Source: own, batchPerSignature: true}, math.MaxUint64)
	}
	return err
}

// truncateAfterHead opens the files at the head. end is the reason why their audit ended. Entries
// after the head are set aside, unless they are only the unsigned rest of an interrupted write.
func (v *verifier) truncateAfterHead(end *Fault) error {
	ended, err := selectChunks(1, oldestFirst,
		func(n chunk.Name) bool { return n.Last > v.headSeqno() }, v.Ledger())
	if err != nil {
		return err
	}
	w, err := ledgerDirs{dirs: []string{v.Ledger()}}.windowAt(v.headSeqno())
	if err != nil {
		return err
	}
	if end.Kind != Stalls && w.Last() > v.headSeqno() || len(ended) > 0 {
		to, err := setAside(v.opts.Dir, v.headSeqno())
		if err != nil {
			return err
		}
		v.opts.Log.Warn("the end of the copy is set aside, and fetched again", "after",
			v.headSeqno(),
			"to", to, "reason", end.Text)
	}
	if err := v.store.reopenHeadFile(v.headSeqno()); err != nil {
		return err
	}
	if v.unsavedBytes > 0 {
		if err := v.store.rewriteOpenFiles(); err != nil {
			return err
		}
	}
	return v.store.openWriter(v.Signed)
}

// Loss is a stretch of verified transactions that a recovered service lacks. The organisation
// decided to follow that service all the same.
type Loss struct {
	Kept        ledger.TxID // the last transaction before it
	First, Last ledger.TxID
	Mark        ledger.Digest // of First, whose id a recovered service may use again
	Of          []string      // the key ids of the services that signed them
}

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
func findRevivedLoss(losses []Loss, entries []ledger.Entry) *Loss {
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
func (l *Loss) isSignerAt(at *audit.Point) bool {
	return at.Began() <= l.First.Seqno || slices.Contains(l.Of, keyID(at.ServiceCert()))
}

// mayContain reports whether a transaction may be a lost one. The recovered service has later
// views, unless there were elections in the lost stretch.
func (l *Loss) mayContain(id ledger.TxID) bool {
	return l.First.Seqno <= id.Seqno && id.Seqno <= l.Last.Seqno && id.View <= l.Last.View
}

// signersSince returns the key ids of the services that signed from a seqno on.
func (s *resumeState) signersSince(from ledger.Seqno) []string {
	ids := []string{keyID(s.Signed.Service)}
	for i, service := range s.Services {
		if i+1 == len(s.Services) || s.Services[i+1].Began > from {
			ids = append(ids, service.KeyID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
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
	loss := Loss{
		Kept: kept.ID, First: first.ID, Last: old.Signed.ID,
		Mark: entryFingerprint(&first.Entry), Of: old.signersSince(from),
	}
	s := resumeState{Epoch: rand.Text()}
	s.Losses = slices.DeleteFunc(slices.Clone(old.Losses),
		func(l Loss) bool { return reflect.DeepEqual(l, loss) })
	s.Losses = append(s.Losses, loss)
	s.Services = slices.DeleteFunc(slices.Clone(old.Services),
		func(s serviceIdentity) bool { return s.Began >= from })
	if err := f.verifier.awaitSave(); errors.Is(err, errUnsynced) {
		return err
	}
	if err := f.macFiles.writeFile(lossesName, s.Losses, nil); err != nil {
		return err
	}
	f.verifier.inconsistent = true // its state must not replace this one
	if err := f.macFiles.writeFile(stateName, &s, nil); err != nil {
		return err
	}
	f.publishView(&verifiedView{resumeState: s, history: history.New(nil), since: time.Now()})
	if err := f.truncateCopy(ctx, &loss); err != nil {
		return err
	}
	f.verifier.publishHead()
	return nil
}

func (f *Follower) truncateCopy(ctx context.Context, loss *Loss) error {
	old := f.verifier.store
	f.verifier.store = nil
	if err := errors.Join(old.files.Sync(), old.close()); err != nil {
		return err
	}
	to, err := setAside(f.opts.Dir, loss.Kept.Seqno)
	if err != nil {
		return err
	}
	f.opts.Log.Warn("the loss was accepted: the lost transactions are set aside",
		"first", loss.First.String(), "last", loss.Last.String(), "to", to)
	files, err := chunk.Continue(f.Ledger(), loss.Kept.Seqno,
		chunk.Options{FS: rangeFrom(f.opts.FS, loss.Kept.Seqno-1)})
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
