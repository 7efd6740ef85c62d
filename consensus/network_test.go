package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"concordat/consensus"
	"concordat/ledger"
)

// network delivers messages between replicas of one process, as bytes, in order on each
// connection. It loses messages when the test says so.
type network struct {
	t testing.TB

	mu       sync.Mutex
	nodes    map[uint64]*consensus.Replica
	cut      map[[2]uint64]bool
	delay    time.Duration // longest delay of a message
	loss     float64
	double   float64
	random   *rand.Rand
	links    map[connection]chan []byte
	forged   int
	appended map[uint64]int // bytes of entries that came to each node in messages
	fetches  int            // number of fetched pieces of ledger
	// fetchedFrom is the peer of the last piece.
	fetchedFrom uint64
	// hang is the number of further fetches that get nothing, slow the time for each piece.
	hang int
	slow time.Duration
	// corrupt changes fetched entries; nil changes nothing.
	corrupt func(entries []byte) ([]byte, error)
	closed  chan struct{}
	running sync.WaitGroup
}

// connection is one of the two of a link.
type connection struct {
	link    [2]uint64
	ordered bool
}

func newNetwork(t testing.TB) *network {
	n := &network{
		t: t, nodes: map[uint64]*consensus.Replica{}, cut: map[[2]uint64]bool{},
		links:    map[connection]chan []byte{},
		appended: map[uint64]int{},
		random:   rand.New(rand.NewPCG(1, 2)), closed: make(chan struct{}),
	}
	t.Cleanup(func() {
		close(n.closed)
		n.running.Wait()
	})
	return n
}

// set changes fields under the lock.
func (n *network) set(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *network) add(id uint64, r *consensus.Replica) {
	n.set(func() { n.nodes[id] = r })
}

// isolate cuts a node off from all others, or reconnects it.
func (n *network) isolate(id uint64, off bool) {
	n.set(func() {
		for other := range n.nodes {
			n.cut[[2]uint64{id, other}], n.cut[[2]uint64{other, id}] = off, off
		}
	})
}

// testTransport is one node's Transport.
type testTransport struct {
	*network
	id uint64
}

func (s testTransport) Send(batch []*consensus.Message) {
	for _, m := range batch {
		b, err := consensus.MarshalMessage(m)
		if err != nil {
			s.t.Error(err)
			continue
		}
		s.post(connection{[2]uint64{s.id, m.GetTo()}, consensus.IsOrdered(m)}, b)
	}
}

func (s testTransport) post(over connection, b []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.links[over]
	if q == nil {
		q = make(chan []byte, 1000)
		s.links[over] = q
		s.running.Go(func() { s.deliver(over.link, q) })
	}
	select {
	case q <- b:
	default: // the queue is full: the message is lost
	}
}

func (n *network) deliver(link [2]uint64, q chan []byte) {
	for {
		var b []byte
		select {
		case <-n.closed:
			return
		case b = <-q:
		}
		n.mu.Lock()
		wait, times := time.Duration(0), 1
		if n.delay > 0 {
			wait = time.Duration(n.random.Int64N(int64(n.delay)))
		}
		if n.random.Float64() < n.loss {
			times = 0
		} else if n.random.Float64() < n.double {
			times = 2
		}
		n.mu.Unlock()
		if wait > 0 {
			time.Sleep(wait) // the latency of the link, not a wait for anything
		}
		for range times {
			n.arrive(link, b)
		}
	}
}

func (n *network) arrive(link [2]uint64, b []byte) {
	n.mu.Lock()
	to, cut := n.nodes[link[1]], n.cut[link]
	n.mu.Unlock()
	if to == nil || cut {
		return
	}
	m, err := consensus.UnmarshalMessage(b)
	if err != nil {
		n.t.Error(err)
		return
	}
	n.set(func() {
		for _, e := range m.GetEntries() {
			n.appended[link[1]] += len(e.GetData())
		}
	})
	err = to.Receive(m)
	if forged := (*consensus.Forged)(nil); errors.As(err, &forged) {
		n.t.Log(err)
		n.set(func() { n.forged++ })
	} else if err != nil && !errors.Is(err, consensus.ErrStopped) &&
		!errors.Is(err, consensus.ErrUnknownPeer) {
		n.t.Errorf("%v is answered %v", m.GetType(), err)
	}
}

func (s testTransport) Fetch(ctx context.Context, peer uint64, first, last ledger.Seqno,
	f func([]byte) error) error {
	for first <= last {
		if err := ctx.Err(); err != nil {
			return err
		}
		s.mu.Lock()
		from, cut, corrupt := s.nodes[peer],
			s.cut[[2]uint64{s.id, peer}] || s.cut[[2]uint64{peer, s.id}], s.corrupt
		s.fetches, s.fetchedFrom = s.fetches+1, peer
		s.hang--
		hang, slow := s.hang >= 0, s.slow
		s.mu.Unlock()
		if hang {
			<-ctx.Done()
			return ctx.Err()
		}
		time.Sleep(slow) // the latency of the link
		if from == nil || cut {
			return fmt.Errorf("no way to %d", peer)
		}
		entries, next, err := from.ReadRange(first, last, 10_000)
		if err == nil && corrupt != nil {
			entries, err = corrupt(entries)
		}
		if err == nil {
			err = f(entries)
		}
		if err != nil {
			return err
		}
		first = next
	}
	return nil
}
