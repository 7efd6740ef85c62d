// Package transfer fetches the ledger of a service for a node that joins it.
//
// A Joiner asks to join. While members vote on the node, it already fetches the ledger (packages
// catchup and snapshots). Once the node is trusted, it brings state and files to the end of the
// ledger. Later it completes the files from before the snapshot (Backfill). A PeerSource calls the
// other nodes. The packages below check what they send, at the latest when it is used.
//
// Goroutines: those of Joiner.Join and of requests to several nodes, which end with the call.
package transfer

import (
	"context"
	"crypto/x509"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
	"concordat/ledger/snapshot"
	"concordat/node/cluster/join"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
	"concordat/node/cluster/transfer/catchup"
	"concordat/node/storage/archive"
	"concordat/node/storage/snapshots"
)

// Config has what a Joiner needs.
type Config struct {
	// JoinConfig says which node to ask. The Joiner sets its fields Request and Roots.
	JoinConfig join.Config
	// Request returns the request to join. It names the seqno where the node starts; with nil, the
	// service chooses it.
	Request func(startup *ledger.Seqno) ([]byte, error)
	// OnPending is called when the node at target answers that members must trust this one first.
	// It must return when its context ends.
	OnPending func(ctx context.Context, c join.Config, target string)

	NodeID  string
	Service func() *x509.Certificate // a certificate of the service
	Cluster Cluster
	Archive *archive.Archive // of ledger.archive_url, nil for none

	Dir          string   // the ledger directory
	Archives     []string // read-only ones
	NoSync       bool
	HasFreeSpace func(dir string, bytes int64) bool // as that of Backfill
	// Snapshots says where snapshots are, and how to fetch them. Fetch allows that.
	Snapshots snapshots.Chooser
	Fetch     bool

	State  *kv.Store
	Rekeys *governance.Rekeys
	// Loaded is called when a snapshot has filled the state, which calls no hooks. sealed is that
	// snapshot if its private part cannot be opened yet, else nil. Its receiver closes it.
	Loaded func(sealed *snapshots.Loaded)

	Log *slog.Logger
	Now func() time.Time
}

// Joiner joins a service, and fetches its ledger.
type Joiner struct {
	Config
	source      PeerSource
	startOrigin prefix.Origin
	otherNodes  atomic.Pointer[[]string]
}

// NewJoiner returns a Joiner that has not asked any node yet.
func NewJoiner(c Config) *Joiner {
	return &Joiner{
		Config: c, source: PeerSource{Cluster: c.Cluster, Self: c.NodeID, archive: c.Archive},
	}
}

// Fetched counts the pieces of the ledger and of snapshots so far. Any goroutine may call it.
func (j *Joiner) Fetched() int { return int(j.source.fetched.Load()) }

// OtherNodes returns the RPC addresses that the service named while this node was Pending. Any
// goroutine may call it.
func (j *Joiner) OtherNodes() []string {
	if list := j.otherNodes.Load(); list != nil {
		return *list
	}
	return nil
}

// Join asks to join until the service accepts this node. While members vote on it, the node fetches
// the ledger and reports its progress.
func (j *Joiner) Join(ctx context.Context) (*join.Response, error) {
	c, err := j.buildJoinConfig(ctx)
	if err != nil {
		return nil, err
	}
	waiting, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	var once sync.Once
	j.source.joinConfig = c
	c.OnNodes = func(addresses []string) { j.otherNodes.Store(&addresses) }
	c.OnPending = func(target string) {
		once.Do(func() {
			j.source.targets = []string{target, c.Target}
			running.Go(func() { j.prefetchLedger(waiting) })
			running.Go(func() { j.OnPending(waiting, j.source.joinConfig, target) })
		})
	}
	response, err := join.Run(ctx, c)
	stop()
	running.Wait()
	return response, err
}

// buildJoinConfig returns the whole request. A node that fetches a snapshot leaves the seqno where
// it starts open, because it will start from a snapshot of the other nodes.
func (j *Joiner) buildJoinConfig(ctx context.Context) (c join.Config, err error) {
	var startup *ledger.Seqno
	if !j.Fetch {
		startup = new(ledger.Seqno)
		if choice := j.newChooser().Choose(ctx, ^ledger.Seqno(0)); choice != nil {
			*startup = choice.Name.Seqno
			choice.Close()
		}
	}
	c = j.JoinConfig
	c.Roots = join.Roots(ctx, c, j.Service(), j.Now())
	c.Request, err = j.Request(startup)
	return c, err
}

