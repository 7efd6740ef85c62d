package transfer

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/silence"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/ledger/snapshot"
	"concordat/node/cluster/join"
	"concordat/node/cluster/peer"
	"concordat/node/storage/archive"
	"concordat/node/storage/snapshots"
)

// Cluster reaches the other nodes that this one has read about in the ledger.
type Cluster interface {
	Peers() []peer.Address
	Call(ctx context.Context, to peer.Address, k peer.Kind, request []byte,
		f func(piece []byte) error) error
}

// PeerSource asks the nodes of the service for the ledger and its snapshots. It knows the nodes
// that another node names, and those in the tables, as far as this node has read them. It is for
// one goroutine at a time.
type PeerSource struct {
	Cluster
	Self string // id of this node

	archive    *archive.Archive // nil for none
	joinConfig join.Config
	targets    []string // RPC addresses of nodes that name the others
	known      []peer.Address
	cursor     int // index in known of the node to ask next
	fetched    atomic.Int64
	// silentAt has, by address, when a call last failed after a long wait.
	silentAt map[string]time.Time
}

// silentPeerBackoff is how long other nodes are asked in the place of one that was silent. The
// order of the nodes changes with each discovery, so the cursor alone would meet it again.
const silentPeerBackoff = time.Minute

// recordFailure remembers a node that has made this one wait in vain.
func (o *PeerSource) recordFailure(ctx context.Context, a peer.Address, began time.Time) {
	if ctx.Err() != nil || time.Since(began) < offersTimeout {
		return
	}
	if o.silentAt == nil {
		o.silentAt = map[string]time.Time{}
	}
	o.silentAt[a.Address] = time.Now()
}

func (o *PeerSource) isUsable(a peer.Address) bool {
	return time.Since(o.silentAt[a.Address]) >= silentPeerBackoff
}

// countPieces returns a receiver that counts the pieces which f accepts.
func (o *PeerSource) countPieces(f func([]byte) error) func([]byte) error {
	return func(piece []byte) error {
		err := f(piece)
		if err == nil {
			o.fetched.Add(1)
		}
		return err
	}
}

// silenceTimeout ends a call during which no bytes arrive.
const silenceTimeout = 20 * time.Second

// call is Cluster.Call, and ends when the other node falls silent.
func (o *PeerSource) call(ctx context.Context, a peer.Address, k peer.Kind, request []byte,
	f func([]byte) error) error {
	ctx, timer := silence.WithTimeout(ctx, silenceTimeout)
	defer timer.Stop()
	return o.Call(ctx, a, k, request, func(piece []byte) error {
		timer.Progress()
		defer timer.Progress()
		return f(piece)
	})
}

// nextPeer returns the node to ask next. When all were asked, it looks for more nodes.
func (o *PeerSource) nextPeer(ctx context.Context) (peer.Address, error) {
	if o.cursor >= len(o.known) {
		if err := o.discoverPeers(ctx); err != nil && len(o.known) == 0 {
			return peer.Address{}, err
		}
		o.cursor = 0
	}
	if len(o.known) == 0 {
		return peer.Address{}, errors.New("no node of the service is known that has the ledger")
	}
	if slices.ContainsFunc(o.known, o.isUsable) {
		for !o.isUsable(o.known[o.cursor]) {
			o.cursor = (o.cursor + 1) % len(o.known)
		}
	}
	return o.known[o.cursor], nil
}

func (o *PeerSource) discoverPeers(ctx context.Context) error {
	found := map[string]peer.Address{}
	for _, a := range o.Peers() {
		found[a.NodeID] = a
	}
	var failed error
	for _, target := range o.targets {
		group, err := join.FetchVoters(ctx, o.joinConfig, target)
		for id, address := range group {
			if id != o.Self {
				found[id] = peer.Address{NodeID: id, RaftID: peer.RaftID(id), Address: address}
			}
		}
		if failed = err; err == nil {
			break
		}
	}
	if len(found) > 0 {
		o.known = o.known[:0]
		for _, a := range found {
			o.known = append(o.known, a)
		}
		// A random order spreads the joining nodes over the others.
		rand.Shuffle(len(o.known), func(i, k int) {
			o.known[i], o.known[k] = o.known[k], o.known[i]
		})
	}
	return failed
}

