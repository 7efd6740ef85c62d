package operator

import (
	"errors"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// previousView is the response of GET /node/service/previous_identity.
type previousView struct {
	Cert string `json:"previous_service_identity"`
	// Endorsement is the newest one that the authority gave, in an overlap one by each. Members
	// check whose key it has.
	Endorsement string `json:"ca_endorsement,omitempty"`
	// Unsealed: a node has unsealed the ledger secret, so no shares are needed.
	Unsealed bool `json:"unsealed,omitempty"`
}

// addRecovery adds what members need to know of a service that has not opened yet.
func (v *previousView) addRecovery(tx *kv.Tx, now time.Time) error {
	service, _, err := tables.Service.Get(tx)
	if err != nil || service.Status == tables.ServiceOpen {
		return err
	}
	authority, _, errAuthority := tables.Authority.Get(tx)
	kind, _, errKind := tables.LastRecoveryType.Get(tx)
	v.Endorsement = authority.Endorsements(now)
	v.Unsealed = service.Status == tables.ServiceWaiting &&
		kind == tables.RecoveryTypeLocalUnsealing
	return errors.Join(errAuthority, errKind)
}
