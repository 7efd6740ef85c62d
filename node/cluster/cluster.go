// Package cluster connects a node with the other nodes of its service. It knows the nodes, keeps
// the channels to them, sends them requests, and handles theirs.
//
// The rules are in the packages below. Package membership says which nodes are admitted, vote and
// retire, and package peer has the connections. A Cluster applies the rules to the state and the
// replica of one node.
//
// Goroutines: those of package peer and the dials of joiners, ended by Close; five of Run, and one
// each of Cosign, Rekeyer.Run and WatchCertificates, ended by their contexts.
package cluster

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"concordat/consensus"
	"concordat/consensus/channel"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cosign"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/cluster/cosigning"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
	"concordat/node/storage/archive"
	"concordat/node/storage/capacity"
	"concordat/node/storage/scrub"
	"concordat/node/storage/snapshots"
)

// Config has what a Cluster needs from its own node. What changes while the node runs is a
// function.
type Config struct {
	Key      *keys.PrivateKey // this node's
	Evidence *attest.Evidence // about that key
	Window   keys.Validity    // of the certificate on channels
	Endorsed func() []byte    // this node's newest certificate under the service's
	// SelfSigned returns the certificate that clients see before there is an endorsed one; "" if
	// no interface serves it.
	SelfSigned    func() string
	Verifiers     attest.Registry // for the evidence of nodes that joined before
	JoinVerifiers attest.Registry // for that of nodes that want to join

	// Ledger returns nil until the node takes part in consensus. Once it returns a replica,
	// Service has its certificate, too.
	Ledger func() *consensus.Replica
	// Service returns a certificate of the service.
	Service func() *x509.Certificate
	// Open reports whether the service is open to users.
	Open func() bool
	// Recovery tells about a recovery of the service.
	Recovery Recovery
	// Secret returns the start of the ledger secret in force, and Endorse a certificate of the
	// service for a node's request. A node that takes the seat of a dead one needs both.
	Secret  func(*kv.Tx) (ledger.Seqno, error)
	Endorse func(csr string, days int) ([]byte, error)
	// Issuer returns the present service, which signs renewed certificates.
	Issuer func() (keys.Issuer, error)
	// Files has the folders of the ledger and its snapshots.
	Files Files
	// Handshakes, unless 0, bounds the connections of peers that are not authenticated yet.
	Handshakes int
	// Archive has old ledger files; nil if there is none.
	Archive *archive.Archive
	// Storage returns this node's report on its files.
	Storage func() scrub.Report
	// HasDamage, if set, reports whether a ledger file is known to be damaged.
	HasDamage func() bool
	// Suspect, if set, has the file of an entry checked soon.
	Suspect func(ledger.Seqno)
	// Models returns the sealed files of models.
	Models func() Models
	// Keyring returns the files of the keyring of erasable data.
	Keyring func() Keyring
	// Backfills is true if the node copies the ledger before the snapshot that it started from.
	Backfills bool
	// ArchivedExternally is true if the operator keeps the beginning of the ledger outside of the
	// nodes.
	ArchivedExternally bool
	// FreesSeat is true if the node gives up its seat when it is told to stop.
	FreesSeat bool
	// Majority and MLDSA say which further signatures the node collects while it is the primary.
	Majority, MLDSA bool

	Tick            time.Duration // of consensus
	ElectionTimeout time.Duration // a node that is silent for this long counts as gone
	// Fatal ends the node, because it was removed while it took no part.
	Fatal func(error)

	Random io.Reader
	Now    func() time.Time
	Log    *slog.Logger
}

// Recovery says how far the state can be used while a service is being recovered.
type Recovery struct {
	// Unproven reports whether the state comes from a snapshot that may be forged. Its table of
	// nodes may be forged, too.
	Unproven func() bool
	// Creates reports whether this node makes the new service.
	Creates func() bool
	// Sealed reports whether the state has only its public part, because the private one is not
	// read yet.
	Sealed func() bool
}

// Files names folders. The node writes to the first one of each list.
type Files struct {
	Ledger, Snapshots []string
	// Downloads learns which snapshots other nodes are reading.
	Downloads *snapshots.Downloads
}

