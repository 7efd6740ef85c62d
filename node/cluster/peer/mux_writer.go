package peer

import (
	"context"
	"encoding/binary"
	"runtime"
	"slices"
	"sync"

	"concordat/consensus/channel"
)

// muxWriter sends the messages of many goroutines through one connection. All messages that are
// queued at the same time are sent in one write. The number of running calls limits the queue.
type muxWriter struct {
	conn  *channel.Conn
	ready chan struct{} // something is queued

	mu         sync.Mutex
	queue      []muxMessage
	partlySent bool     // a long message is only sent in part so far
	dropped    []uint32 // calls whose messages need not be sent; used at the next call of takeBatch
	closed     bool
}

// muxMessage is one message of a mux.
type muxMessage struct {
	kind    byte
	callID  uint32
	payload []byte        // owned by the muxWriter
	sent    chan struct{} // if set, it is closed when the last part is written
}

// maxPart is how many bytes of a long message are sent before the other messages get their turn.
const maxPart = 64 << 10

// isLong reports whether a message is sent in parts.
func (m muxMessage) isLong() bool { return m.kind == wireEnd && len(m.payload) > maxPart }

func newMuxWriter(conn *channel.Conn) *muxWriter {
	return &muxWriter{conn: conn, ready: make(chan struct{}, 1)}
}

// enqueue queues a message. It never blocks.
func (w *muxWriter) enqueue(l muxMessage) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return
	}
	if w.queue = append(w.queue, l); len(w.queue) == 1 {
		select {
		case w.ready <- struct{}{}:
		default:
		}
	}
}

// enqueueAndWait queues a message. For a long one it waits until that is written, or ctx ends.
func (w *muxWriter) enqueueAndWait(ctx context.Context, l muxMessage) {
	if !l.isLong() {
		w.enqueue(l)
		return
	}
	l.sent = make(chan struct{})
	w.enqueue(l)
	select {
	case <-l.sent:
	case <-ctx.Done():
	}
}

// dropCall forgets the part of a call's message that was not sent yet.
func (w *muxWriter) dropCall(callID uint32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.partlySent || len(w.queue) > 0 {
		w.dropped = append(w.dropped, callID)
	}
}

// close makes writeLoop return. Queued messages are lost.
func (w *muxWriter) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.closed, w.queue = true, nil
		close(w.ready)
	}
}

// writeLoop sends until close is called or the connection fails.
func (w *muxWriter) writeLoop() error {
	for range w.ready {
		runtime.Gosched() // other goroutines may add messages to this write; none is waited for
		rest, err := w.writeBatch(nil)
		for len(rest) > 0 && err == nil {
			rest, err = w.writeBatch(rest)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeBatch writes the queued messages and the rest of earlier long ones. It sends only a part of
// each long message, so that new messages do not wait for its end.
func (w *muxWriter) writeBatch(left []muxMessage) (rest []muxMessage, err error) {
	for _, l := range w.takeBatch(left) {
		part, kind := l.payload, l.kind
		if l.isLong() {
			part, kind = part[:maxPart], wirePiece
			l.payload = l.payload[maxPart:]
			rest = append(rest, l)
		}
		message := binary.LittleEndian.AppendUint32(make([]byte, 0, callIDSize+len(part)), l.callID)
		if err := w.conn.Write(kind, append(message, part...)); err != nil {
			return nil, err
		}
		if kind != wirePiece && l.sent != nil {
			close(l.sent)
		}
	}
	return rest, w.conn.Flush()
}

// takeBatch empties the queue.
func (w *muxWriter) takeBatch(left []muxMessage) []muxMessage {
	w.mu.Lock()
	defer w.mu.Unlock()
	batch := append(w.queue, left...)
	if len(w.dropped) > 0 {
		batch = slices.DeleteFunc(batch, func(l muxMessage) bool {
			return slices.Contains(w.dropped, l.callID)
		})
	}
	w.queue, w.dropped, w.partlySent = nil, nil, slices.ContainsFunc(batch, muxMessage.isLong)
	return batch
}
