package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"concordat/consensus"
	"concordat/consensus/channel"
	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/attest"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
)

// Channels carries messages of consensus and requests to the nodes of the group.
type Channels struct {
	cfg        *Config
	nodes      *Nodes
	manager    *peer.Manager
	isIsolated func() bool // see Cluster.IsIsolated
	// changed wakes syncPeers.
	changed chan struct{}
	// stopping is set once this node was told to stop. Its responses to pings say so.
	stopping  atomic.Bool
	agreedNow func() (time.Time, error) // see UseAgreedClock

	mu   sync.Mutex
	list []peer.Address // the nodes that get messages
	// stopped are nodes of the list that said that they have stopped.
	stopped []string
}

// admitPeer decides what the node at the other end of a channel may do. Before this node has the
// tables, a certificate by the service is enough. This node then uses only answers that it can
// check itself.
func (c *Channels) admitPeer(r *channel.Remote) (peer.Level, error) {
	if c.cfg.Ledger() == nil {
		if r.EndorsedBy(c.cfg.Service()) {
			return peer.LevelVoter, nil
		}
		return peer.LevelNone, channel.ErrUnknown
	}
	if c.cfg.Recovery.Unproven() {
		return peer.LevelNone, channel.ErrUnknown // a forged snapshot may name any nodes
	}
	evidence, err := attest.ParseExtension(r.Evidence)
	if err != nil {
		return peer.LevelNone, err
	}
	tx := c.nodes.state.Begin()
	defer tx.Release()
	level, err := membership.Admit(tx, c.cfg.Verifiers,
		&membership.Peer{NodeID: r.NodeID, SPKI: r.SPKI, Evidence: evidence})
	m, hasRow := c.nodes.MembersAt(tx).ByID(r.NodeID)
	switch {
	case err != nil:
		if hasRow && m.Row.Status == tables.NodeRetired {
			if peer.IsOutgoingCall(r) { // this node copies the ledger from it: see sourceAddresses
				return peer.LevelPending, nil
			}
			return peer.LevelNone, fmt.Errorf("%w: %w", channel.ErrRetired, err)
		}
		if c.isIsolated() { // its tables are old, and "unknown" may end a newer node
			return peer.LevelNone, err
		}
		return peer.LevelNone, fmt.Errorf("%w: %w", channel.ErrUnknown, err)
	case hasRow && features.RunsTooOld(&m.Row): // a primary of the previous release has let it in
		return peer.LevelNone, fmt.Errorf("%w: %w", channel.ErrForbidden,
			features.TooOldError{Subject: "node " + r.NodeID})
	case level == membership.Voter:
		return peer.LevelVoter, nil
	case level == membership.Pending:
		return peer.LevelPending, nil
	}
	return peer.LevelNone, channel.ErrForbidden
}

// deliverRaftMessage passes a message to consensus. While this node is catching up, it drops
// messages: the primary sends them again.
func (c *Channels) deliverRaftMessage(from uint64, payload []byte) error {
	m, err := consensus.UnmarshalMessage(payload)
	if err != nil {
		return err
	}
	if m.GetFrom() != from {
		return &consensus.Forged{What: fmt.Sprintf("a message of %x came from %x",
			m.GetFrom(), from)}
	}
	r := c.cfg.Ledger()
	if r == nil {
		return nil
	}
	err = r.Receive(m)
	switch {
	case errors.Is(err, consensus.ErrStopped):
		return nil
	case errors.Is(err, consensus.ErrUnknownPeer): // only dropped: one of the two may lag
		return fmt.Errorf("%w: %w", channel.ErrUnknown, err)
	}
	return err
}

// Send implements consensus.Transport. Appends take the bulk connection, also the empty ones: a
// backup refuses one that has overtaken others, and then gets those again.
func (c *Channels) Send(messages []*consensus.Message) {
	for _, m := range messages {
		payload, err := consensus.MarshalMessage(m)
		if err != nil {
			c.cfg.Log.Error("a message to another node is too long", "err", err)
			continue
		}
		c.manager.Send(m.GetTo(), !consensus.IsOrdered(m), payload)
	}
}

// Fetch implements consensus.Transport.
func (c *Channels) Fetch(ctx context.Context, to uint64, first, last ledger.Seqno,
	f func([]byte) error) error {
	for _, a := range c.peerAddresses() {
		if a.RaftID == to {
			return c.Entries(ctx, a, first, last, f)
		}
	}
	return fmt.Errorf("%w: its address is not known", peer.ErrNotSent)
}

// Entries asks a node for entries of the ledger. It passes them to f in pieces of whole entries.
func (c *Channels) Entries(ctx context.Context, from peer.Address, first, last ledger.Seqno,
	f func([]byte) error) error {
	req := binary.LittleEndian.AppendUint64(nil, first)
	return c.manager.Call(ctx, from, peer.KindEntries,
		binary.LittleEndian.AppendUint64(req, last), f)
}

// Call sends a request of any kind to a node. It passes the response to f in pieces.
func (c *Channels) Call(ctx context.Context, a peer.Address, k peer.Kind, request []byte,
	f func(piece []byte) error) error {
	return c.manager.Call(ctx, a, k, request, f)
}

func (c *Channels) peerAddresses() []peer.Address {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.list
}

// findAddress returns the address of a node of the group.
func (c *Channels) findAddress(id string) (peer.Address, bool) {
	for _, a := range c.peerAddresses() {
		if a.NodeID == id {
			return a, true
		}
	}
	return peer.Address{}, false
}

// Wake makes syncPeers read the table of nodes again. It never blocks.
func (c *Channels) Wake() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// syncPeers keeps the channels in step with the table of nodes.
func (c *Channels) syncPeers(ctx context.Context) {
	for {
		list := c.nodes.Peers()
		c.mu.Lock()
		c.list = list
		c.mu.Unlock()
		c.manager.SetPeers(list)
		select {
		case <-ctx.Done():
			return
		case <-c.changed:
		}
	}
}

// PeerTraffic implements monitor.Node.
func (c *Channels) PeerTraffic() peer.Metrics { return c.manager.Metrics() }

// PeerMetrics implements operator.Node.
func (c *Channels) PeerMetrics() any {
	m := c.manager.Metrics()
	quiet := m.Connections == 0 && m.CallsMade == 0
	for _, count := range m.Dropped {
		quiet = quiet && count == 0
	}
	if quiet {
		return nil // a lone node
	}
	return map[string]any{
		"dropped": m.Dropped, "connections": m.Connections, "calls_made": m.CallsMade,
		"calls_served":  m.CallsServed,
		"sent_messages": m.SentMessages, "sent_bytes": m.SentBytes,
		"received_messages": m.ReceivedMessages, "received_bytes": m.ReceivedBytes,
	}
}