// callNext asks one node. If that fails, the next request goes to another node.
func (o *PeerSource) callNext(ctx context.Context, f func(a peer.Address) error) error {
	a, err := o.nextPeer(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := f(a); err != nil {
		o.recordFailure(ctx, a, began)
		o.cursor++
		return fmt.Errorf("%s: %w", a.Address, err)
	}
	return nil
}

// maxDescriptor limits the size of a descriptor. It has some kilobytes after thousands of
// elections.
const maxDescriptor = 4 << 20

// Descriptor implements catchup.Source.
func (o *PeerSource) Descriptor(ctx context.Context) (d prefix.Descriptor, err error) {
	err = o.callNext(ctx, func(a peer.Address) error {
		var text []byte
		err := o.call(ctx, a, peer.KindDescriptor, nil, func(piece []byte) error {
			if text = append(text, piece...); len(text) > maxDescriptor {
				return prefix.ErrDescriptor
			}
			return nil
		})
		if err == nil {
			d, err = prefix.ParseDescriptor(text)
		}
		return err
	})
	if err == nil {
		o.cursor++ // this node may lag, so the next request goes to another one
	}
	return d, err
}

// Entries implements catchup.Source. If a node sends nothing, they come from the archive as far as
// that has them: the nodes may remove those files at any time.
func (o *PeerSource) Entries(ctx context.Context, first, last ledger.Seqno,
	f func([]byte) error) error {
	next, received := first, false
	pass := o.countPieces(func(piece []byte) error {
		n, _ := chunk.CountEntries(piece) // the receiver checks the entries
		next, received = next+n, true
		return f(piece)
	})
	err := o.callNext(ctx, func(a peer.Address) error {
		req := binary.LittleEndian.AppendUint64(nil, first)
		err := o.call(ctx, a, peer.KindEntries, binary.LittleEndian.AppendUint64(req, last), pass)
		if err == nil && next <= last {
			err = fmt.Errorf("its ledger ends at %d", next-1)
		}
		return err
	})
	if err == nil || received || o.archive == nil {
		return err
	}
	o.archive.DropCache() // the receiver may ask again because the last entries were wrong
	for ctx.Err() == nil && o.archive.Has(next) {
		piece, _, bad := o.archive.ReadRun(next, last, archivePieceBytes)
		if bad == nil {
			bad = pass(piece)
		}
		if bad != nil || next > last {
			return bad
		}
	}
	return err
}

// archivePieceBytes is the size of the pieces in which the archive's entries are passed on.
const archivePieceBytes = 1 << 20

// verifySnapshotEvidence checks a snapshot of a service that is being recovered, whose ledger
// secret this node does not have. The ledger up to last, the end of the old service, must have the
// transaction that proves the snapshot.
func (o *PeerSource) verifySnapshotEvidence(ctx context.Context, l *snapshots.Loaded,
	last ledger.Seqno) error {
	at := l.Name.Evidence
	if at > last {
		return fmt.Errorf("%w: the service was recovered from a ledger that ends at %d, before the transaction at %d, which should prove it", snapshot.ErrInvalid, last, at)
	}
	return o.fetchEntry(ctx, at, func(raw []byte) error {
		return l.Snapshot.VerifyEvidenceEntry(l.Name, raw)
	})
}

// maxEntryAttempts is how many times nodes are asked for one entry. If one does not have it or
// sends a wrong one, the next node is asked.
const maxEntryAttempts = 5

// fetchEntry requests one entry until one passes verify.
func (o *PeerSource) fetchEntry(ctx context.Context, at ledger.Seqno,
	verify func(raw []byte) error) (err error) {
	for range maxEntryAttempts {
		if err = o.Entries(ctx, at, at, verify); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// maxOffers limits the bytes of a response about snapshots, and offersTimeout the silence.
const (
	maxOffers     = 64 << 10
	offersTimeout = 5 * time.Second
)

// Offers implements snapshots.Source. It asks all nodes at the same time.
func (o *PeerSource) Offers(ctx context.Context,
	notAfter ledger.Seqno) (list []snapshots.Offer, err error) {
	if err := o.discoverPeers(ctx); err != nil && len(o.known) == 0 {
		return nil, err
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	began := time.Now()
	for _, a := range o.known {
		all.Go(func() {
			offers, bad := o.fetchOffers(ctx, a, notAfter)
			mu.Lock()
			defer mu.Unlock()
			if bad != nil {
				o.recordFailure(ctx, a, began)
			}
			list, err = append(list, offers...), errors.Join(err, bad)
		})
	}
	all.Wait()
	return list, err
}

// offersResponse is a node's response about its snapshots.
type offersResponse struct {
	Begins    ledger.Seqno `json:"begins"` // the first entry it can read
	Snapshots []struct {
		Name    string `json:"name"`
		Size    int64  `json:"size"`
		Earlier bool   `json:"earlier"`
	} `json:"snapshots"`
}

func (o *PeerSource) fetchOffers(ctx context.Context, a peer.Address,
	notAfter ledger.Seqno) ([]snapshots.Offer, error) {
	ctx, timer := silence.WithTimeout(ctx, offersTimeout)
	defer timer.Stop()
	var text []byte
	err := o.Call(ctx, a, peer.KindSnapshots, binary.LittleEndian.AppendUint64(nil, notAfter),
		func(piece []byte) error {
			if text = append(text, piece...); len(text) > maxOffers {
				return errors.New("its list of snapshots is too long")
			}
			return nil
		})
	var response offersResponse
	if err == nil {
		err = json.Unmarshal(text, &response)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a.Address, err)
	}
	list := make([]snapshots.Offer, len(response.Snapshots))
	for i, s := range response.Snapshots {
		list[i] = snapshots.Offer{
			Name: s.Name, Size: s.Size, From: a.Address, Begins: response.Begins,
			Earlier: s.Earlier,
		}
	}
	return list, nil
}

// Fetch implements snapshots.Source.
func (o *PeerSource) Fetch(ctx context.Context, offer snapshots.Offer, offset int64,
	f func([]byte) error) error {
	req := append(binary.LittleEndian.AppendUint64(nil, uint64(offset)), offer.Name...)
	for _, a := range o.known {
		if a.Address == offer.From {
			return o.call(ctx, a, peer.KindSnapshot, req, o.countPieces(f))
		}
	}
	return fmt.Errorf("%s is not known any more", offer.From)
}
