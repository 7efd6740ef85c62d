package recoverytx_test

import (
	"errors"
	"testing"

	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// TestReopenIsForMembersToAllow: without their permission nothing is unsealed. If unsealing fails,
// nothing is written.
func TestReopenIsForMembersToAllow(t *testing.T) {
	foreign := errors.New("sealed by another machine")
	for name, c := range map[string]struct {
		status  tables.ServiceStatus
		allowed bool
		unseal  error
		want    error
	}{
		"allowed":                  {tables.ServiceRecovering, true, nil, nil},
		"not allowed":              {tables.ServiceRecovering, false, nil, recoverytx.ErrNotAllowed},
		"cannot be unsealed":       {tables.ServiceRecovering, true, foreign, foreign},
		"members were faster":      {tables.ServiceWaiting, true, nil, recoverytx.ErrNotWaiting},
		"the service is open":      {tables.ServiceOpen, true, nil, recoverytx.ErrNotWaiting},
		"it was never open before": {tables.ServiceOpening, true, nil, recoverytx.ErrNotWaiting},
	} {
		t.Run(name, func(t *testing.T) {
			store := kv.NewMemory()
			defer store.Close()
			begin := store.Begin()
			if err := errors.Join(tables.Service.Put(begin, tables.ServiceInfo{Status: c.status}),
				tables.Config.Put(begin, tables.ServiceConfig{
					RecoveryThreshold: 1, UnattendedRecovery: c.allowed,
				})); err != nil {
				t.Fatal(err)
			}
			store.Apply(ledger.TxID{View: 2, Seqno: 1}, begin.WriteSet())
			begin.Release()
			tx := store.Begin()
			defer tx.Release()
			asked := false
			err := recoverytx.Reopen(tx, func(*kv.Tx) error { asked = true; return c.unseal })
			if !errors.Is(err, c.want) || asked != (c.want == nil || c.want == foreign) {
				t.Errorf("%v, unsealed %v; want %v", err, asked, c.want)
			}
			if err != nil {
				if len(tx.WriteSet()) > 0 {
					t.Errorf("written: %v", tx.WriteSet())
				}
				return
			}
			service, _, err := tables.Service.Get(tx)
			kind, _, kindErr := tables.LastRecoveryType.Get(tx)
			if err != nil || kindErr != nil || service.Status != tables.ServiceWaiting ||
				kind != tables.RecoveryTypeLocalUnsealing {
				t.Errorf("%s by %s: %v, %v", service.Status, kind, err, kindErr)
			}
		})
	}
}
