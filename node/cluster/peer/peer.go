// Package peer keeps a node's connections to the other nodes. It listens and dials, sends Raft
// messages without ever blocking, and carries calls (request, streamed response) between nodes.
//
// Each node dials the nodes that it sends to. It has one connection for urgent and one for bulk
// messages, so that votes and heartbeats never wait for data. A call has its own connection while
// it runs, but short calls share one. All connections are channels (package consensus/channel),
// which prove the identity of the other node. Whether that node is still admitted is checked again
// and again.
package peer

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"log/slog"
	"net"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/refusal"
	"concordat/node/attest"
)

// Level tells what a node may do here.
type Level uint8

// Levels. Each includes those below it.
const (
	LevelNone Level = iota
	// may read the ledger: KindDescriptor, KindEntries, KindProgress, KindSnapshots, KindSnapshot
	LevelPending
	LevelVoter // Trusted, or retiring: may send Raft messages and call everything
)

// Kind is the kind of a call.
type Kind uint8

// Kinds of calls.
const (
	KindDescriptor Kind = 1 // the newest point where a node can enter the ledger
	// KindEntries asks with first and last seqno, and optionally the number of bytes that are
	// enough, each as u64 little endian. The response is pieces of whole entries.
	KindEntries  Kind = 2
	KindForward  Kind = 3 // a client's request for the primary
	KindProgress Kind = 4 // request: seqno, u64 little endian: "I hold the ledger up to here"
	// KindSnapshots asks with a seqno, u64 little endian, for snapshots up to it. The response is a
	// JSON list of names and sizes, newest first.
	KindSnapshots Kind = 5
	// request: offset, u64 little endian, and the name; response: the file from there on
	KindSnapshot Kind = 6
	// request: a statement about roots; response: this node's signature of it
	KindCosign    Kind = 7
	KindMLDSASeed Kind = 8 // response: the seed of the service's ML-DSA key, nothing without one
	// request: the id of a recovered service's key; response, if this node knows that code like its
	// own made it: 1 if that was on the members' terms, else 0. After "approvals of " the same id
	// asks for the JSON of GET /gov/recovery/approvals.
	KindOrigin       Kind = 9
	KindFreeSpace    Kind = 10 // response: the free space of the node's disks, as JSON
	KindLedgerReport Kind = 11 // response: the JSON of what this node has of the ledger's files
	KindTokenKeys    Kind = 12 // request: the issuer of tokens whose keys the primary is to ask for
	KindMux          Kind = 13 // from here on the connection carries many calls at once; see mux.go
	// request: the name of a model's sealed file; response: the file
	KindModel Kind = 14
	// request: the same; response: one byte if this node has a good copy, else nothing
	KindHasModel Kind = 15
	KindPing     Kind = 16 // response: one byte if this node stops, stalls or joins, else nothing
	KindStopped  Kind = 17 // the caller has stopped, and gives up its seat
	// request: the caller's published address; response: why no channel opens there, else nothing
	KindDialBack Kind = 18
	KindStorage  Kind = 21 // response: the JSON of this node's report on damaged files
	// response: the JSON of how this node would boot, and of the followers that checked in
	KindReadiness Kind = 24
	KindClock     Kind = 27 // response: the JSON of this node's clock
	// request: the id of a user's new certificate, which ends the former one by its use
	KindSuccessorUsed Kind = 31
	KindKeyringStatus Kind = 32 // response: the JSON of what this node has of the keyring
	KindKeyring       Kind = 33 // request: the name of a file of the keyring; response: the file
)

// requiredLevel returns the level that the caller of a kind needs. Undeclared kinds need a voter.
func (k Kind) requiredLevel() Level {
	switch k {
	case KindDescriptor, KindEntries, KindProgress, KindSnapshots, KindSnapshot:
		return LevelPending
	}
	return LevelVoter
}

// IsOutgoingCall reports whether this side opened the connection to call the other one.
func IsOutgoingCall(r *channel.Remote) bool { return r.Dialed && r.Purpose == purposeCall }

// Address is the address of a node. RaftID zero means RaftID(NodeID). NodeID may be empty only in
// Call: then any admitted node at that address may answer.
type Address struct {
	NodeID  string
	RaftID  uint64
	Address string // host:port
}

// RaftID returns the Raft identity of a node: the first eight bytes of its id, changed if Raft
// reserves the value.
func RaftID(nodeID string) uint64 {
	b, err := hex.DecodeString(nodeID)
	if err != nil || len(b) < 8 {
		return 1
	}
	id := binary.BigEndian.Uint64(b)
	if id == 0 || id >= ^uint64(0)-1 {
		return 1
	}
	return id
}

// ResponseWriter takes the response of a call. Each Write arrives as one piece. It blocks while the
// caller does not read, and fails when the caller is gone. The handler keeps the buffer.
type ResponseWriter interface {
	Write(piece []byte) (int, error)
}

