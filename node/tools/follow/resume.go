package follow

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"concordat/governance/history"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/node/tools/follow/internal/ledgercopy"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/recover/backup"
)

// resumeVerifier continues from the saved state, or from the beginning if there is none.
func (f *Follower) resumeVerifier(ctx context.Context) (*verifier, error) {
	v := &verifier{Follower: f, stopped: ctx.Done(), savedAt: time.Now()}
	past, err := f.macFiles.Load(macstore.StateName, &v.resumeState)
	hasState := err == nil
	if errors.Is(err, macstore.ErrBadMAC) {
		f.opts.Log.Warn("auditing the copy from its first entry on", "reason", err.Error())
	} else if !hasState && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if !hasState {
		v.resumeState = resumeState{Epoch: rand.Text()}
		if _, err := f.macFiles.Load(macstore.LossesName, &v.Losses); errors.Is(err,
			macstore.ErrBadMAC) {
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
	v.history = history.New(f.opts.Replay)
	if len(past) > 0 {
		v.history, err = history.Resume(past, f.opts.Replay)
		if err != nil {
			return nil, err
		}
	}
	v.resumeElectorate()
	v.recordAuthority(nil) // stored data: the state of an earlier release lists none
	v.store, err = ledgercopy.Open(f.opts.FS, f.Ledger(), f.macFiles, v.Epoch, v.IndexSize,
		v.waitForFreeSpace)
	if err != nil {
		return nil, err
	}
	v.stream, v.secrets = audit.NewStream(v.Point), &audit.Secrets{}
	if err := v.openCopy(ctx, hasState); err != nil {
		return nil, errors.Join(err, v.store.Close())
	}
	f.setBlocked("") // it may have waited for free space
	f.savedHead.Store(v.Signed)
	store := v.store
	store.Files.CompleteInBackground(func(err error) { // so that no consumer waits for a sync
		store.OnFilesCompleted(err)
		if err == nil {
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
		return v.macFiles.Save(macstore.StateName, &v.resumeState, nil)
	}
	if v.trustedCert() != nil && v.namesNewService() {
		v.opts.Log.Warn("the given certificate is not of the service that this folder follows: it counts only if that service is recovered as this one")
	}
	v.secrets = v.secrets.At(v.Point, v.opts.RecoveryKeys)
	if err := v.writeCert(v.Signed.Service); err != nil {
		return err
	}
	return v.saveState()
}

// auditOwnFiles reads the follower's own files as far as they verify. After a bad batch it goes on
// from signature to signature, because the remembered root may be in the good part of that batch.
// It does the same if the given authority certifies the end of no batch: members may have replaced
// it since.
func (v *verifier) auditOwnFiles(ctx context.Context) error {
	own := &Folder{Dirs: []string{v.Ledger()}, Uncommitted: true}
	err := v.readFrom(ctx, &trackedSource{Source: own}, math.MaxUint64)
	if f := (*Fault)(nil); errors.As(err, &f) &&
		(f.Kind == Lies || f.Kind == Foreign && isAuthority(v.opts.ServiceCert)) {
		return v.readFrom(ctx, &trackedSource{Source: own, batchPerSignature: true}, math.MaxUint64)
	}
	return err
}

// truncateAfterHead opens the files at the head. end is the reason why their audit ended. Entries
// after the head are set aside, unless they are only the unsigned rest of an interrupted write.
func (v *verifier) truncateAfterHead(end *Fault) error {
	ended, err := ledgerdir.Select(1, ledgerdir.OldestFirst,
		func(n chunk.Name) bool { return n.Last > v.headSeqno() }, v.Ledger())
	if err != nil {
		return err
	}
	w, err := ledgerdir.Dirs{Paths: []string{v.Ledger()}}.WindowAt(v.headSeqno())
	if err != nil {
		return err
	}
	if end.Kind != Stalls && w.Last() > v.headSeqno() || len(ended) > 0 {
		to, err := ledgercopy.SetAside(v.opts.Dir, v.headSeqno())
		if err != nil {
			return err
		}
		v.opts.Log.Warn("the end of the copy is set aside, and fetched again", "after",
			v.headSeqno(),
			"to", to, "reason", end.Text)
	}
	if err := v.store.ReopenHeadFile(v.headSeqno()); err != nil {
		return err
	}
	if v.unsavedBytes > 0 {
		if err := v.store.RewriteOpenFiles(); err != nil {
			return err
		}
	}
	return v.store.OpenWriter(v.Signed)
}
