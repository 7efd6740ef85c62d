package lineage

import (
	"encoding/json"
	"io/fs"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// TestWhatARecoveryDrops: the first service ended at 3.19, and the second at 6.39.
func TestWhatARecoveryDrops(t *testing.T) {
	service := func(created string, before *uint64) tables.ServiceInfo {
		return tables.ServiceInfo{
			Cert:                     string(pki.Service(t, keys.ValidForDays(time.Now(), 1)).PEM),
			CurrentServiceCreateTxID: created, PreviousServiceIdentityVersion: before,
			Status: tables.ServiceOpen,
		}
	}
	first, second := service("2.1", nil), service("5.20", new(uint64(1)))
	own, sibling := service("8.40", new(uint64(20))), service("5.20", nil)
	whole := ReadEnds(own, func(at ledger.Seqno) (ledger.WriteSet, error) {
		row, err := json.Marshal(map[uint64]tables.ServiceInfo{1: first, 20: second}[at])
		return ledger.WriteSet{{
			Name: tables.ServiceInfoTable, Writes: []ledger.Write{{Key: tables.Z8, Value: row}},
		}}, err
	})
	partial := ReadEnds(own, func(ledger.Seqno) (ledger.WriteSet, error) {
		return nil, fs.ErrNotExist
	})
	for name, c := range map[string]struct {
		signer                 tables.ServiceInfo
		id                     string
		marked, whole, partial bool
	}{
		"the end":             {second, "6.39", false, false, false},
		"after the end":       {second, "6.41", false, true, true},
		"a later view":        {second, "7.30", false, true, true},
		"an earlier failover": {second, "5.90", false, false, false},
		"a failover":          {own, "8.90", false, false, false},
		"two recoveries ago":  {first, "3.21", false, true, false},
		"an opened sibling":   {sibling, "8.50", false, true, true},
		"an unopened sibling": {sibling, "8.50", true, false, false},
	} {
		key, id := KeyOf(c.signer.Cert), fixture.Must(ledger.ParseTxID(c.id))(t)
		fixture.Equal(t, whole.drops(key, id, c.marked), c.whole, name)
		fixture.Equal(t, partial.drops(key, id, c.marked), c.partial, name)
	}
}
