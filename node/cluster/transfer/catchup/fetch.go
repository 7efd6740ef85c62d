package catchup

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
)

// fetchFromPeer gets entries from another node, up to the next one that a directory has. After an
// error of that node, which it logs, the caller must try again. Only errors of this node are
// returned.
func (r *syncer) fetchFromPeer(ctx context.Context) error {
	first, last := r.nextSeqno(), r.target.Last.Seqno
	for _, c := range r.caches {
		if f := c.firstFrom(first); f > first {
			last = min(last, f-1)
		}
	}
	err := reader.Read(ctx, r.peerSource(first, last), r.Secrets, func(e *reader.Entry) error {
		if r.nextSeqno() > r.target.Last.Seqno {
			return prefix.Forgedf("the peer sent more than it was asked for")
		}
		return r.ingestEntry(e)
	})
	var own *localError
	switch {
	case err == nil && r.nextSeqno() > last:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, &own):
		return err
	case err == nil:
		err = fmt.Errorf("the peer stopped at %d", r.nextSeqno()-1)
	}
	if text := err.Error(); text != r.lastError {
		r.lastError = text
		r.Log.Warn("catch-up: a peer did not give all it was asked for; asking another one",
			"first", first, "last", last, "reached", r.nextSeqno()-1, "err", err)
	}
	if r.nextSeqno() == first {
		sleepBeforeRetry(ctx)
	}
	if forged, ok := errors.AsType[*prefix.ForgedError](err); ok && forged.Root {
		return r.handleRootMismatch()
	}
	return nil
}

// peerSource is the source of entries that another node sends.
func (r *syncer) peerSource(next, last ledger.Seqno) reader.Source {
	return func(ctx context.Context, f func(chunk.Item) error) error {
		return r.Source.Entries(ctx, next, last, func(piece []byte) (err error) {
			next, err = reader.SplitEntries(bytes.Clone(piece), next, f)
			return err
		})
	}
}
