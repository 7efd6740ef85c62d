package node

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/store"
	"concordat/ledger/txtime"
	"concordat/node/cluster"
	"concordat/node/cluster/membership"
	"concordat/node/host/config"
	"concordat/node/serve/http/frontend"
	"concordat/node/storage/capacity"
	"concordat/node/storage/snapshots"
)

// snapshotLedger is consensus as snapshots use it.
type snapshotLedger struct{ *Node }

// Begin implements snapshots.Ledger.
func (s snapshotLedger) Begin() *kv.Tx { return s.currentReplica().Begin() }

// SubmitEvidence implements snapshots.Ledger.
func (s snapshotLedger) SubmitEvidence(tx *kv.Tx, digest ledger.Digest) (ledger.TxID, error) {
	s.timeline.Store(tx)
	return s.currentReplica().Submit(tx, consensus.SubmitOptions{Claims: digest})
}

// WaitCommitted implements snapshots.Ledger.
func (s snapshotLedger) WaitCommitted(ctx context.Context, id ledger.TxID) error {
	return s.currentReplica().WaitCommitted(ctx, id)
}

// Leads implements snapshots.Ledger. It is false while the node has no ledger. The term is read
// last, because it only grows.
func (s snapshotLedger) Leads(view ledger.View) bool {
	r := s.currentReplica()
	return r != nil && r.CanReplicate() && r.Term() == view
}

// ViewHistory implements snapshots.Ledger.
func (s snapshotLedger) ViewHistory() []ledger.Seqno { return s.currentReplica().ViewHistory() }

// Leaf implements snapshots.Ledger.
func (s snapshotLedger) Leaf(ctx context.Context,
	seqno ledger.Seqno) (leaf ledger.Digest, err error) {
	t, err := s.history.Fetch(ctx, seqno)
	if err == nil {
		leaf = t.Entry.Leaf()
	}
	return leaf, err
}

// Receipt implements snapshots.Ledger.
func (s snapshotLedger) Receipt(ctx context.Context, id ledger.TxID) ([]byte, error) {
	if s.opts.Config.Snapshots.Receipt == "cose" {
		return s.history.Receipt(ctx, id, frontend.ReceiptCOSE)
	}
	return s.history.Receipt(ctx, id, frontend.ReceiptJSON)
}

// onSnapshotDue hands the state at a signature transaction to the snapshots.Maker. It does not
// while a service is being recovered, because the state has no private part then. On a full
// disk only a snapshot that was asked for is tried: its folder may be on another disk.
func (s snapshotLedger) onSnapshotDue(d consensus.SnapshotDue) {
	if s.recovery.InProgress() || !d.Forced && s.disks.Status().State >= capacity.Reserve {
		d.State.Release()
		return
	}
	s.snapshots.Due(snapshots.Due(d))
}

// currentReplica returns the node's replica, nil before it takes part in consensus.
func (n *Node) currentReplica() *consensus.Replica { return n.replica.Load() }

// signatureTime returns the time for the next signature.
func (n *Node) signatureTime() time.Time {
	tx := n.state.Begin()
	previous, _ := txtime.Signed(tx)
	recorded := txtime.Recorded(tx)
	tx.Release()
	if n.currentReplica() == nil { // the only node of a founding or a recovery
		return time.UnixMilli(max(n.opts.Now().UnixMilli(), previous, recorded))
	}
	return time.UnixMilli(n.endpoints.Scheduler.Clock.SignatureTime(previous, recorded))
}

// spillDir is the folder in ledger.state_directory for the files of the state. It is emptied at
// each start. Other files beside it are not the node's and stay.
const spillDir = "spill"

// indexDir is the folder beside it for the index of past writes. It is emptied at each start, too.
const indexDir = "index"

// stateDir returns a folder in ledger.state_directory, "" if that is not configured.
func (o *Options) stateDir(name string) string {
	dir := o.resolvePath(o.Config.Ledger.State)
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, name)
}

// archiveDirs returns the read-only ledger directories.
func (o *Options) archiveDirs() (dirs []string) {
	for _, dir := range o.Config.Ledger.ReadOnly {
		dirs = append(dirs, o.resolvePath(dir))
	}
	return dirs
}

// snapshotDirs returns the folders of snapshots. New ones go into the first.
func (o *Options) snapshotDirs() []string {
	s := &o.Config.Snapshots
	dirs := []string{o.resolvePath(s.Directory)}
	if s.ReadOnly != "" {
		dirs = append(dirs, o.resolvePath(s.ReadOnly))
	}
	return dirs
}

// watchedDirs returns the folders whose disks the node watches. The folder of snapshots is not
// among them: a node works without new snapshots.
func (o *Options) watchedDirs() []string {
	dirs := []string{o.resolvePath(o.Config.Ledger.Directory)}
	if dir := o.stateDir(""); dir != "" {
		dirs = append(dirs, dir)
	}
	return dirs
}

// openState makes the state and registers the hooks on it.
func (n *Node) openState() (err error) {
	if n.state, err = n.newState(); err != nil {
		return err
	}
	n.budget.Watch(n.state)
	n.registerHooks()
	n.state.Start()
	return nil
}

