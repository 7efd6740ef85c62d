package peer

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/keys"
)

// Manager is a node's side of all connections with other nodes. Any goroutine may call its methods.
//
// Goroutines: one per listener; one per accepted connection, and one more that reads while a call
// is served; per peer and direction of sending one that writes and one that listens; one per
// outgoing call connection; per mux one that reads, one that writes, and one for each call that is
// served; one that rechecks admission. All of them end with Close.
type Manager struct {
	cfg     Config
	limits  Limits
	log     *slog.Logger
	self    string // own node id
	gate    *channel.HandshakeLimiter
	metrics channel.Metrics
	counts  struct{ sent, sentBytes, received, receivedBytes, made, served atomic.Uint64 }

	ctx        context.Context
	cancel     context.CancelFunc
	wg         sync.WaitGroup
	readmitNow chan struct{} // recheck admission now

	// Heartbeats and the replica's lock wait for mu. So its holder logs and closes nothing.
	mu        sync.Mutex
	closed    bool
	listeners []net.Listener
	peers     map[uint64]*raftPeer // by Raft id
	raftIDs   map[string]uint64    // of the peers, by node id
	conns     map[*admittedConn]struct{}
	pools     map[string]*connPool // of call connections, by node and address
}

// New makes a manager that neither listens nor dials yet. Close must be called.
func New(c Config) *Manager {
	m := &Manager{
		cfg: c, limits: c.Limits.withDefaults(), log: c.Log, readmitNow: make(chan struct{}, 1),
		peers: map[uint64]*raftPeer{}, raftIDs: map[string]uint64{},
		conns: map[*admittedConn]struct{}{},
		pools: map[string]*connPool{},
	}
	if m.log == nil {
		m.log = slog.New(slog.DiscardHandler)
	}
	if m.cfg.Dial == nil {
		m.cfg.Dial = dialTCP
	}
	if m.cfg.Jitter == nil {
		m.cfg.Jitter = rand.Float64
	}
	if leaf := c.Identity.Certificate.Leaf; leaf != nil {
		m.self = keys.CertKeyID(leaf)
	}
	m.gate = channel.NewHandshakeLimiter(m.limits.Handshakes, m.limits.HandshakesPerHost)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.goTracked(m.maintenanceLoop)
	return m
}

// goTracked runs f on a goroutine that Close waits for. After Close it does nothing.
func (m *Manager) goTracked(f func()) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	m.wg.Go(f)
	return true
}

// Listen accepts connections until Close, which closes the listener.
func (m *Manager) Listen(l net.Listener) {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		_ = l.Close()
		return
	}
	m.listeners = append(m.listeners, l)
	m.wg.Go(func() { m.acceptLoop(l) })
	m.mu.Unlock()
}

// Close ends all connections and waits for every goroutine of the manager,
// handlers included.
func (m *Manager) Close() error {
	m.mu.Lock()
	m.closed = true
	m.cancel()
	listeners := m.listeners
	m.listeners = nil
	m.mu.Unlock()
	var errs []error
	for _, l := range listeners {
		if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	for _, l := range m.listConns() {
		_ = l.conn.Close() // its goroutine removes it
	}
	m.wg.Wait()
	return errors.Join(errs...)
}

// SetPeers replaces the list of peers. Nodes that are no longer in it are cut off, and new ones are
// dialled. This node's own entry is skipped. Admit is called again for every connection.
func (m *Manager) SetPeers(list []Address) {
	for _, l := range m.replacePeers(list) {
		l.abort(channel.ReasonRetired)
	}
	select {
	case m.readmitNow <- struct{}{}:
	default: // it will run soon anyway
	}
}

// replacePeers returns the Raft connections of the nodes that left the list.
func (m *Manager) replacePeers(list []Address) (retired []*admittedConn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	wanted := m.indexByRaftID(list)
	for id, p := range m.peers {
		if a, ok := wanted[id]; !ok || a != p.address {
			p.stop()
			delete(m.peers, id)
			delete(m.raftIDs, p.address.NodeID)
			if !ok || a.NodeID != p.address.NodeID {
				retired = append(retired, m.listRaftConns(p.address.NodeID)...)
			}
		}
	}
	for id, a := range wanted {
		if m.peers[id] == nil {
			m.peers[id] = m.newPeer(a)
			m.raftIDs[a.NodeID] = id
		}
	}
	return retired
}

// indexByRaftID returns the list by Raft id. If two nodes have one Raft id, which cannot be caused
// on purpose, the first stays.
func (m *Manager) indexByRaftID(list []Address) map[uint64]Address {
	out := make(map[uint64]Address, len(list))
	for _, a := range list {
		if a.NodeID == m.self || a.NodeID == "" {
			continue
		}
		if a.RaftID == 0 {
			a.RaftID = RaftID(a.NodeID)
		}
		if _, taken := out[a.RaftID]; !taken {
			out[a.RaftID] = a
		}
	}
	return out
}

// listRaftConns returns the Raft connections of a node. The caller holds the lock.
func (m *Manager) listRaftConns(nodeID string) (list []*admittedConn) {
	for l := range m.conns {
		if l.remote().NodeID == nodeID && l.remote().Purpose != purposeCall {
			list = append(list, l)
		}
	}
	return list
}

// raftID returns the Raft id under which a node's messages are delivered. It returns false if that
// id belongs to a peer with another key.
func (m *Manager) raftID(nodeID string) (uint64, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if id, ok := m.raftIDs[nodeID]; ok {
		return id, true
	}
	id := RaftID(nodeID)
	return id, m.peers[id] == nil
}

// Send queues a Raft message for a peer. It never blocks: a message that cannot be sent is dropped
// and counted. The manager owns the payload from then on. A message that is too long to be urgent
// is sent as a bulk one.
func (m *Manager) Send(to uint64, urgent bool, payload []byte) {
	m.mu.Lock()
	p := m.peers[to]
	m.mu.Unlock()
	switch {
	case p == nil:
		m.metrics.Drop(channel.ReasonNoConnection)
	case len(payload) > m.maxMessage():
		m.metrics.Drop(channel.ReasonOversize)
	case urgent && len(payload) <= maxUrgent:
		p.urgent.push(payload)
	default:
		p.bulk.push(payload)
	}
}

// maintenanceLoop repeats the admission of every connected node, periodically and when the list of
// peers changed. So a retired node is cut off.
func (m *Manager) maintenanceLoop() {
	ticker := time.NewTicker(m.limits.Readmit)
	defer ticker.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-ticker.C:
		case <-m.readmitNow:
		}
		for _, l := range m.listConns() {
			m.recheckAdmission(l)
		}
		m.closeIdleConns(time.Now())
	}
}

