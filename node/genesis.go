package node

import (
	"fmt"

	"concordat/consensus"
	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/node/cluster"
	"concordat/node/cluster/membership"
	"concordat/node/endpoints/operator"
)

// founding starts a node that makes a new service.
type founding struct{ *Node }

// found makes the service, with this node as its only one.
func (n *founding) found() error {
	options, err := n.opts.identity(n.rpc.Hosts())
	if err != nil {
		return err
	}
	if cose := n.opts.Config.Command.Start.COSE; cose != nil {
		options.cose = *cose
	}
	if err := n.makeService(options); err != nil {
		return err
	}
	genesis, err := n.genesis()
	if err != nil {
		return err
	}
	if err := genesis.Check(); err != nil {
		return err
	}
	if err := governance.Governs(n.life, genesis.Constitution); err != nil {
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
	if err := n.replicate(consensus.Origin{}, nil, func(r *consensus.Replica) error {
		return write(r, genesis, n.endpoints.Genesis)
	}); err != nil {
		return err
	}
	n.stage.Store(operator.PartOfNetwork)
	return nil
}

func (n *founding) makeService(o identityOptions) error {
	service, err := n.id.makeService(n.opts.Random, n.opts.Now(), o)
	if err != nil {
		return fmt.Errorf("making the service's identity: %w", err)
	}
	cert, err := keys.ParseCertPEM(service.cert)
	if err != nil {
		return err
	}
	n.serviceIdentity(service, cert)
	n.signer.show(service.endorsed)
	return nil
}

// write sequences the genesis transaction, with the claims digest of the application.
func write(r *consensus.Replica, g *governance.Genesis,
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

// genesis collects the content of the service's first transaction.
func (n *founding) genesis() (*governance.Genesis, error) {
	o := &n.opts
	members, err := o.members()
	if err != nil {
		return nil, err
	}
	text, err := o.constitution()
	if err != nil {
		return nil, err
	}
	serviceData, err := o.folder().JSON("service_data_json_file", o.Config.ServiceDataFile)
	if err != nil {
		return nil, err
	}
	info, err := n.info()
	if err != nil {
		return nil, err
	}
	info.Status = tables.NodeTrusted
	trust, err := n.id.trust(o.Config.Attestation.IntelTCB)
	if err != nil {
		return nil, err
	}
	if err := n.id.flawed(trust.IntelTCB[n.id.claims.Status]); err != nil {
		return nil, err
	}
	return &governance.Genesis{
		Members: members, Constitution: text, Config: o.serviceConfig(),
		ServiceCert: string(n.id.service.cert),
		ServiceData: serviceData, NodeID: n.id.node.ID(), Node: info,
		EndorsedCert: string(n.id.service.endorsed), Trust: trust,
	}, nil
}

// trust returns what may join the new service: this node's own code, and the platforms that its
// configuration names.
func (id *identity) trust(accepted map[string][]string) (governance.Trust, error) {
	t, err := cluster.Trust(id.claims, id.evidence.SecurityPolicy)
	if err != nil {
		return t, err
	}
	if t.IntelTCB, err = cluster.Accepted(accepted); err != nil {
		return t, fmt.Errorf("attestation.intel_tcb_statuses: %w", err)
	}
	return t, nil
}

// flawed refuses to begin a service on a machine that could not join it.
func (id *identity) flawed(row tables.AcceptedTCB) error {
	need := membership.Unaccepted(row, id.claims)
	if need == nil {
		return nil
	}
	status := id.claims.Status
	return fmt.Errorf("this machine is %s: a service begins on it only if attestation.intel_tcb_statuses accepts that, with {%q: %s}%s", status, status, need, id.claims.Machine.Mend())
}

// info returns this node's own row of nodes.info.
func (n *Node) info() (tables.NodeInfo, error) {
	data, err := n.opts.folder().JSON("node_data_json_file", n.opts.Config.NodeDataFile)
	if err != nil {
		return tables.NodeInfo{}, err
	}
	encryption, err := n.id.encryption.PublicPEM()
	if err != nil {
		return tables.NodeInfo{}, err
	}
	ev := n.id.evidence
	info := tables.NodeInfo{
		CertificateSigningRequest: string(n.id.csr), CodeDigest: membership.CodeDigest(n.id.claims),
		EncryptionPubKey: string(encryption), NodeData: data,
		PublicKey: string(n.id.node.PublicPEM()),
		QuoteInfo: tables.QuoteInfo{
			Endorsements: ev.Endorsements, Format: tables.QuoteFormat(ev.Format), Quote: ev.Quote,
			UVMEndorsements: ev.UVMEndorsements, EndorsedTCB: ev.EndorsedTCB,
		},
		Status:                       tables.NodePending,
		WillLocallySealLedgerSecrets: n.keeper != nil,
	}
	if n.operator != nil {
		info.Operator = n.operator.ID
	}
	return info, n.rpc.Describe(&info, n.peer.Bind, n.peer.Published)
}
