package peer

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/base/retry"
)

// raftPeer is a node to which Raft messages are sent.
type raftPeer struct {
	address      Address
	urgent, bulk *sendQueue
	stop         context.CancelFunc
}

// newPeer starts dialling. The caller holds the manager's lock.
func (m *Manager) newPeer(a Address) *raftPeer {
	ctx, stop := context.WithCancel(m.ctx)
	l := &m.limits
	p := &raftPeer{
		address: a, stop: stop,
		urgent: newSendQueue(m, a, purposeUrgent, queueLimits{l.UrgentMessages, l.UrgentBytes}),
		bulk:   newSendQueue(m, a, purposeBulk, queueLimits{l.BulkMessages, l.BulkBytes}),
	}
	p.urgent.sibling = p.bulk
	m.wg.Go(func() { p.urgent.connectLoop(ctx) })
	m.wg.Go(func() { p.bulk.connectLoop(ctx) })
	return p
}

// queueLimits are the limits of a queue.
type queueLimits struct{ messages, bytes int }

// sendQueue is a queue of messages for one node, with the connection that carries them. mu guards
// the queue, and connectLoop owns the connection:
//
//	dialling -> sending            the channel is established
//	dialling, sending -> backoff   any error; the queue is dropped, and Unreachable is called
//	backoff -> dialling            after a delay that doubles, with jitter, up to BackoffMax
//
// Invariant: push never waits for the network, and the queue stays within its limits unless it has
// a single message.
type sendQueue struct {
	m         *Manager
	to        Address
	purpose   byte
	limits    queueLimits
	ready     chan struct{} // something is queued, or was lost
	probe     chan struct{} // of a bulk queue: the connection is to carry a probe
	lastError string        // the last log line; owned by connectLoop
	sibling   *sendQueue    // of an urgent queue: the bulk one, which shares its path
	current   atomic.Pointer[admittedConn]
	pongAt    atomic.Pointer[time.Time] // when the last ping was answered

	mu    sync.Mutex
	queue [][]byte
	bytes int
	lost  bool // messages were dropped since the last call of Unreachable
}

func newSendQueue(m *Manager, to Address, purpose byte, b queueLimits) *sendQueue {
	return &sendQueue{
		m: m, to: to, purpose: purpose, limits: b, ready: make(chan struct{}, 1),
		probe: make(chan struct{}, 1),
	}
}

// push queues a message. When the queue is full, an urgent queue drops the oldest messages, because
// the newest heartbeat replaces them. A bulk queue drops the newest one, because those before it
// are in order and useful. One message always fits into an empty queue.
func (q *sendQueue) push(payload []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.queue) > 0 && (len(q.queue) >= q.limits.messages ||
		q.bytes+len(payload) > q.limits.bytes) {
		q.m.metrics.Drop(channel.ReasonQueueFull)
		q.lost = true
		if q.purpose == purposeBulk {
			return
		}
		q.bytes -= len(q.queue[0])
		q.queue[0] = nil
		q.queue = q.queue[1:]
	}
	q.queue = append(q.queue, payload)
	q.bytes += len(payload)
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// popBatch removes the messages that are sent together, at least one if there is any.
func (q *sendQueue) popBatch() (batch [][]byte, lost bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, size := 0, 0
	for n < len(q.queue) && n < batchMessages && (n == 0 || size+len(q.queue[n]) <= batchBytes) {
		size += len(q.queue[n])
		n++
	}
	batch = slices.Clone(q.queue[:n])
	clear(q.queue[:n])
	if q.queue = q.queue[n:]; len(q.queue) == 0 {
		q.queue = nil
	}
	q.bytes -= size
	lost, q.lost = q.lost, false
	return batch, lost
}

// dropAll drops everything, because messages for a connection that is gone are outdated.
func (q *sendQueue) dropAll() {
	q.mu.Lock()
	n := len(q.queue)
	q.queue, q.bytes, q.lost = nil, 0, false
	q.mu.Unlock()
	q.m.metrics.Add(channel.ReasonNoConnection, n)
}

