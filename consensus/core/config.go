package core

import (
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
)

// SyncMode says when an append is acknowledged.
type SyncMode uint8

// The sync modes of ledger.sync; the zero value is the default.
const (
	SyncCommit SyncMode = iota
	SyncAsync
	SyncNone
)

// NodeSignature is the node's part of a signature transaction.
type NodeSignature struct {
	NodeID  string // hex SHA-256 of the public key
	CertPEM string // the service-endorsed certificate
	DER     []byte // ECDSA over the root as digest
}

// Types of package prefix, which has the data about a ledger's beginning and checks entries.
type (
	// Origin says where the ledger continues.
	Origin = prefix.Origin
	// Group has the voters.
	Group = prefix.Group
	// Descriptor is a committed point from which a node can enter the group.
	Descriptor = prefix.Descriptor
	// Secret is one ledger secret.
	Secret = prefix.Secret
	// Secrets finds the secret that is valid at a seqno.
	Secrets = prefix.Secrets
	// Forged reports data that no honest peer sends.
	Forged = prefix.ForgedError
	// Prefix checks entries one by one.
	Prefix = prefix.Prefix
)

// State is the part of the node's state that the core changes; *kv.Store implements it.
type State interface {
	Conflicts(*kv.Tx) bool
	Apply(ledger.TxID, ledger.WriteSet)
	Fill(ledger.TxID, ledger.WriteSet)
	Rollback(to ledger.Seqno)
	Commit(to ledger.Seqno)
}

// Limits with their reasons. Config can set all except those of raft.
const (
	// SegmentTx and SegmentBytes close a segment even if the signer is busy. Under full load
	// signatures come late, and the size of a segment limits the transactions that one signature
	// covers. With 2000 transactions and 1 MiB a pipelined load reached MaxUncommittedTx; with
	// these values it did not. 5000 is also CCF's tx_count.
	SegmentTx    = 5000
	SegmentBytes = 4 << 20
	// InFlight is W: the number of signed but uncommitted segments at which adaptive closing
	// pauses. Four keep signer, disk and a near network busy; see inFlightLimit for a far one.
	InFlight = 4
	// MinWindow is the number of bytes that may be on their way to a peer, beside as many as its
	// link has lately carried.
	MinWindow = 1 << 20
	// SigRate and SigBurst bound adaptive signatures for which no client waits. 50 a second add at
	// most some 8 GB a day to the ledger, and 20 at once are enough for a person who works by hand.
	SigRate  = 50
	SigBurst = 20
	// SigAwaited is the number of transactions with waiting clients that adds one signature. So
	// these clients never wait for a token, and each transaction pays at most a 32nd of the two
	// signatures, some 40 µs.
	SigAwaited = 32
	// SigMaxUnawaited is the number of other transactions that a segment may have and still be
	// signed at once for waiting clients. A client that writes, waits and writes again needs a
	// signature for each write at any rate, so a rate would only delay it. With more transactions
	// in a segment the node is busy, and signatures are limited.
	SigMaxUnawaited = 16
	// SigTxCount and SigDelay are CCF's defaults of ledger_signatures.
	SigTxCount = 5000
	SigDelay   = time.Second
	// ChunkSize is CCF's default of ledger.chunk_size, "5MB".
	ChunkSize = 5 << 20
	// UncommittedBytes bounds the bytes that wait for commit.
	UncommittedBytes = 64 << 20
	// TailBytes bounds the log in memory after commit, for readers of recent entries and for
	// followers that lag a little.
	TailBytes = 32 << 20
	// MaxLogSegments bounds the raft entries that the log retains, with or without their bytes.
	MaxLogSegments = 100_000
	// ElectionTick and HeartbeatTick are numbers of ticks.
	ElectionTick  = 10
	HeartbeatTick = 1
	// StallTimeout is the default of consensus.election_timeout.
	StallTimeout = 5 * time.Second

	firstView         = 2
	maxSizePerMsg     = 1 << 20
	maxCommittedReady = 16 << 20
	maxInflightMsgs   = 256
	maxInflightBytes  = 32 << 20
	maxRaftBytes      = 128 << 20
)

