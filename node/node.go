// Package node runs one node, from its configuration to its end. It makes the node's identity,
// starts, joins or recovers a service, connects the packages below, listens, and stops in order.
//
// A Node owns its identity (identity.go), the replica and the state of the ledger, the HTTP
// servers, and the files that it writes for operators (outputs.go). Packages below get all settings
// from here: they read no configuration file, flag or environment variable.
//
// Goroutines: one for each listening interface (the server's, ended by Close), those that
// Node.goBackground starts and shutdownComponents waits for (joining, the other nodes, the expiry
// of certificates, token keys), and those of consensus and ledger/kv, which their package comments
// list.
package node

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"concordat/consensus"
	"concordat/governance"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/store"
	"concordat/node/attest"
	"concordat/node/cluster"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/join"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/host/budget"
	"concordat/node/host/conditions"
	"concordat/node/host/outputs"
	"concordat/node/serve/admission"
	"concordat/node/serve/endpoints"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/serve/historical"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/serve/timeline"
	"concordat/node/storage/archive"
	"concordat/node/storage/capacity"
	"concordat/node/storage/keyrings"
	"concordat/node/storage/scrub"
	"concordat/node/storage/snapshots"
)

// Node is one running node.
type Node struct {
	opts Options
	id   *nodeIdentity
	// budget divides the memory of the process.
	budget *budget.Budget
	// writes admits writes by the time that their commit will take.
	writes *admission.Gate

	verifiers     attest.Registry // whose evidence this node can verify
	peerVerifiers attest.Registry // the same, of nodes that joined before

	peer  *endpoints.PeerListener
	rpc   endpoints.Listeners
	files outputs.Files
	// invitation writes the proposal by which members trust this node; nil if it writes none.
	invitation *join.Invitation
	// operator signs for this node when it asks to join; nil if the configuration names none.
	operator *membership.Operator

	state        *kv.Store
	stateDisk    store.Disk // of the state and the index
	secrets      *secret.Chain
	signer       *rootSigner
	certificates *certManager
	rekeys       *governance.Rekeys
	gov          *governance.Node
	// cluster connects this node with the other nodes.
	cluster *cluster.Cluster
	// serviceCert is a certificate of the service. A newer one has the same key, and may come while
	// other nodes already connect.
	serviceCert atomic.Pointer[x509.Certificate]
	// replica is nil until the node takes part in consensus. It is set after the identity of the
	// service, so that a goroutine that sees the replica also sees the whole identity.
	replica atomic.Pointer[consensus.Replica]

	endpoints  *endpoints.Set
	history    *historical.Cache
	archive    *archive.Archive // nil without ledger.archive_url
	index      *index.Index
	scrubber   *scrub.Scrubber
	conditions conditions.List
	timeline   timeline.Timeline
	backup     scrub.Backup
	rekeyer    *cluster.Rekeyer
	keyring    *keyrings.Keeper
	// snapshots writes this node's snapshots.
	snapshots *snapshots.Maker
	// downloads are those of snapshots from this node. fetchTurn is snapshots.Chooser.Turn.
	downloads snapshots.Downloads
	fetchTurn sync.Mutex
	server    *server.Server
	measured  endpoints.LedgerMetrics
	// disks watches the free space of the disks, and says whose writes to refuse.
	disks      *capacity.Monitor
	work       workMonitor
	opposition opposition
	// recovery is this node's part in the recovery of a service.
	recovery *recovery.Recovery
	// secretSealer seals ledger secrets for this machine; nil if that is not configured.
	secretSealer *recovery.SecretSealer

	// boot decides what the node does; nil unless command.type is Auto.
	boot *boot.Boot
	// readiness reports whether the service would come back by itself.
	readiness *readiness.Monitor
	// dropped has the files here that a recovery left out; nil until findDropped has looked.
	dropped atomic.Pointer[[]lineage.Dropped]

	// stage is the node's state, as operators see it. It begins as Initialized and only moves
	// forward:
	//
	//	Start:   PartOfNetwork
	//	Join:    Pending -> PartOfNetwork
	//	Recover: ReadingPublicLedger -> PartOfPublicNetwork -> ReadingPrivateLedger -> PartOfNetwork
	//
	// A node that joins a recovery goes from Pending to PartOfPublicNetwork, or straight to
	// ReadingPrivateLedger if it gets the old secrets first.
	stage atomic.Value // operator.State

	// Written by commit hooks, read by any goroutine.
	appOpen    atomic.Bool
	stopNotice atomic.Bool

	failed   chan error // holds the first fatal error
	stopOnce sync.Once
	// ctx ends with the node; background counts what runs until then.
	ctx        context.Context
	cancel     context.CancelFunc
	background sync.WaitGroup
}