// newState makes the key-value store over its sealed files.
func (n *Node) newState() (*kv.Store, error) {
	o := n.baseOptions()
	o.Dir, o.ShouldRetry = n.opts.stateDir(spillDir), func(err error) bool {
		return chunk.IsDiskFull(err) && n.currentReplica() != nil &&
			n.disks.AwaitFreeSpace(n.ctx, n.state.Backlog().OverlayBytes)
	}
	o.AwaitSpace, o.Disk = n.awaitStateSpace, &n.stateDisk
	base, err := store.Open(o)
	if err != nil {
		return nil, fmt.Errorf("ledger.state_directory: %w", err)
	}
	return kv.New(base, kv.Options{CacheBytes: n.stateCacheSize(), OnFatal: n.reportFatal}), nil
}

// awaitStateSpace keeps the files of the state and the index out of the members' reserve. A join
// and a recovery may take it, or a service with full disks could not come back.
func (n *Node) awaitStateSpace(bytes int64) {
	if n.currentReplica() != nil && !n.recovery.InProgress() {
		n.disks.AwaitHeadroom(n.ctx, n.opts.stateDir(""), bytes)
	}
}

// isCongested reports whether a backup must take no further entries.
func (n *Node) isCongested() bool {
	return n.budget.FlushLags() &&
		(n.disks.Status().State != capacity.Reserve || !n.budget.HasRoomForVotes())
}

var syncModes = map[string]consensus.SyncMode{
	"commit": consensus.SyncCommit, "async": consensus.SyncAsync, "none": consensus.SyncNone,
}

func (n *Node) replicaConfig(c *config.Node, secrets *secret.Chain) consensus.Config {
	tick, heartbeat, election := raftTicks(&c.Consensus)
	return consensus.Config{
		ID: n.cluster.RaftID(), Dir: n.opts.resolvePath(c.Ledger.Directory), Store: n.state,
		Secrets: secrets, Signer: n.signer,
		ChunkSize: c.Ledger.ChunkSize.Bytes, Sync: syncModes[c.Ledger.Sync],
		SigTxCount:      int(min(c.LedgerSignatures.TxCount, maxSigTxCount)),
		SigDelay:        c.LedgerSignatures.Delay.Duration,
		SigRate:         signatureRate(&c.LedgerSignatures),
		SigBurst:        int(min(c.LedgerSignatures.Burst, maxSigTxCount)),
		SnapshotTxCount: c.Snapshots.Count(), OnSnapshotDue: snapshotLedger{n}.onSnapshotDue,
		MaxUncommittedTx: maxUncommitted(&c.Consensus),
		Log:              n.opts.Log, OnFatal: n.reportFatal,
		Transport: n.cluster, Verifier: &membership.Signatures{Service: n.serviceCert.Load()},
		Nodes: cluster.Changes, CaughtUp: n.cluster.CanVote,
		Announced: n.rekeys.Announced, OnGroup: n.cluster.OnGroupChange, Meter: &n.measured,
		FetchBytes: int(n.budget.Plan.CatchUp), Congested: n.isCongested, Ages: n.workAges,
		Tick: tick, HeartbeatTick: heartbeat, ElectionTick: election,
	}
}

// maxUncommitted leaves room for members and for the node itself, above the limit at which the
// frontend refuses users.
func maxUncommitted(c *config.Consensus) int {
	const reserve = 2048
	if c.MaxUncommitted == 0 {
		return 0
	}
	return int(min(c.MaxUncommitted, maxSigTxCount)) + reserve
}

// signatureRate returns the rate that an operator set, 0 for none. A rate that is set also limits
// the signature transactions that clients wait for.
func signatureRate(c *config.Signatures) float64 {
	if c.Rate == nil {
		return 0
	}
	return float64(*c.Rate)
}

// minElectionTicks is the least number of ticks in an election timeout. Raft adds a random number
// of ticks, so that two nodes seldom start an election at the same time.
const minElectionTicks = 20

// raftTicks turns the timeouts of the configuration into raft's: heartbeats come with
// message_timeout, and the tick is that or a part of it. Raft waits once to twice its
// election timeout; three quarters of the configured one make that 0.75 to 1.5 of it,
// about one on average of the first of two backups.
func raftTicks(c *config.Consensus) (tick time.Duration, heartbeat, election int) {
	message, timeout := c.MessageTimeout.Duration, c.ElectionTimeout.Duration*3/4
	heartbeat = int(max(1, (minElectionTicks*message+timeout-1)/timeout))
	tick = max(message/time.Duration(heartbeat), time.Millisecond)
	return tick, heartbeat, max(int((timeout+tick-1)/tick), heartbeat+1)
}

// maxSigTxCount keeps counts of the file within an int on every platform.
const maxSigTxCount = 1 << 30

// makeFolders makes the folder of snapshots, so that other programs can read it even while it is
// empty.
func (o *Options) makeFolders() error {
	if dir := o.resolvePath(o.Config.Snapshots.Directory); dir != "" {
		if err := chunk.OS.MkdirAll(dir); err != nil {
			o.Log.Warn("snapshots.directory cannot be made, so there will be no snapshots",
				"err", err)
		}
	}
	return nil
}