// Config configures a Core. ID, State and Secrets are required; other zero values take the limits
// above.
type Config struct {
	ID      uint64   // of this node in raft
	Voters  []uint64 // of a group that starts at Origin; nil means only ID
	Origin  Origin
	State   State
	Secrets Secrets
	// Nodes returns the nodes to which a write set gives a vote, or from which it removes one; nil
	// if no write set does. It is called for every transaction and must be fast.
	Nodes func(ledger.WriteSet) []NodeChange

	ChunkSize uint64
	// SnapshotTxCount makes snapshots due; with 0 only forced ones are.
	SnapshotTxCount uint64
	// OnSnapshotDue, if set, is called for each signature transaction at which a snapshot is due,
	// just before State learns that it is committed. That is the last moment to pin the state at
	// that point. A forced snapshot was requested by a transaction; only the node that sequenced it
	// knows that.
	OnSnapshotDue func(id ledger.TxID, forced bool)

	SegmentTx    int
	SegmentBytes int
	SigTxCount   int
	SigDelay     time.Duration
	InFlight     int
	// SigRate limits signature transactions. 0 means the constant, with exceptions for segments
	// with waiting clients. Any other rate bounds all. A negative rate means no bound.
	SigRate  float64
	SigBurst int

	// MaxUncommittedTx bounds the uncommitted transactions; with 0 only their bytes are bounded.
	MaxUncommittedTx    int
	MaxUncommittedBytes int64
	// RaftBytes is raft's own bound on uncommitted bytes, above which it refuses proposals. It is
	// only a second check.
	RaftBytes      uint64
	TailBytes      int
	MaxLogSegments int
	MinWindow      int

	ElectionTick, HeartbeatTick int
	// StallTimeout is the age of unfinished work above which a part of a node is stalled. It must
	// be that of 24 ticks or more.
	StallTimeout time.Duration

	// Trace is called for each step of a segment's life; nil for none.
	Trace func(SegmentEvent)
}

func (c Config) withDefaults() Config {
	c.Origin.View = orDefault(c.Origin.View, firstView)
	if len(c.Voters) == 0 {
		c.Voters = []uint64{c.ID}
	}
	c.Voters = slices.Sorted(slices.Values(c.Voters))
	c.ChunkSize = orDefault(c.ChunkSize, ChunkSize)
	c.SigTxCount = orDefault(c.SigTxCount, SigTxCount)
	c.SegmentTx = min(orDefault(c.SegmentTx, SegmentTx), c.SigTxCount)
	c.SegmentBytes = orDefault(c.SegmentBytes, SegmentBytes)
	c.SigDelay = orDefault(c.SigDelay, SigDelay)
	c.InFlight = orDefault(c.InFlight, InFlight)
	c.SigBurst = orDefault(c.SigBurst, SigBurst)
	c.MaxUncommittedBytes = orDefault(c.MaxUncommittedBytes, UncommittedBytes)
	c.RaftBytes = orDefault(c.RaftBytes, maxRaftBytes)
	c.TailBytes = orDefault(c.TailBytes, TailBytes)
	c.MaxLogSegments = orDefault(c.MaxLogSegments, MaxLogSegments)
	c.MinWindow = orDefault(c.MinWindow, MinWindow)
	c.ElectionTick = orDefault(c.ElectionTick, ElectionTick)
	c.HeartbeatTick = orDefault(c.HeartbeatTick, HeartbeatTick)
	c.StallTimeout = orDefault(c.StallTimeout, StallTimeout)
	return c
}

func orDefault[T comparable](v, otherwise T) T {
	var zero T
	if v == zero {
		return otherwise
	}
	return v
}
