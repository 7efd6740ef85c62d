package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/base/retry"
)

// acceptLoop takes connections until the listener is closed.
func (m *Manager) acceptLoop(l net.Listener) {
	for {
		nc, err := l.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || m.ctx.Err() != nil {
				return
			}
			m.log.Warn("accepting a connection of another node", "error", err)
			_ = retry.Sleep(m.ctx, acceptRetryDelay) // for example out of descriptors: it may pass
			continue
		}
		leave, ok := m.gate.TryAcquire(nc.RemoteAddr())
		if !ok {
			m.metrics.Drop(channel.ReasonBusy)
			_ = nc.Close()
			continue
		}
		if !m.goTracked(func() { m.serveConn(nc, leave) }) {
			_ = nc.Close()
			return
		}
	}
}

// serveConn sets up one accepted connection and serves it to its end.
func (m *Manager) serveConn(nc net.Conn, leave func()) {
	defer leave()
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(keepAlive) // without it a dead peer is found later
	}
	var level Level
	conn, err := channel.Accept(m.ctx, nc, m.channelConfig(&level))
	leave()
	if err != nil {
		m.log.Debug("a connection of another node was refused",
			"from", nc.RemoteAddr().String(), "error", err)
		return
	}
	l, err := m.registerConn(conn, level)
	if err != nil {
		return
	}
	defer m.closeConn(l)
	m.recheckAdmission(l) // it may have been retired before it was in the list of connections
	if l.remote().Purpose == purposeCall {
		m.serveCalls(l)
		return
	}
	err = l.explainError(m.receiveLoop(l))
	m.log.Debug("a connection of another node ended", "node", l.remote().NodeID, "error", err)
}

// receiveLoop passes the Raft messages of a connection to the node.
func (m *Manager) receiveLoop(l *admittedConn) error {
	if l.remote().Purpose == purposeUrgent {
		l.conn.SetWriteTimeout(m.limits.PingTimeout)
	} else {
		l.countReceived()
	}
	for {
		if err := m.armPingDeadline(l); err != nil {
			return err
		}
		kind, payload, err := l.conn.Read()
		if err != nil {
			return err
		}
		if l.dropIfAborted() {
			return nil
		}
		if err := m.handleMessage(l, kind, payload); err != nil {
			return err
		}
	}
}

// armPingDeadline bounds the silence of an urgent connection, on which the other side sends pings.
func (m *Manager) armPingDeadline(l *admittedConn) error {
	if l.remote().Purpose != purposeUrgent {
		return nil
	}
	now := time.Now()
	l.heardAt.Store(now.UnixNano())
	return l.conn.SetReadDeadline(now.Add(3 * (m.limits.Ping + m.limits.PingTimeout)))
}

func (m *Manager) handleMessage(l *admittedConn, kind byte, payload []byte) error {
	switch {
	case kind == wireRaft && m.cfg.Deliver != nil:
		return m.deliverRaft(l, payload)
	case kind == wirePing && l.remote().Purpose == purposeUrgent:
		return m.handlePing(l, payload)
	case kind == wireProbe && l.remote().Purpose == purposeBulk:
		return nil
	}
	m.metrics.Drop(channel.ReasonMalformed)
	return fmt.Errorf("a message of kind %#x is not for this connection", kind)
}

func (m *Manager) handlePing(l *admittedConn, notice []byte) error {
	nodeID := l.remote().NodeID
	if err := l.conn.Write(wirePong, m.bulkProgress(nodeID)); err != nil {
		return err
	}
	if err := l.conn.Flush(); err != nil {
		return err
	}
	if from, ok := m.raftID(nodeID); ok && m.cfg.OnNotice != nil {
		m.cfg.OnNotice(from, notice)
	}
	return nil
}

func (m *Manager) deliverRaft(l *admittedConn, payload []byte) error {
	from, ok := m.raftID(l.remote().NodeID)
	if !ok {
		l.abort(channel.ReasonForeign)
		return nil // the next read fails
	}
	m.counts.received.Add(1)
	m.counts.receivedBytes.Add(uint64(len(payload)))
	l.delivering.Store(true)
	err := m.cfg.Deliver(from, payload)
	l.delivering.Store(false)
	if errors.Is(err, channel.ErrUnknown) {
		m.metrics.Drop(channel.ReasonUnknown)
		return nil
	}
	if err != nil {
		m.metrics.Drop(channel.ReasonForged)
		m.log.Warn("a message of another node was refused; closing its connection",
			"node", l.remote().NodeID, "error", err)
		return err
	}
	return nil
}

