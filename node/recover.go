package node

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"

	"concordat/consensus"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/recovery"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/serve/endpoints/operator"
)

// privateDir is the folder in ledger.state_directory for the private state while it is read.
const privateDir = "private"

func (n *Node) recoveryConfig() recovery.Config {
	c := recovery.Config{
		NodeID: n.ID(), SPKI: n.id.node.SPKI(), Encryption: n.id.encryption, Claims: n.id.claims,
		Gov: n.gov, PrivateDir: n.opts.stateDir(privateDir), Log: n.opts.Log,
		Ledger: n.currentReplica, Open: n.appOpen.Load, Fatal: n.reportFatal,
		Evidence: n.peerVerifiers,
	}
	if dir := n.opts.previousSealedDir(); dir != "" {
		c.Sealed = &recovery.Vault{Dir: dir, Sealer: n.opts.Sealer}
	}
	return c
}

// recoveryStarter starts a node that begins a recovery. It makes a new service, as genesisStarter
// does.
type recoveryStarter struct {
	genesisStarter
	publicRecovery *recovery.PublicRecovery
}

// prepareRecovery reads the certificate of the old service, which the operator named, and makes the
// identity of the new one.
func (r *recoveryStarter) prepareRecovery() error {
	const what = "command.recover.previous_service_identity_file"
	c := &r.opts.Config.Command.Recover
	text, err := r.opts.configDir().ReadText(what, c.PreviousIdentity,
		"name the certificate of the service whose ledger is recovered")
	if err != nil {
		return err
	}
	named, err := keys.ParseCertsPEM(text)
	if err != nil {
		return fmt.Errorf("%s: %s: %w: name the certificate of the service whose ledger is recovered", what, c.PreviousIdentity, err)
	}
	unattended, err := r.unattendedRules()
	if err != nil {
		return err
	}
	start, err := r.makeSuccessor(recovery.ChoosePrevious(named,
		r.opts.resolvePath(r.opts.Config.Ledger.Directory), r.opts.archiveDirs(),
		r.opts.snapshotDirs()))
	if err != nil {
		return err
	}
	start.Unattended = unattended
	r.publicRecovery = r.recovery.Begin(start)
	return r.openState()
}

// makeSuccessor makes the identity of the new service. It comes before the ledger's files are
// changed, so that a mistake leaves them as they are.
func (r *recoveryStarter) makeSuccessor(previous *x509.Certificate) (s recovery.Inputs, err error) {
	options, err := r.opts.identityOptions(r.rpc.Hosts())
	if err != nil {
		return s, err
	}
	options.serviceSubject = previous.Subject.String()
	options.serviceDays = int(r.opts.Config.Command.Recover.CertDays)
	if err := r.makeService(options); err != nil {
		return s, err
	}
	s, err = r.recoveryInputs()
	s.Previous = previous
	return s, err
}

// unattendedRules returns how this node may reopen the service without members, nil if it may not.
func (r *recoveryStarter) unattendedRules() (*boot.Unattended, error) {
	e := r.opts.Config.Election()
	if e == nil {
		return nil, nil
	}
	for _, l := range r.rpc {
		if slices.Contains(e.Own, l.Published) {
			return &boot.Unattended{
				Address: l.Published, Addresses: e.Addresses, RetryDelay: e.Retry,
				Timeout: e.Failover, Minority: e.Minority,
			}, nil
		}
	}
	return nil, fmt.Errorf("%s: %v: this node's published address is not there: name it", e.OwnKey, e.Own)
}

// recoveryInputs collects what the recovery starts with.
func (r *recoveryStarter) recoveryInputs() (s recovery.Inputs, err error) {
	l := &r.opts.Config.Ledger
	s = recovery.Inputs{
		ServiceCert: string(r.id.service.cert), EndorsedCert: string(r.id.service.endorsed),
		Dir: r.opts.resolvePath(l.Directory), Archives: r.opts.archiveDirs(),
		NoSync:    l.Sync == "none",
		Snapshots: r.opts.snapshotDirs(),
		Accept:    r.id.checkTCBAccepted, OnSnapshotLoaded: r.onSnapshotLoaded,
		SetCOSEIdentity: r.setCOSEIdentity,
		BelowFloor:      r.id.checkFloor(r.opts.Config.Attestation.SNPFloor),
	}
	if s.Node, err = r.buildNodeInfo(); err != nil {
		return s, err
	}
	s.Node.Status = tables.NodeTrusted
	if s.ServiceData, err = r.opts.configDir().ReadJSON("service_data_json_file",
		r.opts.Config.ServiceDataFile); err != nil {
		return s, err
	}
	s.Trust, err = r.id.initialTrust(r.opts.Config.Attestation.IntelTCB)
	return s, err
}

// setCOSEIdentity takes over the issuer and subject that the old service signed with.
func (r *recoveryStarter) setCOSEIdentity(issuer, subject string) {
	s := r.id.service
	s.cose.Issuer, s.cose.Subject = issuer, subject
	r.signer.cose.Issuer, r.signer.cose.Subject = issuer, subject
}

// startRecovery starts the recovery in the background. Meanwhile the node serves what needs no
// ledger.
func (r *recoveryStarter) startRecovery() error {
	r.stage.Store(operator.ReadingPublicLedger)
	r.server.SetNotice(lineage.NoticePath, r.recovery.Notice)
	r.goBackground(func(ctx context.Context) {
		if err := r.recoverPublic(ctx); err != nil && ctx.Err() == nil {
			r.reportFatal(err)
		}
	})
	return nil
}

// recoverPublic reads the public part of the ledger and makes a new service after it.
func (r *recoveryStarter) recoverPublic(ctx context.Context) error {
	read, err := r.publicRecovery.ReadPublic(ctx)
	if err != nil {
		return err
	}
	r.cluster.SetStartupSeqno(r.publicRecovery.StartupSeqno(read))
	last := read.Origin.Last
	err = r.startReplica(read.Origin, read.Files, func(replica *consensus.Replica) error {
		return r.publicRecovery.SubmitFirstEntry(replica, read)
	})
	if err != nil {
		return err
	}
	r.opts.Log.Info("recovery: the public ledger is read, and a new service continues after it; members open it next", "last_signed", last.String())
	r.stage.Store(operator.PartOfPublicNetwork)
	return r.publicRecovery.Reopen(ctx, last)
}

// recoverPrivate waits for the old ledger secrets, then reads the private part of the ledger into
// the state.
func (n *Node) recoverPrivate(ctx context.Context) {
	if !n.recovery.AwaitSecrets(ctx) {
		return
	}
	n.stage.Store(operator.ReadingPrivateLedger)
	if err := n.recovery.ReadPrivate(ctx); err != nil {
		if ctx.Err() == nil {
			n.reportFatal(err)
		}
		return
	}
	n.stage.Store(operator.PartOfNetwork)
	n.index.Anew() // so far it has only public maps
	n.opts.Log.Info("recovery: the private ledger is read; this node is part of the service")
	n.startFullStateJobs()
	n.recovery.OpenService(ctx)
}
