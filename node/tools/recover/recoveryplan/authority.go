package recoveryplan

import (
	"crypto/x509"
	"errors"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/receipt"
)

var errUncertified = errors.New("the given authority has not certified its service")

// namedService returns the service that the operator named, nil for none. An authority stands for
// the service that it certified last in a state.
func (o *Options) namedService(state *kv.Store) (*x509.Certificate, error) {
	if !keys.IsAuthority(o.Service) {
		return o.Service, nil
	}
	tx := state.Begin()
	defer tx.Release()
	row, _ := tx.Map(tables.AuthorityTable).Get(tables.Z8) // a missing row certifies nothing
	endorsement := []byte(receipt.AuthorityEndorsement(row))
	if cert := keys.CertifiedService(endorsement, o.Service); cert != nil {
		return cert, nil
	}
	return nil, errUncertified
}

// namesOther reports whether the operator named another service than that of a state.
func (o *Options) namesOther(state *kv.Store, service *x509.Certificate) bool {
	named, err := o.namedService(state)
	return err != nil || named != nil && keys.CertKeyID(named) != keys.CertKeyID(service)
}
