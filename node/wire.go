package node

import (
	"crypto/x509"
	"sync"

	"concordat/governance"
	"concordat/governance/certs"
	"concordat/governance/features"
	"concordat/governance/readers"
	"concordat/governance/recoverytx"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/cluster"
	"concordat/node/host/conditions"
	"concordat/node/serve/endpoints"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/serve/historical"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/storage/capacity"
	"concordat/node/storage/snapshots"
)

// wireEndpoints makes the frontends and the server, and connects them with the ledger.
func (n *Node) wireEndpoints() (err error) {
	o := &n.opts
	lost := func() ledger.Seqno { return n.cluster.Lost().Last.Seqno }
	reader := n.newHistoryReader()
	n.history = historical.New(historical.Config{
		Reader: reader, Committed: n.cluster.Committed, LostThrough: lost,
		SoftLimit: n.historyCacheSize(), Now: o.Now,
		Identities: historical.NewIdentities(historical.IdentitiesConfig{
			State: n.cluster.Begin, Service: n.id.serviceIssuer, Read: reader.Public,
			Rand: o.Random, Certified: n.certificates.certified.Load,
		}),
	})
	files := &snapshots.Files{
		Dir: o.resolvePath(o.Config.Snapshots.Directory), Downloads: &n.downloads,
	}
	n.snapshots = snapshots.NewMaker(snapshots.Config{
		Files: files, Ledger: snapshotLedger{n}, Secrets: n.secrets, Log: o.Log,
		HasFreeSpace: n.hasFreeSpace, Copies: o.Config.Snapshots.Backup.Enabled,
	})
	n.index = index.New(index.Config{
		Dir: o.stateDir(indexDir), Committed: n.cluster.Committed, Read: n.history.Writes,
		Log: o.Log, LostThrough: lost, AwaitSpace: n.awaitStateSpace, Disk: &n.stateDisk,
		IsSealed: n.recovery.InProgress,
	})
	n.scrubber = n.newScrubber()
	n.backup.SignedAt, n.backup.CommittedAt = n.history.SignedAt, n.history.CommittedAt
	n.backup.IsMember = n.isMember
	n.disks = capacity.New(capacity.Config{
		Dirs: o.watchedDirs(), Limits: capacity.Limits{
			Warning: o.Config.Ledger.FreeWarning.Bytes, Reserve: o.Config.Ledger.FreeReserve.Bytes,
		}, Read: o.readDisk,
		IsStalled: func() bool { return n.currentReplica().DiskFull() }, Voters: n.cluster.Voters,
		FetchReport: n.cluster.FetchDiskReport, ID: n.ID(), Now: o.Now, Log: o.Log,
	})
	config := n.endpointsConfig(files)
	config.ServiceKeys = n.serviceKeys
	if n.endpoints, err = endpoints.New(config); err != nil {
		return err
	}
	n.server = server.NewServer(server.Config{
		Handler: n.endpoints.Handle, RefuseBody: n.endpoints.RefuseBody, Log: o.Log,
		OnFull: func() {
			n.conditions.Refused(conditions.Route{}, frontend.CodeSessionCapExhausted)
		},
		ForcesHybrid: n.newHybridOverride(),
		DemandsTLS13: func() bool {
			return n.currentReplica() != nil && config.Frontend.IsFullyClosed()
		},
	})
	n.wireConditions()
	return nil
}

// newHybridOverride returns the function by which the rule set_post_quantum overrides a host that
// has switched hybrid key exchange off. A node without a ledger has no private data to serve.
func (n *Node) newHybridOverride() func() bool {
	warn := sync.OnceFunc(func() {
		n.opts.Log.Warn("hybrid_key_exchange is false, which has no effect under the members' rule set_post_quantum: remove that key")
	})
	return func() bool {
		r := n.currentReplica()
		if r == nil {
			return false
		}
		tx := r.Begin()
		defer tx.Release()
		if !governance.IsPostQuantum(tx) {
			return false
		}
		warn()
		return true
	}
}

func (n *Node) newHistoryReader() historical.Reader {
	return historical.Reader{
		Source: &n.cluster.LedgerReader, Secrets: n.secrets, ViewAt: n.cluster.ViewAt,
		NewestSecretRow: n.cluster.NewestSecretRow, Archive: n.archive, Lacks: n.lacksEntry,
		OnFailure: n.suspectEntry,
	}
}

// serviceKeys returns the key of the open service, and those of the services before it.
func (n *Node) serviceKeys() ([][]byte, error) {
	reader := n.newHistoryReader()
	tx := n.state.Begin()
	defer tx.Release()
	return recoverytx.ServiceKeys(tx, func(seqno ledger.Seqno) (ledger.WriteSet, error) {
		if seqno <= n.cluster.Lost().Last.Seqno {
			return nil, nil
		}
		return reader.Public(seqno)
	})
}

