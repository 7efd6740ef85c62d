package peer

import (
	"context"
	"encoding/binary"
	"runtime"
	"slices"
	"sync"

	"concordat/consensus/channel"
)

// outbox sends the messages of many goroutines through one connection. All messages that are queued
// at the same time are sent in one write. The number of running calls limits the queue.
type outbox struct {
	conn  *channel.Conn
	ready chan struct{} // something is queued

	mu      sync.Mutex
	queue   []letter
	long    bool     // a long message is only sent in part so far
	dropped []uint32 // calls whose messages need not be sent; used at the next call of take
	ended   bool
}

// letter is one message of a trunk.
type letter struct {
	kind    byte
	number  uint32
	payload []byte        // owned by the outbox
	sent    chan struct{} // if set, it is closed when the last part is written
}

// maxPart is how many bytes of a long message are sent before the other messages get their turn.
const maxPart = 64 << 10

// long reports whether a message is sent in parts.
func (l letter) long() bool { return l.kind == wireEnd && len(l.payload) > maxPart }

func newOutbox(conn *channel.Conn) *outbox {
	return &outbox{conn: conn, ready: make(chan struct{}, 1)}
}

// put queues a message. It never blocks.
func (o *outbox) put(l letter) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ended {
		return
	}
	if o.queue = append(o.queue, l); len(o.queue) == 1 {
		select {
		case o.ready <- struct{}{}:
		default:
		}
	}
}

// deliver queues a message. For a long one it waits until that is written, or ctx ends.
func (o *outbox) deliver(ctx context.Context, l letter) {
	if !l.long() {
		o.put(l)
		return
	}
	l.sent = make(chan struct{})
	o.put(l)
	select {
	case <-l.sent:
	case <-ctx.Done():
	}
}

// drop forgets the part of a call's message that was not sent yet.
func (o *outbox) drop(number uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.long || len(o.queue) > 0 {
		o.dropped = append(o.dropped, number)
	}
}

// end makes run return. Queued messages are lost.
func (o *outbox) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.ended {
		o.ended, o.queue = true, nil
		close(o.ready)
	}
}

// run sends until end is called or the connection fails.
func (o *outbox) run() error {
	for range o.ready {
		runtime.Gosched() // other goroutines may add messages to this write; none is waited for
		rest, err := o.send(nil)
		for len(rest) > 0 && err == nil {
			rest, err = o.send(rest)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// send writes the queued messages and the rest of earlier long ones. It sends only a part of each
// long message, so that new messages do not wait for its end.
func (o *outbox) send(left []letter) (rest []letter, err error) {
	for _, l := range o.take(left) {
		part, kind := l.payload, l.kind
		if l.long() {
			part, kind = part[:maxPart], wirePiece
			l.payload = l.payload[maxPart:]
			rest = append(rest, l)
		}
		message := binary.LittleEndian.AppendUint32(make([]byte, 0, numberSize+len(part)), l.number)
		if err := o.conn.Write(kind, append(message, part...)); err != nil {
			return nil, err
		}
		if kind != wirePiece && l.sent != nil {
			close(l.sent)
		}
	}
	return rest, o.conn.Flush()
}

// take empties the queue.
func (o *outbox) take(left []letter) []letter {
	o.mu.Lock()
	defer o.mu.Unlock()
	batch := append(o.queue, left...)
	if len(o.dropped) > 0 {
		batch = slices.DeleteFunc(batch, func(l letter) bool {
			return slices.Contains(o.dropped, l.number)
		})
	}
	o.queue, o.dropped, o.long = nil, nil, slices.ContainsFunc(batch, letter.long)
	return batch
}