func (m *Manager) recheckAdmission(l *admittedConn) {
	level, err := m.checkAdmission(l.remote())
	if err != nil {
		l.abort(channel.AdmissionReason(err))
		return
	}
	l.setLevel(level)
}

// checkAdmission calls the node's Admit, and checks the level against the purpose of the
// connection.
func (m *Manager) checkAdmission(r *channel.Remote) (Level, error) {
	if m.cfg.Admit == nil {
		return LevelNone, errors.New("this node admits nobody")
	}
	level, err := m.cfg.Admit(r)
	if err != nil {
		return LevelNone, err
	}
	needs := LevelVoter
	if r.Dialed || r.Purpose == purposeCall {
		needs = LevelPending
	}
	if level < needs || r.Purpose == 0 || r.Purpose > purposeCall {
		return LevelNone, channel.ErrForbidden
	}
	return level, nil
}

// channelConfig returns the configuration of one connection. Admit's level is stored in level.
func (m *Manager) channelConfig(level *Level) *channel.Config {
	return &channel.Config{
		Identity: m.cfg.Identity, Limits: m.limits.Channel, Metrics: &m.metrics,
		Evidence: func(ext []byte) (channel.Claims, error) {
			c, err := m.cfg.Evidence.VerifyExtension(ext)
			if err != nil {
				return nil, err
			}
			return c, nil
		},
		Admit: func(r *channel.Remote) (err error) {
			*level, err = m.checkAdmission(r)
			return err
		},
	}
}

// Connected reports whether a node has a connection to this one. The connection of a process that
// died ends at once.
func (m *Manager) Connected(nodeID string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for l := range m.conns {
		if r := l.remote(); !r.Dialed && r.NodeID == nodeID {
			return true
		}
	}
	return false
}

// AnsweredSince reports whether a peer has answered a ping of the urgent connection since a time.
func (m *Manager) AnsweredSince(nodeID string, since time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[m.raftIDs[nodeID]]
	if p == nil {
		return false
	}
	at := p.urgent.pongAt.Load()
	return at != nil && at.After(since)
}

func (m *Manager) listConns() []*admittedConn {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([]*admittedConn, 0, len(m.conns))
	for l := range m.conns {
		out = append(out, l)
	}
	return out
}

// Metrics returns the counters.
func (m *Manager) Metrics() Metrics {
	return Metrics{
		Dropped:      m.metrics.Snapshot(),
		SentMessages: m.counts.sent.Load(), SentBytes: m.counts.sentBytes.Load(),
		ReceivedMessages: m.counts.received.Load(), ReceivedBytes: m.counts.receivedBytes.Load(),
		CallsMade: m.counts.made.Load(), CallsServed: m.counts.served.Load(),
		Connections: len(m.listConns()),
	}
}

// Probe connects to any node at an address, and hangs up. The error tells whether that node refuses
// this one.
func (m *Manager) Probe(ctx context.Context, address string) error {
	return m.ProbeNode(ctx, Address{Address: address})
}

// ProbeNode is Probe for a certain node.
func (m *Manager) ProbeNode(ctx context.Context, a Address) error {
	l, err := m.dial(ctx, a, purposeCall)
	if err == nil {
		m.closeConn(l)
	}
	return err
}
