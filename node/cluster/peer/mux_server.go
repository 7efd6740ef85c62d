package peer

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
)

// muxServer is the serving side of a mux. It has a goroutine for each call that ran at the same
// time, up to Limits.MuxCalls, and one that writes. The reading goroutine notes new calls and those
// that were given up. So these messages keep their order, and do not wait for a free goroutine.
type muxServer struct {
	ctx      context.Context
	m        *Manager
	link     *admittedConn
	out      *muxWriter
	requests <-chan []byte
	workers  atomic.Int32
	idle     atomic.Int32

	mu      sync.Mutex
	running map[uint32]servedCall
}

// servedCall is a call whose caller still waits.
type servedCall struct {
	ctx    context.Context
	cancel context.CancelFunc
}

// serveMux accepts a mux, and handles its calls until the connection ends.
func (m *Manager) serveMux(ctx context.Context, l *admittedConn, requests <-chan []byte) {
	x := &muxServer{
		ctx: ctx, m: m, link: l, out: newMuxWriter(l.conn), requests: requests,
		running: map[uint32]servedCall{},
	}
	defer x.out.close()
	l.muxServer.Store(x)
	if l.conn.Write(wireEnd, nil) != nil || l.conn.Flush() != nil {
		return
	}
	write := func() {
		if err := x.out.writeLoop(); err != nil {
			_ = l.conn.Close() // this ends the requests, too
		}
	}
	if m.goTracked(write) {
		x.workers.Add(1)
		x.workerLoop()
	}
}

// trackCall notes a new call, or ends one whose caller has given up. It reports whether the message
// needs a response.
func (s *muxServer) trackCall(message []byte) (needsResponse bool) {
	callID := binary.LittleEndian.Uint32(message)
	if len(message) == callIDSize {
		s.endCall(callID)
		s.out.dropCall(callID)
		return false
	}
	ctx, cancel := context.WithCancel(s.ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[callID] = servedCall{ctx, cancel}
	return true
}

func (s *muxServer) endCall(callID uint32) {
	s.mu.Lock()
	c, ok := s.running[callID]
	delete(s.running, callID)
	s.mu.Unlock()
	if ok {
		c.cancel()
	}
}

func (s *muxServer) workerLoop() {
	s.idle.Add(1)
	for req := range s.requests {
		if s.idle.Add(-1) == 0 && int(s.workers.Load()) < s.m.limits.MuxCalls {
			s.workers.Add(1)
			s.m.goTracked(s.workerLoop)
		}
		s.handleCall(binary.LittleEndian.Uint32(req), Kind(req[callIDSize]), req[callIDSize+1:])
		s.idle.Add(1)
	}
}

// handleCall runs the handler of one call.
func (s *muxServer) handleCall(callID uint32, k Kind, req []byte) {
	s.mu.Lock()
	c, ok := s.running[callID]
	s.mu.Unlock()
	if !ok { // the caller has given up
		return
	}
	defer s.endCall(callID)
	text, err := s.m.runUnaryHandler(c.ctx, s.link, k, req)
	switch {
	case c.ctx.Err() != nil: // the caller gave up, or this node stops: this is no response
	case err != nil:
		s.out.enqueue(muxMessage{
			kind: wireError, callID: callID, payload: []byte(truncateError(err.Error())),
		})
	default:
		s.out.enqueueAndWait(c.ctx, muxMessage{kind: wireEnd, callID: callID, payload: text})
	}
}