func (j *Joiner) prefetchLedger(ctx context.Context) {
	reports := &reporter{cluster: j.Cluster, wake: map[peer.Address]chan struct{}{}}
	defer reports.running.Wait()
	p := &catchup.Prefetch{
		Dir: j.Dir, Source: &j.source, Snapshots: j.newChooser(), Log: j.Log,
		Report: func(ctx context.Context, held ledger.Seqno) {
			reports.report(ctx, j.source.known, held)
		},
	}
	p.Run(ctx)
}

// newChooser returns a Chooser for snapshots of the service. It searches this node's directories
// and, unless the configuration forbids it, other nodes.
func (j *Joiner) newChooser() *snapshots.Chooser {
	c := j.Snapshots
	c.Services = []*x509.Certificate{j.Service()}
	if j.Fetch {
		c.Source = &j.source
	}
	return &c
}

// CatchUp brings state and files to the end of the ledger. The service must trust this node
// already: s is the response of the node at target.
func (j *Joiner) CatchUp(ctx context.Context, target string,
	s *membership.Network) (*catchup.Result, error) {
	j.source.targets = []string{target, j.source.joinConfig.Target}
	var sealed *snapshots.Loaded
	c := catchup.Config{
		Dir: j.Dir, NoSync: j.NoSync, Archives: j.Archives, Self: peer.RaftID(j.NodeID),
		Secrets: Secrets{j.Rekeys}, State: j.State, Source: &j.source, Snapshots: j.newChooser(),
		Loaded: func(o prefix.Origin) {
			j.startOrigin = o
			j.Loaded(sealed)
		}, Log: j.Log, Now: j.Now,
	}
	c.Snapshots.Open = func(l *snapshots.Loaded) (*snapshot.MapReader, error) {
		if s.PublicOnly && l.Name.Seqno <= s.LastRecovered {
			err := j.source.verifySnapshotEvidence(ctx, l, s.LastRecovered)
			if err == nil {
				sealed = l
			}
			return nil, err
		}
		private, err := j.openSnapshot(ctx, l)
		if err == nil { // the last one that opens is chosen
			sealed = nil
		}
		return private, err
	}
	if s.PublicOnly {
		c.PublicOnly, c.PublicTo = true, s.LastRecovered
		// The existing snapshots were made by the old service.
		previous, err := join.FetchPreviousIdentity(ctx, j.source.joinConfig, target)
		if err != nil {
			j.Log.Warn("the service does not say which one it continues, so no snapshot of that one can be used", "err", err)
		} else {
			c.Snapshots.Services = append(c.Snapshots.Services, previous)
		}
	}
	return catchup.Run(ctx, c)
}

// openSnapshot opens the private maps of a snapshot.
func (j *Joiner) openSnapshot(ctx context.Context,
	l *snapshots.Loaded) (*snapshot.MapReader, error) {
	o := snapshots.SecretResolver{
		Known: j.Rekeys.Secrets, Table: tables.EncryptedSecretsTable, Announced: j.Rekeys.Announced,
	}
	o.Entry = func(at ledger.Seqno, verify func([]byte) error) error {
		return j.source.fetchEntry(ctx, at, verify)
	}
	key, err := o.Secret(l)
	if err != nil {
		return nil, err
	}
	return l.Snapshot.Open(key)
}

// BackfillSource is the ledger before the snapshot that a node started from.
type BackfillSource interface {
	// Lost returns the end of the part of the ledger that no node has, zero if there is none.
	Lost() prefix.Origin
	// ReadBackfill, FetchBackfill, RotateBackfillSource and ViewAt are Read, Fetch, RotateSource
	// and ViewAt of Backfill.
	ReadBackfill(first, last ledger.Seqno, maxBytes int) (raw []byte, to ledger.Seqno, err error)
	FetchBackfill(first, last ledger.Seqno, maxBytes int) (raw []byte, to ledger.Seqno, err error)
	RotateBackfillSource()
	ViewAt(ledger.Seqno) (ledger.View, bool)
}

// Backfill fetches the files from before the snapshot, once the node serves. They are needed if
// this node is ever the only one left. It returns nil when they are all there and proven, and an
// error only when ctx has ended.
func (j *Joiner) Backfill(ctx context.Context, p BackfillSource,
	adopt func(upTo ledger.Seqno) error) error {
	return Backfill{
		Dir: j.Dir, Archives: j.Archives, NoSync: j.NoSync, HasFreeSpace: j.HasFreeSpace,
		From: p.Lost(), To: j.startOrigin,
		Read: p.ReadBackfill, Fetch: p.FetchBackfill, RotateSource: p.RotateBackfillSource,
		ViewAt: p.ViewAt,
		Adopt:  adopt, Log: j.Log,
	}.Run(ctx)
}
