// distant.go reads committed entries that this node does not have from other nodes: entries before
// the snapshot that it started from, and entries whose file is gone or broken.
//
// The entries are not checked here, like those from a disk: the caller authenticates each one.

package history

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
)

// Local is the ledger of this node; *consensus.Replica is one.
type Local interface {
	ReadEntry(seqno ledger.Seqno) ([]byte, error)
	// ReadRange returns entries from first on, about maxBytes of them but at least one, and the
	// seqno after them.
	ReadRange(first, last ledger.Seqno, maxBytes int) (raw []byte, next ledger.Seqno, err error)
}

// Distant reads from the local ledger, then from other nodes. It is safe for concurrent use.
type Distant struct {
	// Others returns how many nodes can be asked now.
	Others func() int
	// Ask asks one of them, by its number, for committed entries. The answer has whole entries in
	// order, in pieces, and ends once it has enough bytes.
	Ask func(ctx context.Context, other int, first, last ledger.Seqno, enough int,
		f func(piece []byte) error) error

	good atomic.Int64 // the node that answered last
}

// timeout bounds one answer.
const timeout = 10 * time.Second

// missing reports whether another node may have an entry that this one lacks.
func missing(err error) bool {
	var damaged *chunk.Error
	return errors.Is(err, chunk.ErrNotFound) || errors.As(err, &damaged)
}

// ReadEntry returns one entry.
func (r *Distant) ReadEntry(here Local, seqno ledger.Seqno) ([]byte, error) {
	raw, err := here.ReadEntry(seqno)
	if err == nil || !missing(err) {
		return raw, err
	}
	raw, _, err = r.elsewhere(seqno, seqno, 1, err)
	return raw, err
}

// ReadRun returns entries from first on as Local does, and the seqno of the last one.
func (r *Distant) ReadRun(here Local, first, last ledger.Seqno, maxBytes int) ([]byte,
	ledger.Seqno, error) {
	raw, next, err := here.ReadRange(first, last, maxBytes)
	if err == nil || !missing(err) {
		return raw, next - 1, err
	}
	return r.elsewhere(first, last, maxBytes, err)
}

// AskRun does the same as ReadRun, without the local ledger.
func (r *Distant) AskRun(first, last ledger.Seqno, maxBytes int) ([]byte, ledger.Seqno, error) {
	return r.elsewhere(first, last, maxBytes, chunk.ErrNotFound)
}

// elsewhere asks other nodes until one answers, beginning with the one that answered last.
func (r *Distant) elsewhere(first, last ledger.Seqno, enough int, cause error) ([]byte,
	ledger.Seqno, error) {
	n := r.Others()
	start := int(r.good.Load())
	for i := range n {
		other := (start + i) % n
		raw, to, err := r.ask(other, first, last, enough)
		if err == nil {
			r.good.Store(int64(other))
			return raw, to, nil
		}
		cause = fmt.Errorf("%w; another node: %w", cause, err)
	}
	return nil, 0, cause
}

// Doubt makes the next call begin with another node, since the last answer was wrong.
func (r *Distant) Doubt() { r.good.Add(1) }

var errNothing = errors.New("it sent other entries than it was asked for")

func (r *Distant) ask(other int, first, last ledger.Seqno, enough int) ([]byte,
	ledger.Seqno, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var raw []byte
	next := first
	err := r.Ask(ctx, other, first, last, enough, func(piece []byte) error {
		n, err := chunk.Count(piece)
		if err != nil || len(raw) >= enough || n > last+1-next {
			return errNothing
		}
		raw, next = append(raw, piece...), next+n
		return nil
	})
	if err == nil && next == first {
		err = errNothing
	}
	return raw, next - 1, err
}
