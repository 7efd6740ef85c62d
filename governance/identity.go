package governance

import (
	"crypto/x509"
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// serviceCert returns the service's certificate on the ledger.
func serviceCert(tx *kv.Tx) (*x509.Certificate, error) {
	service, ok, err := tables.Service.Get(tx)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, actionError("Service information cannot be found")
	}
	return keys.ParseCertPEM([]byte(service.Cert))
}

// SameCert reports whether two texts hold the same certificate. Line ends and text around it do not
// matter, because they depend on the tool.
func SameCert(a, b string) bool {
	one, err := keys.ParseCertPEM([]byte(a))
	if err != nil {
		return false
	}
	other, err := keys.ParseCertPEM([]byte(b))
	return err == nil && one.Equal(other)
}

// endorseFirstIdentity writes the first link of the chain of service identities: the service
// endorses its own key, from the entry that created it on. If the service already has a link, it
// comes from a recovery, and package recovery writes the next one.
func (n *Node) endorseFirstIdentity(tx *kv.Tx, service tables.ServiceInfo) error {
	if _, ok, err := tables.Endorsement.Get(tx); err != nil || ok {
		return err
	}
	begin, err := ledger.ParseTxID(service.CurrentServiceCreateTxID)
	if err != nil {
		return fmt.Errorf("service info names no creating transaction: %w", err)
	}
	return n.EndorseIdentity(tx, cose.Identity{Start: begin, Key: n.ServiceKey.SPKI()}, nil)
}

// EndorseIdentity writes a link of the chain of service identities. The service signs a key: its
// own, or that of a service before it. previous is the seqno of the link before this one, nil for
// the first.
func (n *Node) EndorseIdentity(tx *kv.Tx, id cose.Identity, previous *ledger.Seqno) error {
	id.IssuedAt = cose.UnixSeconds(n.Now())
	message, err := cose.SignIdentity(n.Rand, n.ServiceKey, id)
	if err != nil {
		return err
	}
	row := tables.IdentityEndorsement{
		Endorsement: message, EpochBegin: id.Start.String(), EndorsingKey: n.ServiceKey.SPKI(),
		PreviousVersion: previous,
	}
	if !id.End.IsZero() {
		row.EpochEnd = id.End.String()
	}
	return tables.Endorsement.Put(tx, row)
}
