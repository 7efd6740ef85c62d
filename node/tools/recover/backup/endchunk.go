package backup

import (
	"context"
	"errors"
	"net/http"
	"time"

	"concordat/ledger/base/retry"
)

const (
	// endChunkTimeout bounds the wait for a chunk to end.
	endChunkTimeout = 2 * time.Minute
	// endPollInterval is the interval at which the node is polled until the chunk has ended.
	endPollInterval = 100 * time.Millisecond
)

// EndChunk implements Source. It does nothing: folders reach no node.
func (f *Folders) EndChunk(context.Context) {}

// EndChunk implements Source, for an interface with LedgerChunkCreate. A refusal costs nothing,
// since the tail has what no chunk has.
func (r *Remote) EndChunk(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, endChunkTimeout)
	defer stop()
	a, err := r.Client.Do(ctx, http.MethodPost, "/node/ledger_chunk:create", nil, nil)
	if err != nil || a.Err() != nil {
		return
	}
	for {
		_, err := r.Chunk(ctx, a.TxID().Seqno)
		if !errors.Is(err, ErrNotFound) || retry.Sleep(ctx, endPollInterval) != nil {
			return
		}
	}
}
