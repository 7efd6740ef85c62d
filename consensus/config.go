package consensus

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"concordat/consensus/core"
	"concordat/consensus/wellness"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/ledger/secret"
)

// SyncMode says when a node may acknowledge an entry, which can then become Committed.
type SyncMode = core.SyncMode

// The sync modes of ledger.sync.
const (
	// SyncCommit acknowledges after fdatasync: Committed transactions survive a loss of power on
	// every node.
	SyncCommit = core.SyncCommit
	// SyncAsync acknowledges after write; the disk lags by at most SyncLag or SyncLagBytes.
	SyncAsync = core.SyncAsync
	// SyncNone acknowledges after write and never syncs, as in CCF.
	SyncNone = core.SyncNone
)

// Errors of Submit and of the waiting calls, for the caller to handle.
var (
	// The reasons of package refusal, under this package's name.
	ErrConflict       = refusal.ErrConflict
	ErrNotPrimary     = refusal.ErrNotPrimary
	ErrTooManyPending = refusal.ErrTooManyPending
	ErrInvalid        = refusal.ErrInvalid
	ErrStopped        = refusal.ErrStopped
	ErrReconfiguring  = refusal.ErrReconfiguring

	// ErrNoWrites means that the transaction wrote nothing and gets no ledger entry.
	ErrNoWrites = errors.New("the transaction wrote nothing")
	// ErrTooLarge means that the transaction does not fit into a segment.
	ErrTooLarge = errors.New("the transaction is too large")
	// ErrUnknownPeer means that a message was dropped. Its sender was removed, or this node does
	// not know yet that it was added. The channel may stay open.
	ErrUnknownPeer = core.ErrUnknownPeer
	// ErrTransfer means that the leadership could not be transferred; this node remains the
	// primary.
	ErrTransfer = errors.New("no other node took over the leadership in time")
	// ErrUncommitted means that the entry is not committed here, so it may not be shown yet.
	ErrUncommitted = errors.New("the ledger entry is not committed on this node yet")
)

// Types of the core, under this package's name.
type (
	// Forged reports a message or an entry that no honest peer sends. Drop it, count it, and close
	// its channel.
	Forged = core.Forged
	// NodeChange says that a transaction gives or removes one node's vote.
	NodeChange = core.NodeChange
	// Group has the voters.
	Group = core.Group
	// Descriptor is a committed point from which a node can enter the group.
	Descriptor = core.Descriptor
	// PeerStatus is the progress of another voter, as the leader knows it.
	PeerStatus = core.PeerStatus
)

// Transport sends messages to peers and fetches entries from them.
type Transport interface {
	// Send sends messages to the peers in m.To. Those of which IsOrdered says so keep their order,
	// and so do the others among themselves. It never blocks and may drop them. It runs outside the
	// lock, and so may MarshalMessage.
	Send([]*Message)
	// Fetch asks a peer for committed entries. f gets them in order, in pieces of whole entries. An
	// error of f ends the fetch. Bytes that arrive within a piece are reported to the timer of
	// package silence in ctx.
	Fetch(ctx context.Context, peer uint64, first, last ledger.Seqno,
		f func(entries []byte) error) error
}

// Verifier checks both signatures of a signature transaction that another node made. It may run on
// several goroutines. An error stops this node before it reports any entry under that signature as
// committed.
type Verifier interface {
	Verify(id ledger.TxID, root ledger.Digest, writes ledger.WriteSet) error
}

// NodeSignature is the first signature over a root, by the node's key.
type NodeSignature = core.NodeSignature

// Signer signs Merkle roots. The two methods run at the same time, each on its own goroutine, one
// root after another. An error stops the node, since a primary that cannot sign can commit nothing.
type Signer interface {
	// SignNode signs the root itself, as a digest, with the node's key.
	// Its certificate must be one that the ledger has before id: later entries may be applied.
	SignNode(root ledger.Digest, id ledger.TxID) (NodeSignature, error)
	// SignService returns the whole COSE_Sign1 message over the root, signed with the service's
	// key. id is that of the signature transaction.
	SignService(root ledger.Digest, id ledger.TxID) ([]byte, error)
}

// Meter measures a replica. Its methods must be fast: some run under the lock.
type Meter interface {
	// Committed reports how long a transaction took from sequencing to commit. One transaction at a
	// time is measured, on the primary.
	Committed(after time.Duration)
	// Persisted reports how long the disk took for appended entries, the sync included.
	Persisted(bytes int, in time.Duration)
	// PrimaryChanged is called whenever this node learns of another primary.
	PrimaryChanged()
}