// Handler handles calls of one kind, on a goroutine of the connection. ctx ends when the caller
// gives up or loses its admission. The handler may keep req. The text of an error is sent to the
// caller, so it must have no secret.
type Handler func(ctx context.Context, from *channel.Remote, level Level, req []byte,
	w ResponseWriter) error

// UnaryHandler handles calls of one kind with a single response. ctx ends when the caller gives up
// or loses its admission, and else once a long response is sent. The response is the manager's from
// then on, and the text of an error the caller's.
type UnaryHandler func(ctx context.Context, from *channel.Remote, level Level,
	req []byte) ([]byte, error)

// Config is what a Manager needs. Identity, Evidence and Admit must be set.
type Config struct {
	Identity channel.Identity
	// Evidence has the accepted formats of evidence. Virtual evidence proves nothing, and is
	// accepted only by a service that lists it.
	Evidence attest.Registry
	Log      *slog.Logger // nil: silent
	// Admit decides what a node may do. remote.Claims is an *attest.Claims, verified and bound to
	// remote.SPKI. It is called for each connection, dialled ones too, and again every
	// Limits.Readmit and after SetPeers. It must not call the manager, and should answer from
	// memory. Errors: see channel.Config.Admit.
	Admit func(remote *channel.Remote) (Level, error)
	// Deliver takes a Raft message from the node with this Raft id, and owns the payload. Urgent
	// and bulk messages of a peer come on two goroutines, and a blocked Deliver blocks only its
	// own. An error closes the connection and is counted as forged. An error that wraps
	// channel.ErrUnknown only drops and counts the message: this node does not know yet that the
	// sender is in the group.
	Deliver func(from uint64, payload []byte) error
	// Unreachable, if set, is called when messages for a node were lost because it cannot be
	// reached. It must not block.
	Unreachable func(to uint64)
	// RoundTrip, if set, is called after each response to a ping, with the shortest recent round
	// trip to that node. It must not block for long.
	RoundTrip func(to uint64, d time.Duration)
	// LinkAge, if set, is called after each response to a ping, with the time for which that node
	// has got none of the bytes of the bulk connection.
	LinkAge func(to uint64, age time.Duration)
	// Notice, if set, returns a few bytes that a ping carries to a node. OnNotice gets them there.
	// Neither may block for long.
	Notice   func(to uint64) []byte
	OnNotice func(from uint64, notice []byte)
	// Dialed, if set, is called after each attempt to connect to a peer for its Raft messages. It
	// must not block.
	Dialed     func(nodeID string, err error)
	Serve      map[Kind]Handler
	ServeUnary map[Kind]UnaryHandler // other kinds than Serve

	Limits Limits
	// Dial opens a connection. Nil means TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Jitter returns a random number in [0,1) that spreads redials. Nil means math/rand.
	Jitter func() float64
}

// Limits bound what peers can use, and how long things may last. Zero fields get the defaults.
type Limits struct {
	Channel channel.Limits

	Handshakes        int // half-open connections at once
	HandshakesPerHost int // half-open connections at once from one address

	UrgentMessages, UrgentBytes int // queue of urgent messages; if full, the oldest is dropped
	BulkMessages, BulkBytes     int // queue of bulk messages; if full, the newest is dropped

	Calls      int // calls to one node at once; the next waits
	Serving    int // calls of one node served at once; the next is refused
	MuxCalls   int // short calls, which share a connection, at once; the next waits
	MaxRequest int // bytes of a request from a voter

	Dial                   time.Duration // TCP connect
	BackoffMin, BackoffMax time.Duration // between attempts
	Ping, PingTimeout      time.Duration // pings of the urgent connection
	CallIdle               time.Duration // an unused call connection is kept this long
	Readmit                time.Duration // how often Admit is called again
}

// Errors of Call.
var (
	// ErrClosed: the manager was closed.
	ErrClosed = errors.New("the connections between nodes are closed: this node is stopping")
	// ErrNotSent is wrapped if the request certainly did not reach the other node. It can then be
	// sent to another one.
	ErrNotSent = refusal.ErrNotSent
	// ErrInterrupted is wrapped if the connection ended after the request was sent. Whether it was
	// carried out is unknown.
	ErrInterrupted = errors.New("the connection to the other node ended before the response did")
)

// RemoteError is an error that the handler at the other node returned.
type RemoteError struct{ Text string }

func (e *RemoteError) Error() string { return "the other node answered: " + e.Text }

// Metrics are the counters of a manager at one moment.
type Metrics struct {
	Dropped                         map[string]uint64 // by reason, see channel.Reason
	SentMessages, SentBytes         uint64            // Raft messages handed to connections
	ReceivedMessages, ReceivedBytes uint64
	CallsMade, CallsServed          uint64
	Connections                     int // admitted ones, both directions
}