// endpointsConfig returns the configuration of the endpoints. Governance and applications open when
// the ledger says so and this node has caught up with it.
func (n *Node) endpointsConfig(files *snapshots.Files) endpoints.Config {
	o := &n.opts
	chunks := snapshots.NewChunks(o.resolvePath(o.Config.Ledger.Directory))
	chunks.Archives = o.archiveDirs()
	begin := func() *kv.Tx { return n.state.Begin() } // the state is opened later
	return endpoints.Config{
		Frontend: frontend.Config{
			Ledger: func() frontend.Ledger {
				r := n.currentReplica()
				if r == nil {
					return nil
				}
				return n.recovery.Guard(endpoints.Ledger{Replica: r})
			},
			Topology: n.cluster, Forwarder: n.cluster, Interfaces: n.rpc.Rules(),
			MaxUncommitted: o.Config.Consensus.MaxUncommitted, DiskFull: n.disks.RefusesWrites,
			Budget: n.budget, Writes: n.writes, Erasure: n.keyring, Conditions: &n.conditions,
			Receipts: n.history.Receipts, Log: o.Log, Observe: o.Observe,
			IsFullyClosed:    readers.WatchFullyClosed(begin),
			CompactResponses: features.WatchFormat(begin, features.CompactResponses),
			Welcome: endpoints.Welcome(n.rpc.Published, n.serviceCert.Load,
				func(i *server.Interface) *x509.Certificate { return n.server.Certificate(i) }),
		},
		Node: operatorView{n, n.cluster, n.recovery}, Cluster: n.cluster, Governance: n.gov,
		Verifiers: n.verifiers, History: n.history, Index: n.index, Boot: n.bootEndpoints(),
		Files: &operator.FileStore{
			Snapshots: files, Ledger: chunks, Published: n.rpc.Published,
			Entries: n.readCommittedEntries, IsOnlyArchived: n.isOnlyArchived,
		},
		Version: o.Version, LedgerMetrics: &n.measured, Settings: o.Config, Folder: o.configDir(),
		GovernanceOpen: func() bool {
			return n.certificates.endorsed.Load() && n.currentReplica() != nil
		},
		Timeline:     &n.timeline,
		AppOpen:      n.isAppOpen,
		Keyring:      n.keyring,
		HasFreeSpace: n.hasFreeSpace,
		Unsealing:    func() bool { return n.stage.Load() == operator.ReadingPrivateLedger },
		Approvals:    n.recovery.ApprovalStatus,
		Readiness:    n.readiness,
		Endpoints:    o.AppEndpoints, App: o.App, Builtins: o.Builtins, NodeID: n.ID(),
		Program: answer.App{
			Kind: answer.KindProgram, Measurement: n.id.claims.Measurement,
			HostData: n.id.claims.HostData,
		},
		COSE: func() (string, string) {
			return n.signer.cose.Issuer, n.signer.cose.Subject
		},
		KeyRefreshInterval: o.Config.JWT.RefreshInterval.Duration, Random: o.Random, Now: o.Now,
		Log: o.Log,
	}
}

// isAppOpen reports whether the service is open, and this node has its whole state.
func (n *Node) isAppOpen() bool {
	return n.appOpen.Load() && n.currentReplica() != nil && !n.recovery.InProgress()
}

// channelDays is the validity of the certificate on channels between nodes. It can be long, because
// the key ends with the process and each connection proves it again.
const channelDays = 3650

func (n *Node) clusterConfig() cluster.Config {
	c := n.opts.Config
	tick, _, _ := raftTicks(&c.Consensus)
	return cluster.Config{
		Key: n.id.node, Evidence: n.id.evidence,
		Window:        certs.NewValidity(n.opts.Now(), channelDays),
		Verifiers:     n.peerVerifiers,
		JoinVerifiers: n.verifiers, Secret: n.secretInForce, Endorse: n.endorseCSR,
		Issuer:   n.id.serviceIssuer,
		Endorsed: n.signer.endorsed.newest, SelfSigned: n.certificates.servedSelfSigned,
		Ledger: n.currentReplica, Service: n.serviceCert.Load, Open: n.appOpen.Load,
		Recovery: cluster.Recovery{
			Unproven: n.recovery.Unproven, Creates: n.recovery.IsInitiator,
			Sealed: n.recovery.InProgress,
		},
		Files: cluster.Files{Ledger: append([]string{n.opts.resolvePath(c.Ledger.Directory)},
			n.opts.archiveDirs()...), Snapshots: n.opts.snapshotDirs(),
			Downloads: &n.downloads},
		Archive: n.archive, Handshakes: n.opts.Limits.Handshakes,
		Storage:   operatorView{Node: n}.Storage,
		HasDamage: func() bool { return n.scrubber.HasLedgerDamage() }, Suspect: n.suspectEntry,
		Models:  func() cluster.Models { return n.endpoints.Models() },
		Keyring: func() cluster.Keyring { return n.keyring },
		Backfills: (c.Command.Type == "Join" || n.opts.isAuto()) &&
			c.Command.Join.FetchLedger,
		ArchivedExternally: !c.Command.Join.FetchLedger,
		Majority:           c.LedgerSignatures.Majority, MLDSA: c.LedgerSignatures.MLDSA,
		Tick: tick, ElectionTimeout: c.Consensus.ElectionTimeout.Duration, Random: n.opts.Random,
		Now: n.opts.Now, Log: n.opts.Log, Fatal: n.reportRemoval, FreesSeat: n.opts.freesSeat(),
	}
}

// secretInForce returns the start of the ledger secret in force, for a node that is trusted now.
func (n *Node) secretInForce(tx *kv.Tx) (ledger.Seqno, error) {
	link, err := n.gov.CurrentSecret(tx)
	return link.Start, err
}

// endorseCSR returns a certificate of the service for a node's request.
func (n *Node) endorseCSR(csr string, days int) ([]byte, error) {
	issuer, err := n.id.serviceIssuer()
	if err != nil {
		return nil, err
	}
	return keys.EndorseNode(n.opts.Random, []byte(csr), issuer,
		certs.NewValidity(n.opts.Now(), days))
}
