package node

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/cluster/join"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/transfer"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/storage/snapshots"
)

// joinStarter starts a node that joins a service.
type joinStarter struct {
	*Node
	target string // the node to ask
	joiner *transfer.Joiner
	given  []*x509.Certificate // of the operator's file; none if the node has found its service
}

// prepareJoin reads what a joining node needs before its request.
func (j *joinStarter) prepareJoin() error {
	const what = "command.service_certificate_file"
	text, err := j.opts.configDir().ReadText(what, j.opts.Config.Command.ServiceCert,
		"copy the service's certificate there (GET /node/network shows it)")
	if err != nil {
		return err
	}
	j.given, err = keys.ParseCertsPEM(text)
	if err != nil {
		return fmt.Errorf("%s: %s: %w: copy the service's certificate there", what,
			j.opts.Config.Command.ServiceCert, err)
	}
	j.serviceCert.Store(j.given[0])
	// before the members are asked to trust a node that cannot start
	if err := j.openState(); err != nil {
		return err
	}
	return j.makeJoiner()
}

// makeJoiner needs the certificate of the service, and the state.
func (j *joinStarter) makeJoiner() error {
	if _, err := j.encodeJoinRequest(nil); err != nil {
		return err
	}
	c, err := j.joinerConfig()
	j.joiner = transfer.NewJoiner(c)
	return err
}

func (j *joinStarter) encodeJoinRequest(startup *ledger.Seqno) ([]byte, error) {
	info, err := j.buildNodeInfo()
	if err != nil {
		return nil, err
	}
	warrant, err := j.operator.Sign(j.opts.Random,
		keys.CertKeyID(j.serviceCert.Load()), j.ID(), &info)
	if err != nil {
		return nil, err
	}
	return j.id.handover.Encode(&info, startup, warrant)
}

// startJoin starts joining in the background. Meanwhile the node serves what needs no ledger.
func (j *joinStarter) startJoin() error {
	j.stage.Store(operator.Pending)
	j.server.SetNotice(lineage.NoticePath, j.recovery.Notice)
	j.goBackground(func(ctx context.Context) {
		if err := j.runJoin(ctx); err != nil && ctx.Err() == nil {
			j.reportFatal(err)
		}
	})
	return nil
}

// joinerConfig returns the configuration of the transfer.Joiner.
func (j *joinStarter) joinerConfig() (transfer.Config, error) {
	c, l := &j.opts.Config.Command.Join, &j.opts.Config.Ledger
	self, err := j.id.tlsCertificate(j.id.selfSigned)
	if err != nil {
		return transfer.Config{}, err
	}
	return transfer.Config{
		JoinConfig: join.Config{
			Target: j.target, Identity: *self, RetryDelay: c.Retry.Duration,
			FollowRedirect: c.FollowRedirect, Auto: j.opts.isAuto(), Log: j.opts.Log,
		},
		Request: j.encodeJoinRequest,
		OnPending: func(ctx context.Context, c join.Config, target string) {
			j.invitation.Write(ctx, c, target, j.ID(), j.peer.Published)
		},
		NodeID: j.ID(), Service: j.serviceCert.Load, Cluster: j.cluster, Archive: j.archive,
		Dir: j.opts.resolvePath(l.Directory), Archives: j.opts.archiveDirs(),
		NoSync:       l.Sync == "none",
		HasFreeSpace: j.hasFreeSpace,
		Snapshots: snapshots.Chooser{
			Dirs: j.opts.snapshotDirs(), MaxSize: int64(c.FetchMax.Bytes),
			SizeKey:  "command.join.fetch_snapshot_max_size",
			SpareDir: j.opts.stateDir(""),
			Attempts: int(min(c.FetchAttempts, maxFetchAttempts)),
			Interval: c.FetchInterval.Duration, Log: j.opts.Log,
		},
		Fetch: c.FetchSnapshot, State: j.state, Rekeys: j.rekeys,
		Loaded: func(sealed *snapshots.Loaded) {
			j.onSnapshotLoaded()
			j.recovery.SetStartSnapshot(sealed)
		}, Log: j.opts.Log, Now: j.opts.Now,
	}, nil
}

// maxFetchAttempts keeps the number within an int on every platform.
const maxFetchAttempts = 1 << 20

