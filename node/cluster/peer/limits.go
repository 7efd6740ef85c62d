package peer

import (
	"context"
	"net"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/base/dial"
)

// The purpose of a connection, as the dialling side states it in its greeting.
const (
	purposeUrgent byte = 1 + iota
	purposeBulk
	purposeCall
)

// Kinds of messages inside a channel.
const (
	wireRaft    byte = 1 + iota // a Raft message
	wirePing                    // are you there; it carries Config.Notice
	wirePong                    // yes; see progress.go
	wireRequest                 // kind of the call, request
	wirePiece                   // a piece of the response
	wireEnd                     // the response is complete
	wireError                   // the response ends with an error; its text
	wireProbe                   // padding, on a bulk connection
)

const (
	maxUrgent     = 1 << 20 // bytes of an urgent message
	maxPending    = 4 << 10 // bytes of a request from a node that is not trusted yet
	maxPong       = 64      // bytes of a response on a connection for sending
	maxErrorText  = 1 << 10
	batchBytes    = 1 << 20 // messages taken from a queue at once
	batchMessages = 256
	// a caller may take this long for a piece, because it may write to a slow disk
	callStallTimeout  = time.Minute
	backoffResetAfter = 2 * time.Second // a connection that lasted this long was good
	acceptRetryDelay  = 100 * time.Millisecond
	roundTripSamples  = 5 // pings of which the shortest is the round trip
)

// withDefaults fills the fields that are zero.
func (l Limits) withDefaults() Limits {
	setDefault(&l.Handshakes, 128)
	setDefault(&l.HandshakesPerHost, max(l.Handshakes/4, 1))
	setDefault(&l.UrgentMessages, 4096)
	setDefault(&l.UrgentBytes, 8<<20)
	setDefault(&l.BulkMessages, 4096)
	setDefault(&l.BulkBytes, 64<<20)
	setDefault(&l.Calls, 64)
	setDefault(&l.Serving, 128)
	setDefault(&l.MuxCalls, 512)
	setDefault(&l.MaxRequest, 64<<20)
	setDefault(&l.Dial, 2*time.Second)
	setDefault(&l.BackoffMin, 50*time.Millisecond)
	setDefault(&l.BackoffMax, time.Second)
	setDefault(&l.Ping, time.Second)
	setDefault(&l.PingTimeout, 3*time.Second)
	setDefault(&l.CallIdle, 20*time.Second)
	setDefault(&l.Readmit, 5*time.Second)
	return l
}

func setDefault[T int | time.Duration](field *T, value T) {
	if *field == 0 {
		*field = value
	}
}

// maxMessage returns the length of the longest message in a channel.
func (m *Manager) maxMessage() int {
	if n := m.limits.Channel.MaxMessage; n != 0 {
		return n
	}
	return channel.MaxMessage
}

// keepAlive finds connections whose other end disappeared without closing them.
var keepAlive = net.KeepAliveConfig{
	Enable: true, Idle: 10 * time.Second, Interval: 3 * time.Second, Count: 3,
}

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return dial.Dialer{KeepAlive: keepAlive}.DialContext(ctx, "tcp", address)
}
