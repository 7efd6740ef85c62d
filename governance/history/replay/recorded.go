package replay

import (
	"fmt"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// recordedNode replaces the node. It takes what the node made then from the entry.
type recordedNode struct {
	tx                    *kv.Tx
	ws                    ledger.WriteSet
	rekeyed, sharesIssued bool
	err                   error // the entry lacks something that the proposal asks for
}

func (n *recordedNode) failMissing(format string, args ...any) error {
	n.err = fmt.Errorf(format, args...)
	return n.err
}

// TriggerLedgerRekey implements api.NodeActions.
func (n *recordedNode) TriggerLedgerRekey() error {
	// The conditions only explain a refusal: CCF has other ones.
	if _, done := n.ws.Single(tables.HistoricalSecretTable); !done {
		if err := governance.CheckRekey(n.tx); err != nil {
			return err
		}
	}
	n.rekeyed = true
	return nil
}

// TriggerRecoverySharesRefresh implements api.NodeActions.
func (n *recordedNode) TriggerRecoverySharesRefresh() error {
	if _, done := n.ws.Single(tables.RecoverySharesTable); !done {
		if err := governance.CheckRefresh(n.tx); err != nil {
			return err
		}
	}
	n.sharesIssued = true
	return nil
}

// TriggerLedgerChunk implements api.NodeActions. It leaves no trace in tables.
func (n *recordedNode) TriggerLedgerChunk() error { return nil }

// TriggerSnapshot implements api.NodeActions. It leaves no trace in tables.
func (n *recordedNode) TriggerSnapshot() error { return nil }

// LatestLedgerSecretSeqno implements api.NodeActions. The number goes into the row of the node that
// is trusted. Other nodes in the entry have the number of their own time.
func (n *recordedNode) LatestLedgerSecretSeqno() (ledger.Seqno, error) {
	m, _ := n.ws.Map(tables.NodesInfo)
	for _, w := range m.Writes {
		var before, now tables.NodeInfo
		row, ok := n.tx.Map(tables.NodesInfo).Before(w.Key)
		if !ok || jsondoc.Unmarshal(row, &before) != nil || before.Status != tables.NodePending {
			continue
		}
		if jsondoc.Unmarshal(w.Value, &now) == nil && now.LedgerSecretSeqno != nil {
			return *now.LedgerSecretSeqno, nil
		}
	}
	return 0, n.failMissing("a node is trusted, but not recorded with the ledger secret it gets")
}

// EndorsedCertificate implements api.NodeActions.
func (n *recordedNode) EndorsedCertificate(csrPEM, _ string, _ uint64) (string, error) {
	csr, err := keys.ParseCSR([]byte(csrPEM))
	if err != nil {
		return "", err
	}
	id := keys.NodeID(csr.RawSubjectPublicKeyInfo)
	m, _ := n.ws.Map(tables.NodesEndorsedCerts)
	for _, w := range m.Writes {
		if string(w.Key) != id {
			continue
		}
		cert, err := keys.ParseCertPEM(w.Value)
		if err != nil || keys.CertKeyID(cert) != id {
			return "", n.failMissing("the certificate recorded for node %.8s is for another key",
				id)
		}
		return string(w.Value), nil
	}
	return "", n.failMissing("a certificate is issued to node %.8s, but not recorded", id)
}

// NetworkCertificate implements api.NodeActions.
func (n *recordedNode) NetworkCertificate(string, uint64) (string, error) {
	before, _, err := tables.Service.Get(n.tx)
	if err != nil {
		return "", err
	}
	var now tables.ServiceInfo
	b, ok := n.ws.Single(tables.ServiceInfoTable)
	if !ok || jsondoc.Unmarshal(b, &now) != nil {
		return "", n.failMissing("the service's certificate is renewed, but the new one is not recorded")
	}
	was, err := keys.ParseCertPEM([]byte(before.Cert))
	if err != nil {
		return "", err
	}
	if is, err := keys.ParseCertPEM([]byte(now.Cert)); err != nil ||
		keys.CertKeyID(is) != keys.CertKeyID(was) {
		return "", n.failMissing("the service's certificate is renewed, but the one recorded is for another key")
	}
	return now.Cert, nil
}

// TransitionServiceToOpen implements api.NodeActions.
func (n *recordedNode) TransitionServiceToOpen(previous, next []byte) error {
	service, ok, err := tables.Service.Get(n.tx)
	switch {
	case err != nil:
		return err
	case !ok:
		return n.failMissing("the proposal opens a service that does not exist")
	case service.Status == tables.ServiceOpen || service.Status == tables.ServiceWaiting:
		return nil
	case !governance.SameCert(string(next), service.Cert):
		return n.failMissing("another service is opened than the one recorded")
	}
	if service.Status == tables.ServiceOpening {
		n.sharesIssued = true
		return n.putService(service, tables.ServiceOpen)
	}
	before, _, err := tables.PreviousIdentity.Get(n.tx)
	if err != nil {
		return err
	}
	if !governance.SameCert(string(previous), before) {
		return n.failMissing("another service is recovered than the one recorded")
	}
	if err := governance.CheckSeatQuorum(n.tx); err != nil {
		return n.failMissing("%v", err)
	}
	return n.putService(service, tables.ServiceWaiting)
}

// putService writes a new status. Older releases also recorded when the row was written before.
func (n *recordedNode) putService(service tables.ServiceInfo, status tables.ServiceStatus) error {
	var now tables.ServiceInfo
	if b, ok := n.ws.Single(tables.ServiceInfoTable); ok && jsondoc.Unmarshal(b, &now) == nil &&
		now.PreviousServiceIdentityVersion != nil {
		if version, ok := n.tx.Map(tables.ServiceInfoTable).Version(tables.Z8); ok &&
			version == *now.PreviousServiceIdentityVersion {
			service.PreviousServiceIdentityVersion = &version
		}
	}
	service.Status = status
	return tables.Service.Put(n.tx, service)
}

// SetJWTPublicSigningKeys implements api.NodeActions.
func (n *recordedNode) SetJWTPublicSigningKeys(issuer string, _, jwks []byte) error {
	if governance.ImportJWTKeys(n.tx, issuer, jwks) != nil {
		return governance.ErrSetJWTKeys
	}
	return nil
}

// RemoveJWTPublicSigningKeys implements api.NodeActions.
func (n *recordedNode) RemoveJWTPublicSigningKeys(issuer string) error {
	if governance.RemoveJWTKeys(n.tx, issuer) != nil {
		return governance.ErrRemoveJWTKeys
	}
	return nil
}