// connectLoop keeps the queue connected until ctx ends.
func (q *sendQueue) connectLoop(ctx context.Context) {
	defer q.dropAll()
	backoff := retry.Backoff{Min: q.m.limits.BackoffMin, Max: q.m.limits.BackoffMax}
	for ctx.Err() == nil {
		lasted, err := q.dialAndSend(ctx)
		if ctx.Err() != nil {
			return
		}
		if lasted >= backoffResetAfter {
			backoff.Reset()
		}
		q.logDisconnect(err)
		q.dropAll()
		q.reportUnreachable()
		_ = retry.Sleep(ctx, time.Duration((0.5+q.m.cfg.Jitter()/2)*float64(backoff.Next())))
	}
}

// logDisconnect logs why there is no connection, once for each reason.
func (q *sendQueue) logDisconnect(err error) {
	if text := err.Error(); text != q.lastError {
		q.lastError = text
		q.m.log.Warn("no connection to another node; trying again", "node", q.to.NodeID,
			"address", q.to.Address, "bulk", q.purpose == purposeBulk, "error", text)
	}
}

func (q *sendQueue) reportUnreachable() {
	if q.m.cfg.Unreachable != nil {
		q.m.cfg.Unreachable(q.to.RaftID)
	}
}

// dialAndSend dials and sends until the connection ends. It returns how long that lasted.
func (q *sendQueue) dialAndSend(ctx context.Context) (lasted time.Duration, err error) {
	link, err := q.m.dial(ctx, q.to, q.purpose)
	if q.m.cfg.Dialed != nil {
		q.m.cfg.Dialed(q.to.NodeID, err)
	}
	if err != nil {
		return 0, err
	}
	defer q.m.closeConn(link)
	stop := context.AfterFunc(ctx, func() { _ = link.conn.Close() })
	defer stop()
	if q.lastError != "" {
		q.lastError = ""
		q.m.log.Info("connected to another node", "node", q.to.NodeID, "address", q.to.Address,
			"bulk", q.purpose == purposeBulk)
	}
	q.current.Store(link)
	defer q.current.Store(nil)
	began := time.Now()
	err = q.sendOver(ctx, link)
	// A flood can fill the link, so that pings are lost several times while the bulk connection
	// works. The peer's acknowledgements then still come.
	if !errors.Is(err, os.ErrDeadlineExceeded) || !q.m.hears(q.to.NodeID) {
		q.sibling.closeConn()
	}
	return time.Since(began), err
}

// sendOver sends through a connection until it ends.
func (q *sendQueue) sendOver(ctx context.Context, link *admittedConn) error {
	if q.purpose == purposeUrgent {
		link.conn.SetWriteTimeout(q.m.limits.PingTimeout)
	}
	p := &queueSender{queue: q, link: link, readerDone: make(chan struct{})}
	if !q.m.goTracked(p.readPongs) {
		return ErrClosed
	}
	err := p.sendLoop(ctx)
	_ = link.conn.Close()
	<-p.readerDone
	if p.readErr != nil && (errors.Is(err, errPeerClosed) || errors.Is(err, net.ErrClosed)) {
		err = p.readErr // it names the cause
	}
	return link.explainError(err)
}

// closeConn ends the current connection of a queue, if there is one. Only urgent connections are
// checked with pings. When the peer is silent, the bulk one beside it is dead too.
func (q *sendQueue) closeConn() {
	if q == nil {
		return
	}
	if link := q.current.Load(); link != nil {
		_ = link.conn.Close()
	}
}

var errPeerClosed = errors.New("the other node ended the connection")

// queueSender sends the messages of a queue through one connection.
type queueSender struct {
	queue      *sendQueue
	link       *admittedConn
	pingedAt   atomic.Pointer[time.Time] // nil unless a ping is on its way
	roundTrips []time.Duration           // of the last pings; owned by readPongs
	monitor    linkMonitor               // likewise
	readerDone chan struct{}             // readPongs has ended
	readErr    error                     // the reason; read it after readerDone
}