// Origin says where the ledger continues. The zero value is a new service.
type Origin = core.Origin

// Config configures a Replica. Dir, Store, Secrets and Signer are required; other zero values take
// the defaults of this package.
type Config struct {
	// ID is the Raft identity: the first eight bytes of the node id. 0 becomes 1.
	ID uint64
	// Dir is the ledger directory; it must be empty or missing unless Ledger is set.
	Dir string
	// Archives are read-only ledger directories.
	Archives []string
	// Ledger is an open writer to use instead of opening Dir; for a recovery.
	Ledger *chunk.Writer
	// FS replaces the file system in tests.
	FS chunk.FS
	// Origin says where the ledger continues; zero for a new service.
	Origin Origin

	Store   *kv.Store
	Secrets *secret.Chain
	Signer  Signer

	// Transport reaches the peers, and Verifier checks the primary's signatures. A node of a larger
	// group needs both, a single one neither.
	Transport Transport
	Verifier  Verifier
	// Verifiers is the number of signatures checked at the same time; 0 means DefaultVerifiers.
	Verifiers int
	// Nodes returns how a write set changes the voters; nil if no write set does. It is called for
	// each transaction under the lock, so it must be fast.
	Nodes func(ledger.WriteSet) []NodeChange
	// CaughtUp reports whether a node that does not vote yet is alive and close enough to the end
	// of the ledger to get a vote; nil accepts every node.
	CaughtUp func(id uint64) bool
	// Announced returns the ledger secret that a transaction puts into force from the next seqno
	// on, if any; nil if no transaction does.
	Announced func(ledger.TxID, ledger.WriteSet) (*secret.Secret, bool)

	// ChunkSize is ledger.chunk_size in bytes.
	ChunkSize uint64
	// Sync is ledger.sync.
	Sync SyncMode
	// SigTxCount and SigDelay are ledger_signatures.tx_count and delay: upper bounds.
	SigTxCount int
	SigDelay   time.Duration
	// SigRate and SigBurst configure the token bucket of adaptive signing: the signature
	// transactions a second in the long run, and how many may follow at once. Each core.SigAwaited
	// awaited transactions add one more. Without a rate it is core.SigRate, and a client that waits
	// while there are few other writes needs no token. A negative rate turns the bucket off.
	SigRate  float64
	SigBurst int
	// SnapshotTxCount is snapshots.tx_count: 0 means no scheduled snapshots.
	SnapshotTxCount uint64
	// MaxUncommittedTx is consensus.max_uncommitted_tx_count. With 0 only MaxUncommittedBytes
	// bounds them.
	MaxUncommittedTx    int
	MaxUncommittedBytes int64
	// TailBytes bounds the committed ledger in memory, MaxLogSegments the retained raft entries. A
	// follower that lags more must fetch the entries.
	TailBytes, MaxLogSegments int
	// FetchBytes bounds the entries that a follower fetches at once; 0 means MaxFetchBytes.
	FetchBytes int
	// Congested reports that this node has no memory for further entries; nil for never. A follower
	// then lets those that come wait in their connection.
	Congested func() bool
	// Ages returns the ages of unfinished work outside the replica; nil for none. It is called at
	// each tick, and must wait for nothing.
	Ages func() wellness.Ages
	// Tick is Raft's tick; ElectionTick and HeartbeatTick are numbers of ticks.
	Tick                        time.Duration
	ElectionTick, HeartbeatTick int

	// Now is a monotonic clock with any start; nil is the system's.
	Now func() time.Duration
	// Log gets one line for each election, rollback and failure; nil drops them.
	Log *slog.Logger
	// OnFatal is called once, from any goroutine, with the reason why the replica stopped itself.
	// The process must exit, since its disk or its state cannot be trusted any more.
	OnFatal func(error)
	// OnSnapshotDue is called, in order, for each committed signature transaction at which a
	// snapshot is due.
	OnSnapshotDue func(SnapshotDue)
	// Meter measures the replica; nil for none.
	Meter Meter
	// OnGroup is called with the voters: once after Start, then after each change. Changes during a
	// call are reported together.
	OnGroup func(Group)
}

// SnapshotDue is a committed signature transaction at which a snapshot is due.
type SnapshotDue struct {
	ID ledger.TxID
	// State has the state at that point. The callee must release it: until then the store moves no
	// newer entries to its base.
	State *kv.Tx
	// Forced means that a transaction asked for it. Only the node that sequenced the transaction
	// knows that. The others are due by count.
	Forced bool
}