// runJoin does everything from the request to the node's part in consensus.
func (j *joinStarter) runJoin(ctx context.Context) error {
	if j.archive != nil {
		joining, stop := context.WithCancel(ctx)
		defer stop()
		j.goBackground(func(context.Context) { j.pollArchive(joining) })
	}
	if len(j.given) > 0 {
		service, err := join.ChooseService(ctx, j.joiner.JoinConfig, j.given)
		if err != nil {
			return err
		}
		j.serviceCert.Store(service)
	}
	j.recovery.PublishLineage(j.serviceCert.Load(), j.joiner.Dir, j.joiner.Archives)
	response, err := j.joiner.Join(ctx)
	if err != nil {
		return err
	}
	j.invitation.ClearFormer()
	a, err := j.id.handover.ParseResponse(response.Body, keys.CertKeyID(j.serviceCert.Load()),
		j.ID())
	if err != nil {
		return fmt.Errorf("joining at %s: %w", response.Target, err)
	}
	if err := j.installNetworkInfo(a.Network); err != nil {
		return fmt.Errorf("joining at %s: %w", response.Target, err)
	}
	j.opts.Log.Info("the service trusts this node; catching up with its ledger",
		"service_status", string(a.Network.ServiceStatus))
	result, err := j.joiner.CatchUp(ctx, response.Target, a.Network)
	if err != nil {
		return err
	}
	j.cluster.SetStartupSeqno(result.Startup)
	if err := j.startReplica(result.Origin, result.Files, nil); err != nil {
		return err
	}
	j.cluster.AwaitPrimary(ctx)
	if j.recovery.InProgress() && !j.recovery.ProbeOrigin(ctx) {
		j.goBackground(j.recovery.PollOrigin)
	}
	j.finishJoin(result.Startup, result.Origin.Last.Seqno, a.Network.PublicOnly)
	return nil
}

// installNetworkInfo installs the secrets and the identity of the service that trusts it.
func (j *joinStarter) installNetworkInfo(s *membership.Network) error {
	if s == nil {
		return errors.New("the answer makes this node trusted, but says nothing about the service")
	}
	cert, err := keys.ParseCertPEM([]byte(s.ServiceCert))
	if err != nil {
		return err
	}
	if keys.CertKeyID(cert) != keys.CertKeyID(j.serviceCert.Load()) ||
		s.ServiceKey.ID() != keys.CertKeyID(cert) {
		return errors.New("the answer comes with the identity of another service than the certificate that this node was given")
	}
	for _, link := range s.Secrets {
		if err := j.secrets.Add(link.Start, link.Secret, link.PreviousStored); err != nil {
			return err
		}
	}
	j.secrets.MarkFinal() // the node was trusted after them
	identity := &serviceIdentity{
		key: s.ServiceKey, cert: []byte(s.ServiceCert), endorsed: []byte(s.Endorsed),
	}
	if s.COSE != nil {
		identity.cose.Issuer, identity.cose.Subject = s.COSE.Issuer, s.COSE.Subject
	}
	j.setServiceIdentity(identity, cert)
	j.signer.endorsed.reset(identity.endorsed)
	if s.PublicOnly {
		j.recovery.EnterPublicOnly(s.LastRecovered)
	}
	return nil
}

// finishJoin ends joining: the node takes part in consensus. While the service is being recovered,
// it has only the public part of the ledger.
func (j *joinStarter) finishJoin(startup, end ledger.Seqno, publicOnly bool) {
	stage := operator.PartOfNetwork
	if publicOnly {
		stage = operator.PartOfPublicNetwork
	}
	j.stage.CompareAndSwap(operator.Pending, stage) // the private part may be on its way
	if startup > 0 && j.opts.Config.Command.Join.FetchLedger {
		j.goBackground(j.backfillLedger)
	}
	j.opts.Log.Info("this node is part of the service", "seqno", end, "snapshot", startup,
		"public_only", publicOnly)
}

// backfillLedger fetches the ledger before the snapshot that the node started from. It does not
// wait until a recovered service is open: members may first remove the only node with that ledger.
func (j *joinStarter) backfillLedger(ctx context.Context) {
	from, err := j.backfillSource(ctx)
	if err == nil && j.joiner.Backfill(ctx, from, j.currentReplica().Adopt) == nil {
		j.cluster.MarkBackfilled()
	}
}
