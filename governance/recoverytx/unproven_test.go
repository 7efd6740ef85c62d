package recoverytx_test

import (
	"errors"
	"testing"

	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

const ownCert = "the certificate of the service"

// write returns the writes of f on an empty state.
func write(t *testing.T, f func(tx *kv.Tx) error) ledger.WriteSet {
	t.Helper()
	store := kv.NewMemory()
	defer store.Close()
	tx := store.Begin()
	defer tx.Release()
	fixture.Check(t, f(tx))
	return tx.WriteSet()
}

// TestUnprovenStateOnlyRequestsShares: it asks for shares, whatever its constitution writes.
func TestUnprovenStateOnlyRequestsShares(t *testing.T) {
	service := func(status tables.ServiceStatus, cert string) func(*kv.Tx) error {
		return func(tx *kv.Tx) error {
			return errors.Join(tables.Service.Put(tx,
				tables.ServiceInfo{Status: status, Cert: cert}),
				tables.ProposalsInfo.Put(tx, "p", tables.ProposalInfo{}))
		}
	}
	for name, c := range map[string]struct {
		write func(*kv.Tx) error
		good  bool
	}{
		"waits for shares":      {service(tables.ServiceWaiting, ownCert), true},
		"takes a share":         {func(tx *kv.Tx) error { return tables.SubmittedShares.Put(tx, "alice", []byte("sealed")) }, true},
		"opens itself":          {service(tables.ServiceOpen, ownCert), false},
		"becomes another":       {service(tables.ServiceWaiting, "another certificate"), false},
		"trusts a node":         {func(tx *kv.Tx) error { return tables.Nodes.Put(tx, "n", tables.NodeInfo{Status: tables.NodeTrusted}) }, false},
		"hands out secrets":     {func(tx *kv.Tx) error { return tables.EncryptedSecrets.Put(tx, map[string][]tables.NodeSecret{}) }, false},
		"deals shares":          {func(tx *kv.Tx) error { return tables.Shares.Put(tx, tables.RecoveryShares{}) }, false},
		"has another threshold": {func(tx *kv.Tx) error { return tables.Config.Put(tx, tables.ServiceConfig{RecoveryThreshold: 1}) }, false},
		"writes private data":   {func(tx *kv.Tx) error { tx.Map("records").Put([]byte("k"), []byte("v")); return nil }, false},
	} {
		if err := recoverytx.CheckUnprovenWrites(write(t, c.write), ownCert); (err == nil) !=
			c.good ||
			err != nil && !errors.Is(err, recoverytx.ErrUnproven) {
			t.Errorf("a state that %s: %v", name, err)
		}
	}
}

// countingActions counts the actions that a constitution reaches.
type countingActions struct {
	api.NodeActions
	opened int
}

func (r *countingActions) TransitionServiceToOpen(_, _ []byte) error { r.opened++; return nil }

// TestAnUnprovenConstitutionReachesNothing: it can only ask for the members' shares. No key signs
// for it, and no secret is dealt, even if it has written that the service is a new one.
func TestAnUnprovenConstitutionReachesNothing(t *testing.T) {
	write(t, func(tx *kv.Tx) error {
		node := &countingActions{}
		a := recoverytx.RestrictActions(tx, node)
		_, endorsed := a.EndorsedCertificate("", "", 1)
		_, renewed := a.NetworkCertificate("", 1)
		_, secret := a.LatestLedgerSecretSeqno()
		for i, err := range []error{
			endorsed, renewed, secret, a.TriggerLedgerRekey(), a.TriggerRecoverySharesRefresh(),
			a.TriggerLedgerChunk(), a.TriggerSnapshot(),
			a.SetJWTPublicSigningKeys("", nil, nil), a.RemoveJWTPublicSigningKeys(""),
		} {
			fixture.Fails(t, err, recoverytx.ErrUnproven, i)
		}
		for status, opened := range map[tables.ServiceStatus]int{
			tables.ServiceOpening: 0, tables.ServiceOpen: 0, tables.ServiceRecovering: 1,
		} {
			node.opened = 0
			if err := tables.Service.Put(tx, tables.ServiceInfo{Status: status}); err != nil {
				return err
			}
			if err := a.TransitionServiceToOpen(nil, nil); node.opened != opened ||
				(err == nil) != (opened == 1) {
				t.Errorf("%s: opened %d times, %v", status, node.opened, err)
			}
		}
		return nil
	})
}