// serveCalls handles the calls of a connection, one after the other. Another goroutine reads, so
// that the handler ends when the caller disconnects.
func (m *Manager) serveCalls(l *admittedConn) {
	l.conn.SetWriteTimeout(callStallTimeout)
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	requests := make(chan []byte)
	reader := func() {
		defer close(requests)
		defer cancel()
		m.readRequests(ctx, l, requests)
	}
	if !m.goTracked(reader) {
		return
	}
	for req := range requests {
		if Kind(req[0]) == KindMux && len(m.cfg.ServeUnary) > 0 &&
			l.hasLevel(KindMux.requiredLevel()) {
			m.serveMux(ctx, l, requests)
			return
		}
		if err := m.handleCall(ctx, l, req); err != nil {
			_ = l.conn.Close()
			cancel()
		}
	}
}

// readRequests reads until the connection ends.
func (m *Manager) readRequests(ctx context.Context, l *admittedConn, to chan<- []byte) {
	for {
		kind, req, err := l.conn.Read()
		if err != nil || l.dropIfAborted() {
			return
		}
		x := l.muxServer.Load()
		if kind != wireRequest || len(req) == 0 || x != nil && len(req) < callIDSize {
			m.metrics.Drop(channel.ReasonMalformed)
			return
		}
		if x != nil && !x.trackCall(req) {
			continue
		}
		select {
		case to <- req:
		case <-ctx.Done():
			return
		}
	}
}

// handleCall runs the handler of one request. An error is one of the connection.
func (m *Manager) handleCall(ctx context.Context, l *admittedConn, req []byte) error {
	k := Kind(req[0])
	h := m.cfg.Serve[k]
	if h == nil {
		return m.handleUnaryCall(ctx, l, k, req[1:])
	}
	if err := m.checkLevel(l, k); err != nil {
		return m.sendError(l, err.Error())
	}
	m.counts.served.Add(1)
	w := &responseWriter{ctx: ctx, link: l}
	err := h(ctx, l.remote(), Level(l.level.Load()), req[1:], w)
	switch {
	case w.err != nil:
		return w.err
	case ctx.Err() != nil:
		// the caller is gone, or this node stops: the handler's result is not a response
		return ctx.Err()
	case err != nil:
		return m.sendError(l, err.Error())
	}
	if err := l.conn.Write(wireEnd, nil); err != nil {
		return err
	}
	return l.conn.Flush()
}

// handleUnaryCall sends a response of Config.ServeUnary in one write.
func (m *Manager) handleUnaryCall(ctx context.Context, l *admittedConn, k Kind, req []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	text, err := m.runUnaryHandler(ctx, l, k, req)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return m.sendError(l, err.Error())
	}
	if err := l.conn.Write(wirePiece, text); err != nil {
		return err
	}
	if err := l.conn.Write(wireEnd, nil); err != nil {
		return err
	}
	return l.conn.Flush()
}

// runUnaryHandler runs a handler of Config.ServeUnary.
func (m *Manager) runUnaryHandler(ctx context.Context, l *admittedConn, k Kind,
	req []byte) ([]byte, error) {
	if err := m.checkLevel(l, k); err != nil {
		return nil, err
	}
	h := m.cfg.ServeUnary[k]
	if h == nil {
		return nil, fmt.Errorf("calls of kind %d are not served here", k)
	}
	m.counts.served.Add(1)
	return h(ctx, l.remote(), Level(l.level.Load()), req)
}

func (m *Manager) checkLevel(l *admittedConn, k Kind) error {
	if !l.hasLevel(k.requiredLevel()) {
		m.metrics.Drop(channel.ReasonForbidden)
		return errors.New("this node is not trusted to ask for that yet")
	}
	return nil
}

func (m *Manager) sendError(l *admittedConn, text string) error {
	if err := l.conn.Write(wireError, []byte(truncateError(text))); err != nil {
		return err
	}
	return l.conn.Flush()
}

// truncateError keeps the text of an error short.
func truncateError(text string) string { return text[:min(len(text), maxErrorText)] }

// responseWriter sends the pieces of a response.
type responseWriter struct {
	ctx  context.Context
	link *admittedConn
	err  error // the first; it ends the connection
}

// Write implements ResponseWriter.
func (w *responseWriter) Write(piece []byte) (int, error) {
	if w.err == nil {
		w.err = w.ctx.Err()
	}
	if w.err == nil {
		w.err = w.link.conn.Write(wirePiece, piece)
	}
	if w.err == nil {
		w.err = w.link.conn.Flush()
	}
	if w.err != nil {
		return 0, fmt.Errorf("answering another node: %w", w.link.explainError(w.err))
	}
	return len(piece), nil
}
