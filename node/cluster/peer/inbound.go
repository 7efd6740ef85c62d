package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"concordat/consensus/channel"
)

// accept takes connections until the listener is closed.
func (m *Manager) accept(l net.Listener) {
	for {
		nc, err := l.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || m.ctx.Err() != nil {
				return
			}
			m.log.Warn("accepting a connection of another node", "error", err)
			pause(m.ctx, maxAcceptPauses) // for example out of descriptors: it may pass
			continue
		}
		leave, ok := m.gate.Enter(nc.RemoteAddr())
		if !ok {
			m.metrics.Drop(channel.ReasonBusy)
			_ = nc.Close()
			continue
		}
		if !m.start(func() { m.welcome(nc, leave) }) {
			_ = nc.Close()
			return
		}
	}
}

// welcome sets up one accepted connection and serves it to its end.
func (m *Manager) welcome(nc net.Conn, leave func()) {
	defer leave()
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(keepAlive) // without it a dead peer is found later
	}
	var level Level
	conn, err := channel.Accept(m.ctx, nc, m.config(&level))
	leave()
	if err != nil {
		m.log.Debug("a connection of another node was refused",
			"from", nc.RemoteAddr().String(), "error", err)
		return
	}
	l, err := m.adopt(conn, level)
	if err != nil {
		return
	}
	defer m.abandon(l)
	m.readmit(l) // it may have been retired before it was in the list of connections
	if l.remote().Purpose == purposeCall {
		m.serve(l)
		return
	}
	err = l.err(m.receive(l))
	m.log.Debug("a connection of another node ended", "node", l.remote().NodeID, "error", err)
}

// receive passes the Raft messages of a connection to the node.
func (m *Manager) receive(l *link) error {
	if l.remote().Purpose == purposeUrgent {
		l.conn.SetStall(m.limits.PingTimeout)
	}
	for {
		if err := m.awaitSign(l); err != nil {
			return err
		}
		kind, payload, err := l.conn.Read()
		if err != nil {
			return err
		}
		if l.dropped() {
			return nil
		}
		if err := m.take(l, kind, payload); err != nil {
			return err
		}
	}
}

// awaitSign bounds the silence of an urgent connection, on which the other side sends pings.
func (m *Manager) awaitSign(l *link) error {
	if l.remote().Purpose != purposeUrgent {
		return nil
	}
	return l.conn.SetReadDeadline(time.Now().Add(3 * (m.limits.Ping + m.limits.PingTimeout)))
}

func (m *Manager) take(l *link, kind byte, payload []byte) error {
	switch {
	case kind == wireRaft && m.cfg.Deliver != nil:
		return m.deliver(l, payload)
	case kind == wirePing && l.remote().Purpose == purposeUrgent:
		if err := l.conn.Write(wirePong, nil); err != nil {
			return err
		}
		return l.conn.Flush()
	}
	m.metrics.Drop(channel.ReasonMalformed)
	return fmt.Errorf("a message of kind %#x is not for this connection", kind)
}

func (m *Manager) deliver(l *link, payload []byte) error {
	from, ok := m.raftID(l.remote().NodeID)
	if !ok {
		l.cut(channel.ReasonForeign)
		return nil // the next read fails
	}
	m.counts.received.Add(1)
	m.counts.receivedBytes.Add(uint64(len(payload)))
	err := m.cfg.Deliver(from, payload)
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

// serve answers the calls of a connection, one after the other. Another goroutine reads, so that
// the handler ends when the caller disconnects.
func (m *Manager) serve(l *link) {
	l.conn.SetStall(callStall)
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	requests := make(chan []byte)
	reader := func() {
		defer close(requests)
		defer cancel()
		m.requests(ctx, l, requests)
	}
	if !m.start(reader) {
		return
	}
	for req := range requests {
		if Kind(req[0]) == KindTrunk && len(m.cfg.Answer) > 0 && l.is(KindTrunk.level()) {
			m.serveTrunk(ctx, l, requests)
			return
		}
		if err := m.answer(ctx, l, req); err != nil {
			_ = l.conn.Close()
			cancel()
		}
	}
}

// requests reads until the connection ends.
func (m *Manager) requests(ctx context.Context, l *link, to chan<- []byte) {
	for {
		kind, req, err := l.conn.Read()
		if err != nil || l.dropped() {
			return
		}
		x := l.exchange.Load()
		if kind != wireRequest || len(req) == 0 || x != nil && len(req) < numberSize {
			m.metrics.Drop(channel.ReasonMalformed)
			return
		}
		if x != nil && !x.enter(req) {
			continue
		}
		select {
		case to <- req:
		case <-ctx.Done():
			return
		}
	}
}

// answer runs the handler of one request. An error is one of the connection.
func (m *Manager) answer(ctx context.Context, l *link, req []byte) error {
	k := Kind(req[0])
	h := m.cfg.Serve[k]
	if h == nil {
		return m.answerWhole(ctx, l, k, req[1:])
	}
	if err := m.allowed(l, k); err != nil {
		return m.fail(l, err.Error())
	}
	m.counts.served.Add(1)
	w := &responseWriter{ctx: ctx, link: l}
	err := h(ctx, l.remote(), Level(l.level.Load()), req[1:], w)
	switch {
	case w.err != nil:
		return w.err
	case ctx.Err() != nil:
		// the caller is gone, or this node stops: the handler's result is not an answer
		return ctx.Err()
	case err != nil:
		return m.fail(l, err.Error())
	}
	if err := l.conn.Write(wireEnd, nil); err != nil {
		return err
	}
	return l.conn.Flush()
}

// answerWhole sends an answer of Config.Answer in one write.
func (m *Manager) answerWhole(ctx context.Context, l *link, k Kind, req []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	text, err := m.whole(ctx, l, k, req)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return m.fail(l, err.Error())
	}
	if err := l.conn.Write(wirePiece, text); err != nil {
		return err
	}
	if err := l.conn.Write(wireEnd, nil); err != nil {
		return err
	}
	return l.conn.Flush()
}

// whole runs a handler of Config.Answer.
func (m *Manager) whole(ctx context.Context, l *link, k Kind, req []byte) ([]byte, error) {
	if err := m.allowed(l, k); err != nil {
		return nil, err
	}
	h := m.cfg.Answer[k]
	if h == nil {
		return nil, fmt.Errorf("calls of kind %d are not served here", k)
	}
	m.counts.served.Add(1)
	return h(ctx, l.remote(), Level(l.level.Load()), req)
}

func (m *Manager) allowed(l *link, k Kind) error {
	if !l.is(k.level()) {
		m.metrics.Drop(channel.ReasonForbidden)
		return errors.New("this node is not trusted to ask for that yet")
	}
	return nil
}

func (m *Manager) fail(l *link, text string) error {
	if err := l.conn.Write(wireError, []byte(cut(text))); err != nil {
		return err
	}
	return l.conn.Flush()
}

// cut keeps the text of an error short.
func cut(text string) string { return text[:min(len(text), maxErrorText)] }

// responseWriter sends the pieces of a response.
type responseWriter struct {
	ctx  context.Context
	link *link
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
		return 0, fmt.Errorf("answering another node: %w", w.link.err(w.err))
	}
	return len(piece), nil
}
