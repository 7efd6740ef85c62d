package recovery

import (
	"errors"
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
)

// ExpectedApproval returns what followers sign for the service in a state.
func ExpectedApproval(tx *kv.Tx) (a witness.Approval, err error) {
	service, _, errService := tables.Service.Get(tx)
	previous, _, errPrevious := tables.PreviousIdentity.Get(tx)
	root, _, errRoot := tables.PreviousRoot.Get(tx)
	if err := errors.Join(errService, errPrevious, errRoot); err != nil {
		return a, err
	}
	own, errService := keys.ParseCertPEM([]byte(service.Cert))
	before, errPrevious := keys.ParseCertPEM([]byte(previous))
	if err := errors.Join(errService, errPrevious); err != nil {
		return a, fmt.Errorf("the certificates of a recovered service and the one before: %w", err)
	}
	return witness.Approval{
		PreviousRoot: root, Previous: keys.CertKeyID(before), Service: keys.CertKeyID(own),
		Created: service.CurrentServiceCreateTxID,
	}, nil
}