// SubmitOptions belong to one transaction.
type SubmitOptions struct {
	// Claims is the application's claims digest; zero for none.
	Claims ledger.Digest
	// Stamp makes the entry carry the ledger.Stamp of Claims instead: the node attests to them.
	Stamp bool
	// Answer does the same with answer.Stamp.
	Answer bool
	// ForceChunk ends the ledger chunk at the next signature transaction.
	ForceChunk bool
	// ForceSnapshot does the same, and makes a snapshot due there.
	ForceSnapshot bool
	// Awaited says that a client waits for the commit and must not wait for a token; see
	// Config.SigRate.
	Awaited bool
	// Queued is the number of further writes that wait for their turn. They share a signature with
	// this one if they come soon.
	Queued int
	// StartsChunk begins a new chunk with the entry: for the first entry of a recovered service.
	StartsChunk bool
	// View, unless 0, is the only view in which the transaction may be sequenced. It is for one
	// that relies on what the primary knows beside the state.
	View ledger.View
}

// Limits of this package; those of the core are in package core.
const (
	// MaxTxBytes bounds one entry. It is much larger than a request body may be.
	MaxTxBytes = 256 << 20
	// SyncLag and SyncLagBytes bound the loss when power fails in mode SyncAsync.
	SyncLag      = 50 * time.Millisecond
	SyncLagBytes = 4 << 20
	// DefaultVerifiers keep up with a signer, and leave the other processors for execution.
	DefaultVerifiers = 2
	// MaxFetchBytes bounds the entries that a lagging follower collects in memory before it uses
	// them. Raft's log has the last MaxLogSegments, which are at least 200 MB, and this adds about
	// as much. Checking so many entries takes some seconds, in which the follower responds to no
	// message, and several times the memory. For a larger gap the node must restart: it then joins
	// from files and checks them one by one.
	MaxFetchBytes = 512 << 20
	// DefaultTick with the core's ElectionTick gives elections of one or two seconds.
	DefaultTick = 100 * time.Millisecond

	// minStallTimeout leaves a healthy disk time for a slow sync, and peers time to tell each other
	// of theirs, which they do each second. minStallTicks lets every second tick be lost.
	minStallTimeout = 2 * time.Second
	minStallTicks   = 24
)

func (c Config) withDefaults() Config {
	if c.ID == 0 {
		c.ID = 1
	}
	if c.Verifiers <= 0 {
		c.Verifiers = DefaultVerifiers
	}
	if c.FetchBytes <= 0 {
		c.FetchBytes = MaxFetchBytes
	}
	if c.ElectionTick == 0 {
		c.ElectionTick = core.ElectionTick
	}
	if c.Tick == 0 {
		c.Tick = DefaultTick
	}
	if c.Now == nil {
		start := time.Now()
		c.Now = func() time.Duration { return time.Since(start) }
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return c
}

func (r *Replica) coreConfig() core.Config {
	c := r.cfg
	out := core.Config{
		ID: c.ID, Origin: c.Origin, State: c.Store, Secrets: secretChain{c.Secrets, c.Announced},
		Nodes: c.Nodes, StallTimeout: c.stallTimeout(),
		ChunkSize: c.ChunkSize, SnapshotTxCount: c.SnapshotTxCount, SigTxCount: c.SigTxCount,
		SigDelay: c.SigDelay,
		SigRate:  c.SigRate, SigBurst: c.SigBurst, TailBytes: c.TailBytes,
		MaxLogSegments:   c.MaxLogSegments,
		MaxUncommittedTx: c.MaxUncommittedTx, MaxUncommittedBytes: c.MaxUncommittedBytes,
		ElectionTick: c.ElectionTick, HeartbeatTick: c.HeartbeatTick,
	}
	if c.OnSnapshotDue != nil {
		out.OnSnapshotDue = func(id ledger.TxID, forced bool) {
			r.mu.dueSnapshots = append(r.mu.dueSnapshots,
				SnapshotDue{id, c.Store.BeginAt(id), forced})
			// After an election the commit is published later, and only if this node takes more
			// entries. It may have no memory for those until the pinned state is released.
			notify(r.wakeNotify)
		}
	}
	return out
}

// stallTimeout returns the age of unfinished work above which a part of a node is stalled. It is
// consensus.election_timeout, which is four thirds of raft's own timeout.
func (c Config) stallTimeout() time.Duration {
	return max(time.Duration(c.ElectionTick)*c.Tick*4/3, minStallTicks*c.Tick, minStallTimeout)
}