// Start starts a node. When it returns, the output files are written and all interfaces listen. A
// node that starts a new service has sequenced the genesis transaction. A node that joins or
// recovers one goes on with that in the background, and shows its state in GET /node/state.
func Start(o Options) (*Node, error) {
	if err := o.validateStart(); err != nil {
		return nil, err
	}
	n := &Node{opts: o, budget: budget.New(budget.ProcessPlan()), failed: make(chan error, 1)}
	n.writes = frontend.NewWriteGate(o.Config.Consensus.MaxUncommitted)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.stage.Store(operator.Initialized)
	if err := n.start(); err != nil {
		return nil, errors.Join(err, n.shutdownComponents(context.Background()),
			n.files.Cleanup(n.replica.Load() != nil))
	}
	return n, nil
}

func (n *Node) start() error {
	n.startFolderProbes()
	begin, then := (&genesisStarter{Node: n}).createService, func() error { return nil }
	switch n.opts.Config.Command.Type {
	case "Join":
		j := &joinStarter{Node: n, target: n.opts.Config.Command.Join.Target}
		begin, then = j.prepareJoin, j.startJoin
	case "Recover":
		r := &recoveryStarter{genesisStarter: genesisStarter{Node: n}}
		begin, then = r.prepareRecovery, r.startRecovery
	case "Auto":
		a := &autoStarter{Node: n}
		begin, then = a.prepareBoot, a.startBoot
	}
	for _, step := range []func() error{
		n.initComponents, begin, n.opts.makeFolders, n.writeOutputs, n.startServers, then,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// initComponents makes what every node has, whether it starts, joins or recovers a service:
// addresses, an identity of its own, and frontends that have no ledger yet.
func (n *Node) initComponents() (err error) {
	if n.rpc, n.peer, err = endpoints.Bind(n.opts.Config, n.budget.Plan.Requests); err != nil {
		return err
	}
	n.rpc.FitSessions(n.opts.Limits.FitSessions)
	n.stateDisk.TablesPerBase = n.opts.Limits.TablesPerStore
	options, err := n.opts.identityOptions(n.rpc.Hosts())
	if err != nil {
		return err
	}
	if n.id, err = newIdentity(n.opts.Random, n.opts.Now(), options, n.opts.Platform); err != nil {
		return err
	}
	if err := n.opts.detachPlatform(); err != nil {
		return err
	}
	if n.operator, err = n.opts.loadOperator(); err != nil {
		return err
	}
	n.verifiers = cluster.Verifiers(n.id.evidence.Format, n.opts.Now)
	n.peerVerifiers = cluster.JoinedVerifiers(n.id.evidence.Format, n.opts.Now)
	maps.Copy(n.verifiers, n.opts.Verifiers)
	maps.Copy(n.peerVerifiers, n.opts.Verifiers)
	if n.id.claims, err = n.verifiers.Verify(n.id.evidence); err != nil {
		return fmt.Errorf("other nodes would refuse this one: %w", err)
	}
	if err := n.reviewFirmware(); err != nil {
		return err
	}
	n.secrets = &secret.Chain{}
	n.rekeys = &governance.Rekeys{Secrets: n.secrets, NodeID: n.ID(), Key: n.id.encryption}
	n.gov = &governance.Node{
		Secrets: n.secrets, Rekeys: n.rekeys, Rand: n.opts.Random, Now: n.opts.Now,
	}
	n.recovery = recovery.New(n.recoveryConfig())
	n.rekeyer = cluster.NewRekeyer(n.gov.RenewSecret, n.opts.Log)
	if dir := n.opts.resolvePath(n.opts.Config.Output.Sealed); dir != "" {
		n.secretSealer = recovery.NewSecretSealer(&recovery.Vault{Dir: dir, Sealer: n.opts.Sealer},
			n.recovery.NewestSecret, n.recovery.LatestSecret, n.opts.Log)
	}
	n.signer = &rootSigner{
		random: n.opts.Random, now: n.signatureTime, node: n.id.node, nodeID: n.ID(),
	}
	n.certificates = &certManager{
		id: n.id, signer: n.signer, random: n.opts.Random,
		options: func() (identityOptions, error) {
			return n.opts.identityOptions(n.rpc.Hosts())
		},
		servesSelfSigned: n.rpc.ServesSelfSigned(), fatal: n.reportFatal, now: n.opts.Now,
	}
	n.archive = n.openArchive()
	if n.cluster, err = cluster.New(n.clusterConfig()); err != nil {
		return err
	}
	n.gov.ChecksFeatures = true
	n.recovery.Cluster = n.cluster
	n.readiness = n.newReadinessMonitor()
	n.keyring = n.newKeyringKeeper()
	if err := n.wireEndpoints(); err != nil {
		return err
	}
	n.certificates.server = n.server
	return n.certificates.serveSelfSigned(n.id.selfSigned)
}

// goBackground runs f until it returns; ctx ends with the node.
func (n *Node) goBackground(f func(ctx context.Context)) {
	n.background.Add(1)
	go func() {
		defer n.background.Done()
		f(n.ctx)
	}()
}

// setServiceIdentity sets the keys of the service, which this node made or got.
func (n *Node) setServiceIdentity(s *serviceIdentity, cert *x509.Certificate) {
	n.id.service = s
	n.serviceCert.Store(cert)
	n.gov.ServiceKey, n.signer.service = s.key, s.key
	n.signer.cose.Issuer, n.signer.cose.Subject = s.cose.Issuer, s.cose.Subject
	if n.secretSealer != nil {
		n.goBackground(n.secretSealer.RunEarly)
	}
}

// startReplica starts consensus after an origin, and lets the frontends use it. The writer is for a
// node that has ledger files already; it is nil for a new service. begin, unless nil, writes the
// first entry before a frontend can write one.
func (n *Node) startReplica(origin consensus.Origin, files *chunk.Writer,
	begin func(*consensus.Replica) error) error {
	c := n.replicaConfig(n.opts.Config, n.secrets)
	c.Origin, c.Ledger = origin, files
	replica, err := consensus.Start(c)
	if err != nil {
		return fmt.Errorf("ledger.directory: %w", err)
	}
	if begin != nil {
		if err := begin(replica); err != nil {
			return errors.Join(err, replica.Stop(n.ctx))
		}
	}
	n.cluster.AttachReplica(replica)
	n.replica.Store(replica)
	if n.appOpen.Load() {
		replica.EndRecovery() // the hook ran while there was no replica
	}
	n.secretSealer.Wake() // a service that this node made has its first secret now
	n.startReplicaProbes()
	n.goBackground(n.disks.Run)
	n.goBackground(n.cluster.Run)
	n.goBackground(n.keyring.Run)
	n.goBackground(func(ctx context.Context) {
		n.recovery.AwaitProvenTables(ctx)
		n.endpoints.TokenKeys.Run(ctx, endpoints.KeyLedger{Replica: replica})
	})
	n.goBackground(func(ctx context.Context) {
		n.rekeyer.Run(ctx, endpoints.KeyLedger{Replica: replica})
	})
	if n.recovery.InProgress() {
		n.goBackground(n.recovery.OpenByApprovals)
		n.goBackground(n.recoverPrivate)
		return nil
	}
	n.startFullStateJobs()
	return nil
}

// startFullStateJobs starts the work that needs the whole state, with its private maps.
func (n *Node) startFullStateJobs() {
	n.goBackground(n.snapshots.Run)
	n.goBackground(n.findDropped)
	n.startBackgroundJobs()
	if n.secretSealer != nil {
		n.goBackground(n.secretSealer.Run)
	}
	n.goBackground(n.index.Run)
	n.goBackground(n.cluster.Cosign)
	n.goBackground(func(ctx context.Context) { n.endpoints.Run(ctx, n.state.Begin) })
}

// startServers starts the servers on the bound listeners.
func (n *Node) startServers() error {
	if !n.opts.isAuto() { // that one does not know its service yet
		n.listenToPeers()
	}
	n.rpc.Serve(n.server, n.reportFatal)
	return nil
}

// listenToPeers accepts the connections of other nodes.
func (n *Node) listenToPeers() {
	n.cluster.UseAgreedClock(n.endpoints.Scheduler.Clock.Now)
	n.cluster.Listen(n.peer, cluster.Backends{
		Frontend: n.endpoints, Disks: n.disks, TokenKeys: n.endpoints.TokenKeys,
		Origin: n.recovery.ServePeer, Readiness: func() any { return n.readiness.PeerReport() },
		Clock: func() any { return n.endpoints.Scheduler.Clock.Reading() },
	})
	n.goBackground(n.cluster.WatchCertificates)
}

// reportFatal records the first reason why the node cannot go on, for Failed.
func (n *Node) reportFatal(err error) {
	select {
	case n.failed <- err:
	default:
	}
}

// Failed returns a channel that yields the reason why the caller must stop the node.
func (n *Node) Failed() <-chan error { return n.failed }

// Notice tells the node that it will be stopped: it stops being ready.
func (n *Node) Notice() { n.stopNotice.Store(true) }

// CheckQuorum tells the other nodes that this one will stop. It returns an error if those that stay
// are no quorum.
func (n *Node) CheckQuorum(ctx context.Context) error {
	if n.replica.Load() == nil {
		return nil
	}
	return n.cluster.CheckQuorum(ctx)
}

// DeferStop tells the other nodes that this one stays for now, until the next CheckQuorum. It does
// nothing, and returns false, if the service is too small ever to go on without this node.
func (n *Node) DeferStop() bool { return n.replica.Load() != nil && n.cluster.DeferStop() }

// stopTimeout is how long Stop waits until the transactions that were acknowledged are committed.
const stopTimeout = 10 * time.Second

// Stop ends the node in order: first the requests, then the ledger, then the state.
func (n *Node) Stop() (err error) {
	n.stopOnce.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		err = errors.Join(n.shutdownComponents(ctx), n.files.Cleanup(n.replica.Load() != nil))
	})
	return err
}

// shutdownComponents stops and closes what was started so far.
func (n *Node) shutdownComponents(ctx context.Context) error {
	var errs []error
	if r := n.replica.Load(); r != nil {
		r.RefuseLeadership()
	}
	if n.server != nil {
		errs = append(errs, n.server.Close())
	}
	n.rpc.Close()
	n.cancel()
	n.background.Wait()
	if r := n.replica.Load(); r != nil {
		errs = append(errs, r.Stop(ctx)) // needs the channels, to make another node primary
	}
	if n.cluster != nil {
		errs = append(errs, n.cluster.Close())
	}
	if n.peer != nil {
		_ = n.peer.Close() // closed already, unless the start failed
	}
	if n.index != nil {
		errs = append(errs, n.index.Close())
	}
	if n.state != nil {
		errs = append(errs, n.state.Close())
	}
	if n.endpoints != nil {
		n.endpoints.Close()
	}
	return errors.Join(errs...)
}

// ID is the node's id.
func (n *Node) ID() string { return n.id.node.ID() }
