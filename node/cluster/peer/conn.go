package peer

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/base/silence"
)

// admittedConn is a connection that was admitted, in either direction.
type admittedConn struct {
	m           *Manager
	conn        *channel.Conn
	level       atomic.Uint32
	abortReason atomic.Int32              // why it was aborted, plus one
	muxServer   atomic.Pointer[muxServer] // once it is a mux that this node serves
	// heardAt is when the last message came over an accepted urgent connection, in Unix ns.
	heardAt atomic.Int64
	// Of an accepted bulk connection: see progress.go.
	progress   atomic.Uint64
	delivering atomic.Bool
}

func (l *admittedConn) remote() *channel.Remote { return l.conn.Remote() }

// setLevel sets what the node may do now, and how much it may send.
func (l *admittedConn) setLevel(level Level) {
	l.level.Store(uint32(level))
	r := l.remote()
	switch {
	case r.Dialed && r.Purpose != purposeCall:
		l.conn.SetMaxMessage(maxPong)
	case r.Dialed || r.Purpose == purposeBulk:
		l.conn.SetMaxMessage(l.m.maxMessage())
	case r.Purpose == purposeUrgent:
		l.conn.SetMaxMessage(maxUrgent)
	case level >= LevelVoter:
		l.conn.SetMaxMessage(l.m.limits.MaxRequest + 1)
	default:
		l.conn.SetMaxMessage(maxPending)
	}
}

func (l *admittedConn) hasLevel(level Level) bool { return Level(l.level.Load()) >= level }

// abort closes the connection permanently. Messages that still come out of it are dropped, and
// counted under the same reason.
func (l *admittedConn) abort(r channel.Reason) {
	if l.abortReason.CompareAndSwap(0, int32(r)+1) {
		l.m.metrics.Drop(r)
		l.m.log.Warn("connection with another node cut", "node", l.remote().NodeID,
			"from", l.remote().Address, "reason", r.String())
	}
	_ = l.conn.Close()
}

// dropIfAborted reports whether the connection was aborted, and counts its message as dropped.
func (l *admittedConn) dropIfAborted() bool {
	why := l.abortReason.Load()
	if why == 0 {
		return false
	}
	l.m.metrics.Drop(channel.Reason(why - 1))
	return true
}

// explainError returns why the connection was aborted, or the error with which it ended.
func (l *admittedConn) explainError(err error) error {
	if why := l.abortReason.Load(); why != 0 {
		return fmt.Errorf("this node cut the connection: %s", channel.Reason(why-1))
	}
	return err
}

// registerConn registers an admitted connection. A newer connection replaces an older one of the
// same node, because the node may have moved.
func (m *Manager) registerConn(conn *channel.Conn, level Level) (*admittedConn, error) {
	l := &admittedConn{m: m, conn: conn}
	l.setLevel(level)
	older, ok := m.addConn(l)
	if !ok {
		_ = conn.Close()
		return nil, ErrClosed
	}
	if !l.remote().Dialed {
		m.enforceConnLimits(l, older)
	}
	return l, nil
}

// addConn adds a connection unless the manager is closed. It returns those that were accepted from
// the same node for the same purpose before.
func (m *Manager) addConn(l *admittedConn) (older []*admittedConn, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, false
	}
	r := l.remote()
	for other := range m.conns {
		if o := other.remote(); !o.Dialed && o.NodeID == r.NodeID && o.Purpose == r.Purpose {
			older = append(older, other)
		}
	}
	m.conns[l] = struct{}{}
	return older, true
}

// enforceConnLimits bounds the accepted connections of one node: one urgent, one bulk, and a number
// of calls.
func (m *Manager) enforceConnLimits(l *admittedConn, older []*admittedConn) {
	if l.remote().Purpose != purposeCall {
		for _, other := range older {
			other.abort(channel.ReasonReplaced)
		}
	} else if len(older) >= m.limits.Serving {
		l.abort(channel.ReasonBusy)
	}
}

// hears reports whether an urgent message of a node has come in the last half of a ping's timeout.
func (m *Manager) hears(nodeID string) bool {
	return slices.ContainsFunc(m.listConns(), func(l *admittedConn) bool {
		silentFor := time.Since(time.Unix(0, l.heardAt.Load()))
		return l.remote().NodeID == nodeID && silentFor.Abs() < m.limits.PingTimeout/2
	})
}

// closeConn closes a connection and forgets it.
func (m *Manager) closeConn(l *admittedConn) {
	_ = l.conn.Close()
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.conns, l)
}

func (m *Manager) dial(ctx context.Context, a Address, purpose byte) (*admittedConn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
	dialing, giveUp := context.WithTimeout(ctx, m.dialTimeout(purpose))
	defer giveUp()
	nc, err := m.cfg.Dial(dialing, a.Address)
	if err != nil {
		return nil, fmt.Errorf("dialling %s: %w", a.Address, err)
	}
	silence.Progress(ctx)
	var level Level
	conn, err := channel.Dial(ctx, nc, m.channelConfig(&level), a.NodeID, purpose)
	if err != nil {
		return nil, fmt.Errorf("connecting to %s: %w", a.Address, err)
	}
	silence.Progress(ctx)
	return m.registerConn(conn, level)
}

// dialTimeout returns the time for a TCP connect. A queue dials again and again, and so sooner than
// the kernel would repeat a lost packet. A call has one attempt, which outlasts two lost packets.
func (m *Manager) dialTimeout(purpose byte) time.Duration {
	if purpose == purposeCall {
		return 2 * m.limits.Dial
	}
	return m.limits.Dial
}
