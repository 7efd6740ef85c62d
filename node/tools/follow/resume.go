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

// resume continues from the sealed state, or from the beginning if there is none.
func (f *Follower) resume(ctx context.Context) (*verifier, error) {
	v := &verifier{Follower: f, stopped: ctx.Done(), savedAt: time.Now()}
	past, err := f.seal.read(stateName, &v.state)
	sealed := err == nil
	if errors.Is(err, errUnsealed) {
		f.o.Log.Warn("auditing the copy from its first entry on", "reason", err.Error())
	} else if !sealed && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if !sealed {
		v.state = state{Epoch: rand.Text()}
		if _, err := f.seal.read(lossesName, &v.Losses); errors.Is(err, errUnsealed) {
			f.o.Log.Warn("accepted losses are forgotten: name no source that has the lost transactions",
				"reason", err.Error())
		} else if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	if again, err := v.recount(); err != nil {
		return nil, err
	} else if again {
		past = nil
	}
	if v.history = history.New(f.o.Replay); len(past) > 0 {
		if v.history, err = history.Resume(past, f.o.Replay); err != nil {
			return nil, err
		}
	}
	x, err := openIndex(f.o.FS, f.seal, &v.state, v.full)
	if err != nil {
		return nil, err
	}
	v.store = &store{index: x, fs: f.o.FS, dir: f.Ledger(), old: catalog{dir: f.Ledger()}}
	v.stream, v.secrets = audit.NewStream(v.Point), &audit.Secrets{}
	if err := v.open(ctx, sealed); err != nil {
		return nil, errors.Join(err, v.store.close())
	}
	f.troubled("") // it may have waited for room
	f.sealed.Store(v.Signed)
	store := v.store
	store.files.InBackground(func(err error) { // so that no consumer waits for a sync
		if store.completed(err); err == nil {
			f.troubled("")
		}
	})
	return v, nil
}

// open audits the follower's own files after its state, like those of any other source, and opens
// them to continue.
func (v *verifier) open(ctx context.Context, sealed bool) error {
	// an interrupted write may have left a file there
	if err := os.RemoveAll(filepath.Join(v.o.Dir, backup.Incoming)); err != nil {
		return err
	}
	if err := os.MkdirAll(v.Ledger(), 0o755); err != nil {
		return err
	}
	err := v.auditOwn(ctx)
	var end *Fault
	switch {
	case err == nil:
		return ctx.Err()
	case !errors.As(err, &end):
		return err
	case end.Kind == Foreign && !sealed:
		return fmt.Errorf("%w: %s: %s: give its certificate, or follow into another folder",
			ErrRefused, v.o.Dir, end.Text)
	}
	if err := v.cutAfterHead(end); err != nil {
		return err
	}
	if v.Signed == nil {
		return v.seal.write(stateName, &v.state, nil)
	}
	if v.trusted() != nil && !v.knows(v.o.ServiceCert) {
		v.o.Log.Warn("the given certificate is not of the service that this folder follows: it counts only if that service is recovered as this one")
	}
	v.secrets = v.secrets.At(v.Point, v.o.RecoveryKeys)
	if err := v.writeCert(v.Signed.Service); err != nil {
		return err
	}
	return v.save()
}

// auditOwn reads the follower's own files as far as they verify. After a bad step it goes on from
// signature to signature, because the remembered root may be in the good part of that step.
func (v *verifier) auditOwn(ctx context.Context) error {
	own := &Folder{Dirs: []string{v.Ledger()}, Uncommitted: true}
	err := v.follow(ctx, &source{Source: own}, math.MaxUint64)
	if f := (*Fault)(nil); errors.As(err, &f) && f.Kind == Lies {
		return v.follow(ctx, &source{Source: own, shortSteps: true}, math.MaxUint64)
	}
	return err
}

// cutAfterHead opens the files at the head. end is the reason why their audit ended. Entries after
// the head are set aside, unless they are only the unsigned rest of an interrupted write.
func (v *verifier) cutAfterHead(end *Fault) error {
	ended, err := someChunks(1, oldestFirst,
		func(n chunk.Name) bool { return n.Last > v.last() }, v.Ledger())
	if err != nil {
		return err
	}
	w, err := shelves{dirs: []string{v.Ledger()}}.at(v.last())
	if err != nil {
		return err
	}
	if end.Kind != Stalls && w.Last() > v.last() || len(ended) > 0 {
		to, err := setAside(v.o.Dir, v.last())
		if err != nil {
			return err
		}
		v.o.Log.Warn("the end of the copy is set aside, and fetched again", "after", v.last(),
			"to", to, "reason", end.Text)
	}
	if err := v.store.reopen(v.last()); err != nil {
		return err
	}
	if v.unsaved > 0 {
		if err := v.store.rewrite(); err != nil {
			return err
		}
	}
	return v.store.take(v.Signed)
}

// Loss is a stretch of verified transactions that a recovered service lacks. The organisation
// decided to follow that service all the same.
type Loss struct {
	Kept        ledger.TxID // the last transaction before it
	First, Last ledger.TxID
	Mark        ledger.Digest // of First, whose id a recovered service may use again
	Of          []string      // the key ids of the services that signed them
}

// markOf tells an entry from any other. A node can change the leaf of the newest signature.
func markOf(e *ledger.Entry) ledger.Digest {
	if s := signatureIn(e); s != nil {
		return s.Root
	}
	return e.Leaf()
}

// errLost: the organisation gave the entries up, and no later recovery has them.
var errLost = errors.New("the transactions were given up")

// revived returns the loss that begins among entries, after the first of them, or nil. Backups and
// old nodes still have such entries. Only a later recovery may bring them back.
func revived(losses []Loss, entries []ledger.Entry) *Loss {
	for i := range losses {
		l, first := &losses[i], entries[0].Seqno
		if at := l.First.Seqno - first; l.First.Seqno > first && at < uint64(len(entries)) &&
			markOf(&entries[at]) == l.Mark {
			return l
		}
	}
	return nil
}

// signedAt reports whether the service at a point is one that signed the lost transactions.
func (l *Loss) signedAt(at *audit.Point) bool {
	return at.Began() <= l.First.Seqno || slices.Contains(l.Of, keyID(at.ServiceCert()))
}

// has reports whether a transaction may be a lost one. The recovered service has later views,
// unless there were elections in the lost stretch.
func (l *Loss) has(id ledger.TxID) bool {
	return l.First.Seqno <= id.Seqno && id.Seqno <= l.Last.Seqno && id.View <= l.Last.View
}

// signers returns the key ids of the services that signed from a seqno on.
func (s *state) signers(from ledger.Seqno) []string {
	ids := []string{keyID(s.Signed.Service)}
	for i, service := range s.Services {
		if i+1 == len(s.Services) || s.Services[i+1].Began > from {
			ids = append(ids, service.KeyID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// lose sets the entries from a seqno on aside, and audits those before it again.
func (f *Follower) lose(ctx context.Context, from ledger.Seqno) error {
	old := f.view.Load()
	kept, err := f.transaction(old, from-1)
	if err != nil {
		return err
	}
	first, err := f.transaction(old, from)
	if err != nil {
		return err
	}
	loss := Loss{
		Kept: kept.ID, First: first.ID, Last: old.Signed.ID,
		Mark: markOf(&first.Entry), Of: old.signers(from),
	}
	s := state{Epoch: rand.Text()}
	s.Losses = slices.DeleteFunc(slices.Clone(old.Losses),
		func(l Loss) bool { return reflect.DeepEqual(l, loss) })
	s.Losses = append(s.Losses, loss)
	s.Services = slices.DeleteFunc(slices.Clone(old.Services),
		func(s service) bool { return s.Began >= from })
	if err := f.v.settle(); errors.Is(err, errUnsynced) {
		return err
	}
	if err := f.seal.write(lossesName, s.Losses, nil); err != nil {
		return err
	}
	f.v.torn = true // its state must not replace this one
	if err := f.seal.write(stateName, &s, nil); err != nil {
		return err
	}
	f.publish(&view{state: s, history: history.New(nil), since: time.Now()})
	if err := f.rewind(ctx, &loss); err != nil {
		return err
	}
	f.v.publish()
	return nil
}

func (f *Follower) rewind(ctx context.Context, loss *Loss) error {
	old := f.v.store
	f.v.store = nil
	if err := errors.Join(old.files.Sync(), old.close()); err != nil {
		return err
	}
	to, err := setAside(f.o.Dir, loss.Kept.Seqno)
	if err != nil {
		return err
	}
	f.o.Log.Warn("the loss was accepted: the lost transactions are set aside",
		"first", loss.First.String(), "last", loss.Last.String(), "to", to)
	files, err := chunk.Continue(f.Ledger(), loss.Kept.Seqno,
		chunk.Options{FS: since(f.o.FS, loss.Kept.Seqno-1)})
	if err == nil {
		err = files.Close()
	}
	if err != nil {
		return err
	}
	v, err := f.resume(ctx)
	if err == nil {
		f.v = v
	}
	return err
}
