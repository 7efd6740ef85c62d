package governance

import (
	"errors"
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

// checkErasureChange checks what a proposal does to the rule for erasure, whichever constitution
// carried it out. The rule is what denies a seat to nodes that would not retain the keyring.
func checkErasureChange(tx *kv.Tx) error {
	config := tx.Map(tables.ServiceConfigTable)
	before, existed := parseErasureRule(config.Before(tables.Z8))
	after, exists := parseErasureRule(config.Get(tables.Z8))
	switch {
	case existed == exists && before == after:
		return nil
	case !exists:
		return errors.New("erasure cannot be switched off, since sealed data would be lost: leave `erasure` in the service's configuration")
	case after.GraceSeconds < 1 || after.GraceSeconds > tables.MaxGraceSeconds:
		return fmt.Errorf("the grace period of erasure must be from 1 to %d seconds",
			tables.MaxGraceSeconds)
	case after.AcceptedLoss == "" || after.AcceptedLoss == before.AcceptedLoss:
		return nil
	}
	record, found := keyring.ReadRecord(tx)
	if !found {
		return errors.New("the service has no keyring yet, so it has lost none")
	}
	if after.AcceptedLoss != record.LossID() {
		return fmt.Errorf("%.60q is not the service's present keyring: `concordat status` says whether that is lost, and names it", after.AcceptedLoss)
	}
	return nil
}

// parseErasureRule returns the rule in a row of the service's configuration, if it has one.
func parseErasureRule(row []byte, exists bool) (tables.ErasureRule, bool) {
	var config tables.ServiceConfig
	if !exists || jsondoc.Unmarshal(row, &config) != nil || config.Erasure == nil {
		return tables.ErasureRule{}, false
	}
	return *config.Erasure, true
}
