package backup

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
)

const (
	// endChunkTimeout bounds the wait for a chunk to end, including the time until the node allows
	// it again.
	endChunkTimeout = 2 * time.Minute
	// endPollInterval is the interval at which the node is polled until the chunk has ended.
	endPollInterval = 100 * time.Millisecond
)

// EndChunk implements Source. It always fails, because folders cannot end a chunk.
func (f *Folders) EndChunk(context.Context) error {
	return errors.New("members end it with the proposal trigger_ledger_chunk, an operator with POST /node/ledger_chunk:create on an interface that has LedgerChunkCreate")
}

// EndChunk implements Source. The interface must allow it (LedgerChunkCreate).
func (r *Remote) EndChunk(ctx context.Context) error {
	ctx, stop := context.WithTimeout(ctx, endChunkTimeout)
	defer stop()
	for {
		a, err := r.Client.Do(ctx, http.MethodPost, "/node/ledger_chunk:create", nil, nil)
		if err != nil {
			return err
		}
		if a.Status == http.StatusNotFound {
			return errors.New("members vote for `concordat gov new trigger_ledger_chunk`. To have each run complete it, add LedgerChunkCreate to network.rpc_interfaces.NAME.enabled_operator_features of each node, restart them one by one, and give that interface as --url. It needs no credentials, so choose one that only operators reach")
		}
		seconds, parseErr := strconv.Atoi(a.Header.Get("retry-after"))
		if a.Status != http.StatusTooManyRequests || parseErr != nil {
			if err := a.Err(); err != nil {
				return err
			}
			return r.awaitChunkCommitted(ctx, a.TxID().Seqno)
		}
		delay := min(max(time.Duration(seconds)*time.Second, endPollInterval), endChunkTimeout)
		if r.OnWait != nil {
			r.OnWait(delay)
		}
		if err := retry.Sleep(ctx, delay); err != nil {
			return err
		}
	}
}

// awaitChunkCommitted waits until a committed chunk has a transaction.
func (r *Remote) awaitChunkCommitted(ctx context.Context, seqno ledger.Seqno) error {
	for {
		if _, err := r.Chunk(ctx, seqno); !errors.Is(err, ErrNotFound) {
			return err
		}
		if err := retry.Sleep(ctx, endPollInterval); err != nil {
			return err
		}
	}
}