// readPongs reads what comes back: answers to pings, and the end of the connection. If a ping is
// not answered in time, it closes the connection, which also ends a write that is stuck.
func (s *queueSender) readPongs() {
	defer close(s.readerDone)
	defer func() { _ = s.link.conn.Close() }()
	for {
		kind, payload, err := s.link.conn.Read()
		if err != nil {
			s.readErr = err
			return
		}
		if kind != wirePong {
			s.queue.m.metrics.Drop(channel.ReasonMalformed)
			s.readErr = errors.New("the other node sends on a connection that is for receiving")
			return
		}
		if s.readErr = s.link.conn.SetReadDeadline(time.Time{}); s.readErr != nil {
			return
		}
		if pingedAt := s.pingedAt.Swap(nil); pingedAt != nil {
			s.recordPong(*pingedAt)
			s.recordProgress(payload)
		}
	}
}

// recordPong reports the shortest of the last round trips. The others include a wait in a queue,
// or for a processor.
func (s *queueSender) recordPong(pingedAt time.Time) {
	q, now := s.queue, time.Now()
	q.pongAt.Store(&now)
	kept := s.roundTrips[max(0, len(s.roundTrips)+1-roundTripSamples):]
	s.roundTrips = append(kept, now.Sub(pingedAt))
	if report := q.m.cfg.RoundTrip; report != nil {
		report(q.to.RaftID, slices.Min(s.roundTrips))
	}
}

func (s *queueSender) sendLoop(ctx context.Context) error {
	var tick <-chan time.Time
	if s.queue.purpose == purposeUrgent {
		t := time.NewTicker(s.queue.m.limits.Ping)
		defer t.Stop()
		tick = t.C
	}
	for {
		batch, lost := s.queue.popBatch()
		if lost {
			s.queue.reportUnreachable()
		}
		if err := s.sendBatch(batch); err != nil {
			return err
		}
		var more <-chan struct{} = s.queue.ready
		if len(batch) > 0 {
			more = alwaysReady
		}
		select {
		case <-s.readerDone:
			return errPeerClosed
		case <-ctx.Done():
			return ctx.Err()
		case <-tick:
			if err := s.sendPing(); err != nil {
				return err
			}
		case <-s.queue.probe:
			if err := s.sendProbe(); err != nil {
				return err
			}
		case <-more:
		}
	}
}

// alwaysReady is always ready. With it the queue is checked again after a batch, without waiting.
var alwaysReady = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

func (s *queueSender) sendBatch(batch [][]byte) error {
	if len(batch) == 0 {
		return nil
	}
	size := 0
	for _, payload := range batch {
		if err := s.link.conn.Write(wireRaft, payload); err != nil {
			return err
		}
		size += len(payload)
	}
	if err := s.link.conn.Flush(); err != nil {
		return err
	}
	s.queue.m.counts.sent.Add(uint64(len(batch)))
	s.queue.m.counts.sentBytes.Add(uint64(size))
	return nil
}

// sendPing sends a ping. Without pings it would take minutes to notice a path that drops all
// packets, and minutes more to use it again after it has healed.
func (s *queueSender) sendPing() error {
	var notice []byte
	if q := s.queue; q.m.cfg.Notice != nil {
		notice = q.m.cfg.Notice(q.to.RaftID)
	}
	now := time.Now()
	if !s.pingedAt.CompareAndSwap(nil, &now) {
		return nil // readPongs waits for the response
	}
	deadline := now.Add(s.queue.m.limits.PingTimeout)
	if err := s.link.conn.SetReadDeadline(deadline); err != nil {
		return err
	}
	if err := s.link.conn.Write(wirePing, notice); err != nil {
		return err
	}
	return s.link.conn.Flush()
}
