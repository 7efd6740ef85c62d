package node

import (
	"fmt"

	"concordat/consensus"
	"concordat/governance"
	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/node/cluster"
	"concordat/node/cluster/membership"
	"concordat/node/serve/endpoints/operator"
)

// genesisStarter starts a node that makes a new service.
type genesisStarter struct {
	*Node
	attempt uint64 // see tables.FoundingAttemptTable
}

// createService makes the service, with this node as its only one.
func (n *genesisStarter) createService() error {
	options, err := n.opts.identityOptions(n.rpc.Hosts())
	if err != nil {
		return err
	}
	if cose := n.opts.Config.Command.Start.COSE; cose != nil {
		options.cose = *cose
	}
	if err := n.makeService(options); err != nil {
		return err
	}
	genesis, err := n.buildGenesis()
	if err != nil {
		return err
	}
	if err := genesis.Check(); err != nil {
		return err
	}
	if err := governance.ValidateConstitution(n.ctx, genesis.Constitution); err != nil {
		return fmt.Errorf("command.start.constitution_files: %w", err)
	}
	first, err := secret.Generate(n.opts.Random)
	if err != nil {
		return err
	}
	if err := n.secrets.Add(1, first, nil); err != nil {
		return err
	}
	if err := n.openState(); err != nil {
		return err
	}
	if err := n.startReplica(consensus.Origin{}, nil, func(r *consensus.Replica) error {
		return submitGenesis(r, genesis, n.endpoints.Genesis)
	}); err != nil {
		return err
	}
	n.stage.Store(operator.PartOfNetwork)
	return nil
}

func (n *genesisStarter) makeService(o identityOptions) error {
	service, err := n.id.makeService(n.opts.Random, n.opts.Now(), o)
	if err != nil {
		return fmt.Errorf("making the service's identity: %w", err)
	}
	cert, err := keys.ParseCertPEM(service.cert)
	if err != nil {
		return err
	}
	n.setServiceIdentity(service, cert)
	n.signer.endorsed.reset(service.endorsed)
	return nil
}

// submitGenesis sequences the genesis transaction, with the claims digest of the application.
func submitGenesis(r *consensus.Replica, g *governance.Genesis,
	claims func(constitution string) ledger.Digest) error {
	tx := r.Begin()
	if err := g.Write(tx); err != nil {
		tx.Release()
		return err
	}
	var o consensus.SubmitOptions
	if claims != nil {
		o.Claims = claims(g.Constitution)
	}
	id, err := r.Submit(tx, o)
	if err != nil {
		return fmt.Errorf("writing the genesis transaction: %w", err)
	}
	if id != governance.GenesisID {
		return fmt.Errorf("the genesis transaction became %s instead of %s", id,
			governance.GenesisID)
	}
	return nil
}

// buildGenesis collects the content of the service's first transaction.
func (n *genesisStarter) buildGenesis() (*governance.Genesis, error) {
	o := &n.opts
	members, err := o.readMembers()
	if err != nil {
		return nil, err
	}
	text, err := o.readConstitution()
	if err != nil {
		return nil, err
	}
	serviceData, err := o.configDir().ReadJSON("service_data_json_file", o.Config.ServiceDataFile)
	if err != nil {
		return nil, err
	}
	info, err := n.buildNodeInfo()
	if err != nil {
		return nil, err
	}
	info.Status = tables.NodeTrusted
	operators, err := o.readOperators()
	if err != nil {
		return nil, err
	}
	signature, err := n.id.node.SignDigestDER(o.Random, tables.FounderDigest(n.id.service.key.ID()))
	if err != nil {
		return nil, err
	}
	trust, err := n.id.initialTrust(o.Config.Attestation.IntelTCB)
	if err != nil {
		return nil, err
	}
	if err := n.id.checkTCBAccepted(trust.IntelTCB[n.id.claims.Status]); err != nil {
		return nil, err
	}
	trust.TCB, err = n.id.foundingMinimums(o.Config.Attestation.SNPFloor)
	if err != nil {
		return nil, err
	}
	return &governance.Genesis{
		Members: members, Constitution: text, Config: o.serviceConfig(),
		ServiceCert: string(n.id.service.cert),
		ServiceData: serviceData, NodeID: n.id.node.ID(), Node: info,
		EndorsedCert: string(n.id.service.endorsed), Trust: trust, Operators: operators,
		FounderSignature: signature, Attempt: n.attempt, IsClosed: o.Config.Command.Start.Closed,
	}, nil
}

// readOperators returns the ids of the operators that get a founder's seat.
func (o *Options) readOperators() (ids []string, err error) {
	const remedy = "name the PEM certificate of an operator"
	for i, name := range o.Config.Command.Start.Operators {
		what := fmt.Sprintf("command.start.operator_certificate_files[%d]", i)
		text, err := o.configDir().ReadText(what, name, remedy)
		if err != nil {
			return nil, err
		}
		cert, err := keys.ParseCertPEM(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %s: %w: %s", what, name, err, remedy)
		}
		ids = append(ids, keys.CertID(cert.Raw))
	}
	return ids, nil
}

// initialTrust returns what may join the new service: this node's own code, and the platforms that
// its configuration names.
func (id *nodeIdentity) initialTrust(accepted map[string][]string) (governance.Trust, error) {
	t, err := cluster.InitialTrust(id.claims, id.evidence.SecurityPolicy)
	if err != nil {
		return t, err
	}
	if t.IntelTCB, err = cluster.AcceptedTCBRows(accepted); err != nil {
		return t, fmt.Errorf("attestation.intel_tcb_statuses: %w", err)
	}
	return t, nil
}

// checkTCBAccepted refuses to begin a service on a machine that could not join it.
func (id *nodeIdentity) checkTCBAccepted(row tables.AcceptedTCB) error {
	need := membership.RequiredAdvisories(row, id.claims)
	if need == nil {
		return nil
	}
	status := id.claims.Status
	return fmt.Errorf("this machine is %s: a service begins on it only if attestation.intel_tcb_statuses accepts that, with {%q: %s}%s", status, status, need, id.claims.Machine.Mend())
}

// buildNodeInfo returns this node's own row of nodes.info.
func (n *Node) buildNodeInfo() (tables.NodeInfo, error) {
	data, err := n.opts.configDir().ReadJSON("node_data_json_file", n.opts.Config.NodeDataFile)
	if err != nil {
		return tables.NodeInfo{}, err
	}
	encryption, err := n.id.encryption.PublicPEM()
	if err != nil {
		return tables.NodeInfo{}, err
	}
	ev := n.id.evidence
	info := tables.NodeInfo{
		CertificateSigningRequest: features.Own(n.opts.Version).Declare(n.id.csr),
		CodeDigest:                membership.CodeDigest(n.id.claims),
		EncryptionPubKey:          string(encryption), NodeData: data,
		PublicKey: string(n.id.node.PublicPEM()),
		QuoteInfo: tables.QuoteInfo{
			Endorsements: ev.Endorsements, Format: tables.QuoteFormat(ev.Format), Quote: ev.Quote,
			UVMEndorsements: ev.UVMEndorsements, EndorsedTCB: ev.EndorsedTCB,
		},
		Status:                       tables.NodePending,
		WillLocallySealLedgerSecrets: n.secretSealer != nil,
	}
	if n.operator != nil {
		info.Operator = n.operator.ID
	}
	return info, n.rpc.FillNodeInfo(&info, n.peer.Bind, n.peer.Published)
}
