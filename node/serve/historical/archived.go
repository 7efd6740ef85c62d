// archived.go serves the entries that are in none of the node's files, if it has an archive. They
// take slots of their own, so that a slow archive delays no other request.

package historical

import (
	"context"
	"errors"
	"fmt"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/prefix"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/storage/archive"
)

const (
	// maxDistant bounds the requests that wait for such a slot. Each has a goroutine.
	maxDistant = 256
	// maxRunEntries bounds the entries that Entries returns.
	maxRunEntries = 8192
	// The backoff of ArchiveEnd.
	minArchiveBackoff = 100 * time.Millisecond
	maxArchiveBackoff = 30 * time.Second
)

// IsDistant reports whether an entry must come from the archive, or else from another node. It is
// false for a node without an archive.
func (r *Reader) IsDistant(seqno ledger.Seqno) bool { return r.Archive != nil && r.Lacks(seqno) }

// blameArchive turns an error about a distant entry into a 503: the ledger is not at fault, and the
// next attempt may work. Other errors, and nil, stay as they are.
func (r *Reader) blameArchive(seqno ledger.Seqno, err error) error {
	if err != nil {
		r.reportFailure(seqno)
	}
	if err == nil || errors.Is(err, ErrNoSecret) || !r.IsDistant(seqno) {
		return err
	}
	if errors.Is(err, ErrDamaged) && r.Archive.Has(seqno) {
		r.Archive.Reject(err)
	}
	return unavailableError(seqno, err)
}

func unavailableError(seqno ledger.Seqno, cause error) error {
	e := frontend.Unavailable(frontend.CodeArchiveUnavailable,
		"The ledger file with transaction %d is in an archive, where the node cannot read it now. Ask again later.", seqno)
	e.Header = []server.Field{{Name: "retry-after", Value: retryAfter}}
	return fmt.Errorf("%w (%w)", e, cause)
}

// readStored returns an entry for callers that need no ledger secret. A distant one is
// authenticated all the same, if its secret is known.
func (r *Reader) readStored(seqno ledger.Seqno) ([]byte, error) {
	if r.IsDistant(seqno) {
		if t, err := r.Open(seqno); err == nil {
			return t.Entry.Raw, nil
		} else if !errors.Is(err, ErrNoSecret) {
			return nil, err
		}
	}
	return r.Source.ReadEntry(seqno)
}

// slotsFor returns the slots of the callers that wait for an entry.
func (c *Cache) slotsFor(seqno ledger.Seqno) chan struct{} {
	if c.cfg.IsDistant(seqno) {
		return c.distantSlots
	}
	return c.slots
}

// handOffDistant takes the next slice of a request from its worker, if that slice is distant.
func (c *Cache) handOffDistant(r *rangeRequest, first, last ledger.Seqno) bool {
	if !c.cfg.IsDistant(first) {
		return false
	}
	if c.distantCount.Add(1) > maxDistant {
		c.distantCount.Add(-1)
		err := unavailableError(first, errors.New("too many requests wait for it"))
		c.completeSlice(r, nil, nil, err)
		return true
	}
	go func() {
		c.distantSlots <- struct{}{}
		txs, covers, err := c.fetchSlice(first, last)
		<-c.distantSlots
		c.distantCount.Add(-1)
		c.completeSlice(r, txs, covers, err)
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.mu.queue) > 0 && c.mu.workers < maxFetches { // the workers may have ended
			c.mu.workers++
			go c.runWorker()
		}
	}()
	return true
}

// Entries returns distant entries from first on as they are stored: up to maxBytes, but at least
// one. All their bytes are authenticated, or a follower would take the archive's fault for this
// node's.
func (c *Cache) Entries(ctx context.Context, first, last ledger.Seqno,
	maxBytes int) (raw [][]byte, err error) {
	select {
	case c.distantSlots <- struct{}{}:
		defer func() { <-c.distantSlots }()
	case <-ctx.Done():
		return nil, unavailableError(first, ctx.Err())
	}
	txs, err := c.cfg.OpenRun(first, min(last, first+maxRunEntries-1), maxBytes)
	if err != nil {
		return nil, err
	}
	for i, t := range txs { // a run from memory may go on to the end of the ledger
		if maxBytes -= len(t.Entry.Raw); i > 0 && (maxBytes < 0 || !c.cfg.Lacks(t.ID.Seqno)) {
			txs = txs[:i]
			break
		}
	}
	if _, err := c.attachCovers(txs, nil); err != nil {
		return nil, err
	}
	for i, t := range txs {
		if t.IsSig { // only the next signature covers its flags
			if err := c.verifySignatureLeaf(t, txs[i+1:]); err != nil {
				return nil, err
			}
		}
		raw = append(raw, t.Entry.Raw)
	}
	return raw, nil
}

// verifySignatureLeaf verifies a signature transaction by the tree over the transaction after it.
// after begins with that one, or is empty.
func (c *Cache) verifySignatureLeaf(t *Transaction, after []*Transaction) (err error) {
	seqno := t.ID.Seqno
	if len(after) == 0 {
		if after, _, err = c.fetchSlice(seqno+1, seqno+1); err != nil {
			return err
		}
	}
	if leaf, ok := after[0].Cover.Tree.Leaf(seqno); !ok || leaf != t.Entry.Leaf() {
		err = fmt.Errorf("signature %s is not what the next one covers: %w", t.ID, ErrDamaged)
	}
	return c.cfg.blameArchive(seqno, err)
}

// ArchiveEnd returns how far the archive has the ledger after from without a gap, at most up to the
// snapshot that the node started from. It verifies only that the archive's entry there is of this
// ledger. It retries until that works, or ctx ends.
func (c *Cache) ArchiveEnd(ctx context.Context, from prefix.Origin,
	snapshot ledger.Seqno) (prefix.Origin, error) {
	backoff := retry.Backoff{Min: minArchiveBackoff, Max: maxArchiveBackoff}
	for {
		end, err := c.findArchiveEnd(ctx, from, snapshot)
		if err == nil {
			return end, nil
		}
		if err := backoff.Sleep(ctx); err != nil { // the archive has warned
			return from, err
		}
	}
}

func (c *Cache) findArchiveEnd(ctx context.Context, from prefix.Origin,
	snapshot ledger.Seqno) (end prefix.Origin, err error) {
	a := c.cfg.Archive
	if err := a.Refresh(ctx); err != nil {
		return end, err
	}
	next := from.Last.Seqno + 1
	seqno := min(a.FirstMissing(next)-1, snapshot)
	switch {
	case seqno < next && next <= snapshot && a.Has(next): // a later listing has failed
		return end, archive.ErrUnavailable
	case seqno < next:
		return from, nil
	}
	after, err := c.Fetch(ctx, seqno+1) // while a recovery goes on, it lacks the secret
	if err != nil {
		return end, err
	}
	raw, _, err := a.ReadRun(seqno, seqno, 1)
	if err != nil {
		return end, err
	}
	tree := after.Cover.Tree
	leaf, ok := tree.Leaf(seqno)
	e, err := ledger.ParseEntry(raw)
	if err != nil || !ok || e.Leaf() != leaf {
		err = fmt.Errorf("its entry %d is not that of this ledger", seqno)
		a.Reject(err)
		return end, err
	}
	end = prefix.Origin{Last: e.ID(), Peaks: tree.Peaks(), LastLeaf: leaf}
	for s := tree.From; s < seqno; s++ {
		leaf, _ = tree.Leaf(s)
		end.Peaks.Append(leaf)
	}
	return end, nil
}
