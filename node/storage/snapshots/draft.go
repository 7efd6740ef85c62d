// draft.go lets a backup write a snapshot from its own state, so that none crosses the network.
//
// The evidence comes long after the snapshot's seqno, and a pinned state keeps all newer writes in
// memory. So a backup sorts its state at once, as the primary does, and lets the result wait.

package snapshots

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
)

// draft is a sorted state. Nothing of it is encrypted under the snapshot's IV yet: what does not
// fit in memory is in the scratch file, which has a random key of its own.
type draft struct {
	at      ledger.Seqno
	builder *snapshot.Builder
	key     *secret.Secret
	scratch *scratchFile

	requested bool
	expires   time.Time
}

// copying is the part of a Maker that a backup needs.
type copying struct {
	copyRequests chan copyRequest
	// requests has the seqnos of the committed requests for snapshots that no Due has passed yet.
	requests struct {
		sync.Mutex
		seqnos []ledger.Seqno
	}
	// noGuessUntil is the time since the Maker's start until which only requests get a draft.
	noGuessUntil atomic.Int64

	// Maker.Run owns these.
	drafts  []*draft // that wait for their evidence, oldest first
	guesses int      // drafts without a request since the last one that was of use
}

type copyRequest struct {
	evidence snapshot.Evidence
	id       ledger.TxID // of the evidence
	result   chan error
}

const (
	// maxDrafts leaves room for a wrong guess beside the snapshot that the primary is writing.
	maxDrafts = 2
	// minDraftLife is how long a draft waits for its evidence, beyond the primary's time to write.
	minDraftLife = 5 * time.Minute
	// draftCommitTimeout is how long a state stays pinned for awaitCommit.
	draftCommitTimeout = 2 * time.Second
	// maxGuessDoublings bounds how often wrong guesses double the cooldown.
	maxGuessDoublings = 5
	// maxRequests bounds the requests that are remembered. A node that replays a ledger sees many,
	// and no Due.
	maxRequests = 16
)

// RegisterHooks makes the Maker follow the requests for snapshots, so that Due reads no state.
func (m *Maker) RegisterHooks(state *kv.Store) {
	state.OnCommit(tables.SnapshotRequestTable, func(id ledger.TxID, _ ledger.MapWrites) {
		r := &m.requests
		r.Lock()
		defer r.Unlock()
		if r.seqnos = append(r.seqnos, id.Seqno); len(r.seqnos) > maxRequests {
			r.seqnos = r.seqnos[1:]
		}
	})
}

// isRequested reports whether the ledger has a request for a snapshot since the last Due. Without
// one, a backup only guesses that the primary makes the snapshot.
func (m *Maker) isRequested(d *Due) bool {
	r := &m.requests
	r.Lock()
	defer r.Unlock()
	passed, _ := slices.BinarySearch(r.seqnos, d.ID.Seqno+1)
	r.seqnos = r.seqnos[passed:]
	return passed > 0
}

func (m *Maker) wantsDraft(j *job) bool {
	return m.cfg.Copies && (j.requested || int64(time.Since(m.start)) >= m.noGuessUntil.Load())
}

// keepDraft sorts the state of a job, and keeps the result for writeCopy.
func (m *Maker) keepDraft(ctx context.Context, j *job) {
	if !m.wantsDraft(j) || m.awaitCommit(ctx, j.ID) != nil {
		j.State.Release()
		return
	}
	if len(m.drafts) == maxDrafts {
		isGuess := func(d *draft) bool { return !d.requested }
		weakest := m.drafts[max(0, slices.IndexFunc(m.drafts, isGuess))]
		m.dropDrafts(func(d *draft) bool { return d == weakest })
	}
	began := time.Now()
	d, err := m.readState(ctx, &j.Due)
	cooldown := cooldownFactor * time.Since(began)
	if m.guesses > 0 { // while each guess is right, the primary's own cooldown sets the pace
		pause := cooldown << min(m.guesses-1, maxGuessDoublings)
		m.noGuessUntil.Store(int64(time.Since(m.start) + pause))
	}
	if !j.requested {
		m.guesses++
	}
	switch {
	case err == nil:
		d.requested, d.expires = j.requested, time.Now().Add(minDraftLife+cooldown)
		m.drafts = append(m.drafts, d)
	case ctx.Err() == nil:
		m.cfg.Log.Warn("the state could not be read for a snapshot", "seqno", j.ID.Seqno, "err", err)
	}
}

// awaitCommit waits briefly until the node reports a commit, because only then can it read the
// leaf. After an election that needs further entries, for which a pinned state may leave no memory.
func (m *Maker) awaitCommit(ctx context.Context, id ledger.TxID) error {
	ctx, cancel := context.WithTimeout(ctx, draftCommitTimeout)
	defer cancel()
	return m.cfg.Ledger.WaitCommitted(ctx, id)
}

func (m *Maker) dropDrafts(drop func(*draft) bool) {
	m.drafts = slices.DeleteFunc(m.drafts, func(d *draft) bool {
		if !drop(d) {
			return false
		}
		d.scratch.close()
		return true
	})
}

// errNoDraft is the error of WriteCopy on a node that was away at the snapshot's seqno, or did not
// expect a snapshot there.
var errNoDraft = errors.New("this node did not keep its state of that seqno")

// WriteCopy writes the snapshot that another node has proven, by the committed transaction id. It
// returns snapshot.ErrDiffers, and has written nothing, if this node's state was another one.
func (m *Maker) WriteCopy(ctx context.Context, e snapshot.Evidence, id ledger.TxID) error {
	r := copyRequest{evidence: e, id: id, result: make(chan error, 1)}
	select {
	case m.copyRequests <- r:
		return <-r.result
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m *Maker) writeCopy(ctx context.Context, r copyRequest) error {
	at, start := r.evidence.Version, time.Now()
	defer m.dropDrafts(func(d *draft) bool { return d.at <= at })
	i := slices.IndexFunc(m.drafts, func(d *draft) bool { return d.at == at })
	if i < 0 {
		return errNoDraft
	}
	m.guesses = 0
	receipt, err := m.cfg.Ledger.Receipt(ctx, r.id)
	if err != nil {
		return fmt.Errorf("the receipt of the evidence %s: %w", r.id, err)
	}
	name := snapshot.Name{Seqno: at, Evidence: r.id.Seqno, Committed: true}
	file, err := m.files().createPending(name)
	if err != nil {
		return fmt.Errorf("snapshots.directory: %w", err)
	}
	if err := m.drafts[i].builder.FinishProven(file, m.drafts[i].key, r.evidence.Hash); err != nil {
		return errors.Join(err, file.abort())
	}
	if err := file.commit(name, receipt); err != nil {
		return err
	}
	m.lastSize = file.size
	m.logWritten(name, file.size, start)
	return nil
}