// Cluster connects one node with the others.
type Cluster struct {
	cfg Config
	Nodes
	Channels
	LedgerReader
	ExpiryMonitor

	progress     membership.Progress     // of the nodes that are not trusted yet
	pendingNodes membership.PendingNodes // when these nodes were last heard of
	reach        membership.Reachability // whether they answer at their addresses
	// since when this node knows that their retirement is complete
	retired membership.PendingNodes
	// the ids of users' new certificates whose use has yet to end the former ones
	usedSuccessors sync.Map
	contact        contactTracker
	refusals       refusalTracker
	cosigner       *cosigning.Collector
	retirer        *membership.Retirer  // set before there is a ledger
	replacer       *membership.Replacer // likewise
	// in which it was the primary at the last signature; owner: commit hooks
	primaryView ledger.View
	parts       Backends // set before other nodes can connect
}

// New makes the channels to other nodes, and sends nothing yet. The caller must call Close.
func New(cfg Config) (*Cluster, error) {
	evidence, err := attest.MarshalExtension(cfg.Evidence)
	if err != nil {
		return nil, fmt.Errorf("the evidence of this node: %w", err)
	}
	identity, err := channel.NewIdentity(cfg.Random, cfg.Key, evidence, cfg.Window, cfg.Endorsed)
	if err != nil {
		return nil, err
	}
	c := &Cluster{cfg: cfg, contact: contactTracker{timeout: 2 * cfg.ElectionTimeout}}
	c.Nodes.cfg, c.Channels.cfg, c.LedgerReader.cfg = &c.cfg, &c.cfg, &c.cfg
	c.Channels.nodes, c.isIsolated, c.changed = &c.Nodes, c.IsIsolated, make(chan struct{}, 1)
	c.LedgerReader.initReaders(&c.Nodes, &c.Channels)
	c.ExpiryMonitor.cfg, c.ExpiryMonitor.nodes, c.wake = &c.cfg, &c.Nodes, make(chan struct{}, 1)
	c.reach.Now = cfg.Now
	c.reach.Dial = func(id, address string) error {
		return c.probeJoiner(context.Background(), id, address) // Close ends it
	}
	c.cosigner = cosigning.New(cosigning.Config{
		Majority: cfg.Majority, MLDSA: cfg.MLDSA, Register: &cosign.Register{}, Key: cfg.Key,
		Random: cfg.Random, Log: cfg.Log, Broadcast: c.broadcastCosigning,
		Submit: func(tx *kv.Tx) (ledger.TxID, error) {
			return cfg.Ledger().Submit(tx, consensus.SubmitOptions{})
		},
	})
	c.manager = peer.New(peer.Config{
		Identity: identity, Evidence: cfg.Verifiers, Log: cfg.Log, Admit: c.admitPeerOrJoiner,
		Deliver: c.deliverRaftMessage, Limits: peer.Limits{Handshakes: cfg.Handshakes},
		Unreachable: func(to uint64) {
			if r := cfg.Ledger(); r != nil {
				r.Unreachable(to)
			}
		},
		RoundTrip: func(to uint64, d time.Duration) {
			if r := cfg.Ledger(); r != nil {
				r.ObserveRoundTrip(to, d)
			}
		},
		LinkAge: c.observeLink, Notice: c.noticeFor, OnNotice: c.observeNotice,
		Dialed: c.refusals.recordDial,
		Serve:  peerServer{c}.streamHandlers(),
		ServeUnary: map[peer.Kind]peer.UnaryHandler{
			peer.KindForward: peerServer{c}.handleForward, peer.KindPing: c.handlePing,
			peer.KindStopped: c.handleStopped, peer.KindDialBack: c.handleDialBack,
		},
	})
	return c, nil
}

// Backends are the parts of this node that answer requests of other nodes.
type Backends struct {
	Frontend interface {
		// Forwarded answers a request that another node passed on.
		Forwarded(ctx context.Context, request []byte) ([]byte, error)
	}
	Disks interface{ Status() capacity.Status }
	// TokenKeys fetches the keys of an issuer that another node lacks.
	TokenKeys interface{ RequestRefresh(issuer string) }
	// Origin answers which code began a recovery.
	Origin peer.Handler
	// Readiness returns the response to peer.KindReadiness.
	Readiness func() any
	// Clock returns the response to peer.KindClock.
	Clock func() any
}

// Listen accepts connections of other nodes.
func (c *Cluster) Listen(l net.Listener, p Backends) {
	c.parts = p
	c.manager.Listen(l)
}

