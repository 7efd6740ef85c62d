// remote.go reads committed entries that this node does not have from its archive, or from other
// nodes: entries before the snapshot that it started from, and those whose file is gone or broken.
//
// The entries are not checked here, like those from a disk: the caller authenticates each one.

package historical

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/silence"
	"concordat/ledger/chunk"
	"concordat/node/storage/archive"
)

// Local is the ledger of this node; *consensus.Replica is one.
type Local interface {
	ReadEntry(seqno ledger.Seqno) ([]byte, error)
	// ReadRange returns entries from first on, about maxBytes of them but at least one, and the
	// seqno after them.
	ReadRange(first, last ledger.Seqno, maxBytes int) (raw []byte, next ledger.Seqno, err error)
}

// RemoteSource reads from the local ledger, then from the archive or other nodes. It is safe for
// concurrent use.
type RemoteSource struct {
	Archive *archive.Archive // nil for none
	// PeerCount returns how many nodes can be called now.
	PeerCount func() int
	// Fetch requests committed entries from one of them, by its number. The response has whole
	// entries in order, in pieces, and ends once it has enough bytes.
	Fetch func(ctx context.Context, other int, first, last ledger.Seqno, enough int,
		f func(piece []byte) error) error

	// OnDamage, if set, learns of entries whose local file cannot be read.
	OnDamage func(ledger.Seqno)

	preferred atomic.Int64 // the peer that responded last
}

// peerTimeout ends a request to a peer that is silent.
const peerTimeout = 10 * time.Second

// isMissingLocally reports whether another node may have an entry that this one lacks.
func isMissingLocally(err error) bool {
	var damaged *chunk.Error
	return errors.Is(err, chunk.ErrNotFound) || errors.As(err, &damaged)
}

// ReadEntry returns one entry.
func (r *RemoteSource) ReadEntry(local Local, seqno ledger.Seqno) ([]byte, error) {
	raw, err := local.ReadEntry(seqno)
	if err == nil || !isMissingLocally(err) {
		return raw, err
	}
	raw, _, err = r.fetchMissing(seqno, seqno, 1, err)
	return raw, err
}

// ReadRun returns entries from first on as Local does, and the seqno of the last one.
func (r *RemoteSource) ReadRun(local Local, first, last ledger.Seqno, maxBytes int) ([]byte,
	ledger.Seqno, error) {
	raw, next, err := local.ReadRange(first, last, maxBytes)
	if err == nil || !isMissingLocally(err) {
		return raw, next - 1, err
	}
	return r.fetchMissing(first, last, maxBytes, err)
}

// FetchRun does the same as ReadRun, without the local ledger.
func (r *RemoteSource) FetchRun(first, last ledger.Seqno,
	maxBytes int) ([]byte, ledger.Seqno, error) {
	return r.fetchMissing(first, last, maxBytes, chunk.ErrNotFound)
}

// Copies implements CopySource, with the archive and each peer.
func (r *RemoteSource) Copies(seqno ledger.Seqno) (list []func() []byte) {
	if r.Archive != nil && r.Archive.Has(seqno) {
		list = append(list, func() []byte {
			raw, _, _ := r.Archive.ReadRun(seqno, seqno, 1) // it warns
			return raw
		})
	}
	for peer := range r.PeerCount() {
		list = append(list, func() []byte {
			raw, _, _ := r.fetchFromPeer(peer, seqno, seqno, 1) // the caller has the first error
			return raw
		})
	}
	return list
}

// fetchMissing asks the archive first if that is known to have the entries. Otherwise it asks it
// last: it may have got them since it was listed.
func (r *RemoteSource) fetchMissing(first, last ledger.Seqno, maxBytes int,
	cause error) ([]byte, ledger.Seqno, error) {
	if r.OnDamage != nil && errors.As(cause, new(*chunk.Error)) {
		r.OnDamage(first)
	}
	listed := r.Archive != nil && r.Archive.Has(first)
	if listed {
		raw, to, err := r.Archive.ReadRun(first, last, maxBytes)
		if err == nil {
			return raw, to, nil
		}
		cause = fmt.Errorf("%w; %w", cause, err)
	}
	raw, to, cause := r.fetchFromPeers(first, last, maxBytes, cause)
	if cause == nil || listed || r.Archive == nil {
		return raw, to, cause
	}
	raw, to, err := r.Archive.ReadRun(first, last, maxBytes)
	if err != nil {
		return nil, 0, fmt.Errorf("%w; %w", cause, err)
	}
	return raw, to, nil
}

// fetchFromPeers tries the peers until one responds, beginning with the preferred one.
func (r *RemoteSource) fetchFromPeers(first, last ledger.Seqno, targetBytes int,
	cause error) ([]byte,
	ledger.Seqno, error) {
	n := r.PeerCount()
	start := int(r.preferred.Load())
	for i := range n {
		peer := (start + i) % n
		raw, to, err := r.fetchFromPeer(peer, first, last, targetBytes)
		if err == nil {
			r.preferred.Store(int64(peer))
			return raw, to, nil
		}
		cause = fmt.Errorf("%w; another node: %w", cause, err)
	}
	return nil, 0, cause
}

// RotatePeer makes the next call begin with another node, since the last response was wrong. It
// may also have come from the archive.
func (r *RemoteSource) RotatePeer() {
	r.preferred.Add(1)
	if r.Archive != nil {
		r.Archive.DropCache()
	}
}

var errWrongEntries = errors.New("it sent other entries than it was asked for")

func (r *RemoteSource) fetchFromPeer(peer int, first, last ledger.Seqno, targetBytes int) ([]byte,
	ledger.Seqno, error) {
	ctx, timer := silence.WithTimeout(context.Background(), peerTimeout)
	defer timer.Stop()
	var raw []byte
	next := first
	err := r.Fetch(ctx, peer, first, last, targetBytes, func(piece []byte) error {
		timer.Progress()
		n, err := chunk.CountEntries(piece)
		if err != nil || len(raw) >= targetBytes || n > last+1-next {
			return errWrongEntries
		}
		raw, next = append(raw, piece...), next+n
		return nil
	})
	switch {
	case err == nil && next == first:
		err = errWrongEntries
	case next > first && !errors.Is(err, errWrongEntries):
		err = nil // if the transfer broke, the caller's next request goes on there
	}
	return raw, next - 1, err
}

// ReadFunc is the ReadRun of one source.
type ReadFunc func(first, last ledger.Seqno, maxBytes int) ([]byte, ledger.Seqno, error)

// EachPeer returns a source for each node that can be called now.
func (r *RemoteSource) EachPeer() (list []ReadFunc) {
	for peer := range r.PeerCount() {
		list = append(list, func(first, last ledger.Seqno, size int) ([]byte, ledger.Seqno, error) {
			return r.fetchFromPeer(peer, first, last, size)
		})
	}
	return list
}