// RegisterHooks registers what the Cluster does when the state changes. It must be called before
// Listen. stated is called with the seqno of each signature transaction that has further
// signatures.
func (c *Cluster) RegisterHooks(state *kv.Store, stated func(ledger.Seqno)) {
	c.state = state
	state.OnApply(tables.NodesInfo, func(ledger.TxID, ledger.MapWrites) { c.Wake() })
	state.OnRollback(func(ledger.Seqno) { c.Wake() })
	state.OnCommit(tables.NodesInfo, func(ledger.TxID, ledger.MapWrites) { c.wakeRetirer() })
	c.ExpiryMonitor.registerHooks(state)
	c.cosigner.RegisterHooks(state, stated)
}

// OnSnapshotLoaded does the work of the hooks of RegisterHooks for a state that came from a
// snapshot.
func (c *Cluster) OnSnapshotLoaded(tx *kv.Tx) {
	c.cosigner.OnSnapshotLoaded(tx)
	c.Wake()
	c.WakeExpiry()
}

// Cosign collects further signatures until ctx ends. It needs the whole state.
func (c *Cluster) Cosign(ctx context.Context) { c.cosigner.Run(ctx, c.cfg.Ledger()) }

// AttachReplica takes the replica. It must be called right before Config.Ledger returns that,
// because a long time from here to Run counts as a stall.
func (c *Cluster) AttachReplica(r *consensus.Replica) {
	c.contact.start(c.cfg.Now())
	group := func() membership.Group { return r.Group() }
	submit := func(tx *kv.Tx) (ledger.TxID, error) {
		return r.Submit(tx, consensus.SubmitOptions{})
	}
	c.retirer = membership.NewRetirer(membership.Retirer{
		Ledger: r, Group: group, Log: c.cfg.Log, Submit: submit,
	})
	c.replacer = &membership.Replacer{ReplacerConfig: membership.ReplacerConfig{
		Ledger: r, Group: group, Submit: submit, Observe: c.observeNodes, Probe: c.probeJoiner,
		Secret: c.cfg.Secret, Endorse: c.cfg.Endorse, Now: c.cfg.Now, Log: c.cfg.Log,
	}}
}

// Run keeps the channels in step with the table of nodes, completes retirements, replaces dead
// nodes as members allow, and notices this node's own removal, until ctx ends. It must be called
// after AttachReplica, when Config.Ledger returns the replica.
func (c *Cluster) Run(ctx context.Context) {
	var work sync.WaitGroup
	for _, f := range []func(context.Context){
		c.retirer.Run, c.replacer.Run, c.monitorContact, c.probeWhileIsolated, c.pruneRetired,
		c.endUsedOverlaps,
	} {
		work.Go(func() { f(ctx) })
	}
	c.Channels.syncPeers(ctx)
	work.Wait()
}

// OnSignatureCommitted must be called for each committed signature transaction. It reports whether
// this node became the primary, stopped being it, or was elected again since the last one. A new
// primary then completes the retirements that an earlier one began.
func (c *Cluster) OnSignatureCommitted() (changed bool) {
	r := c.cfg.Ledger()
	if changed = r != nil && c.updatePrimaryView(r); changed {
		c.wakeRetirer()
		c.WakeExpiry() // the primary watches more certificates
	}
	return changed
}

// raftRole is the part of consensus that updatePrimaryView needs.
type raftRole interface {
	CanReplicate() bool
	Term() ledger.View
}

// updatePrimaryView notes the view in which this node is the primary, 0 for none, and reports
// whether it has changed. A primary may lose and regain its role between two signatures.
func (c *Cluster) updatePrimaryView(r raftRole) (changed bool) {
	var view ledger.View
	if r.CanReplicate() {
		view = r.Term()
	}
	changed, c.primaryView = view != c.primaryView, view
	return changed
}

// wakeRetirer makes the primary check whether it can complete a retirement.
func (c *Cluster) wakeRetirer() {
	if c.cfg.Ledger() != nil {
		c.retirer.Wake()
	}
}

// OnGroupChange must be called when the group of voting nodes changes.
func (c *Cluster) OnGroupChange(consensus.Group) {
	c.Wake()
	c.wakeRetirer()
}

// Changes returns the changes of the voting nodes in a transaction, for consensus.
func Changes(ws ledger.WriteSet) []consensus.NodeChange {
	changes := membership.Changes(ws)
	if len(changes) == 0 {
		return nil
	}
	list := make([]consensus.NodeChange, len(changes))
	for i, c := range changes {
		list[i] = consensus.NodeChange{ID: c.RaftID, Voter: c.Voter()}
	}
	return list
}
