//go:build integration

package takeover

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/prefix"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/recovered"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// privateWrite is a private write of a recorded service. A nil value is a remove.
type privateWrite struct {
	id         ledger.TxID
	table, key string
	value      *string
}

// A node recovers each service from the files that CCF wrote, and its members vote and submit their
// shares. Then an application of today reads every private value that the service ever had, as of
// each transaction and now. This project's verifier and the public one accept the receipts of CCF's
// transactions, and the ledgers.
func TestRecordedServicesAreTakenOver(t *testing.T) {
	for _, dir := range recordedServices(t) {
		members := drill.RecordedMembers(t, dir)
		if len(members) == 0 {
			continue // no ledger, or no member's keys
		}
		for _, snapshots := range []string{"", filepath.Join(dir, "snapshots")} {
			name := filepath.Base(dir)
			if snapshots != "" {
				if name += " from a snapshot"; !hasSnapshots(t, snapshots) {
					continue
				}
			}
			t.Run(name, func(t *testing.T) { takeOver(t, dir, snapshots, members) })
		}
	}
}

func hasSnapshots(t *testing.T, folder string) bool {
	t.Helper()
	list := fixture.Find(t, folder, "*.committed")
	return len(list) > 0
}

func takeOver(t *testing.T, dir, snapshots string, members []*drill.Member) {
	before := fixture.File(t, dir, "common", "service_cert.pem")
	s := drill.Adopt(t, service.Binary(t), t.TempDir(), members, before)
	if filepath.Base(dir) == "double_sealed_service" {
		// two primaries had opened it, and the public verifier refuses such a chain
		t.Setenv("ODD_CHAIN", "yes")
	}
	n := s.Recover(drill.NodeFiles{Ledger: filepath.Join(dir, "ledger"), Snapshots: snapshots})
	s.ReopenWithAnyShares(n)
	s.Pass(n, drill.App())
	c := fixture.Must(n.Client())(t)
	defer c.Close()
	now := map[[2]string]*string{}
	var ids []ledger.TxID
	list := recordedWrites(t, dir)
	for _, w := range list {
		now[[2]string{w.table, w.key}] = w.value
		if len(ids) == 0 || ids[len(ids)-1] != w.id {
			ids = append(ids, w.id)
		}
		got, ok, err := n.ReadHistorical(c, w.table, w.key, w.id)
		if err != nil || ok != (w.value != nil) || ok && string(got) != *w.value {
			t.Errorf("%s[%q] as of %s is %q, %v", w.table, w.key, w.id, got, err)
		}
	}
	for at, want := range now {
		got, ok, err := n.ReadLatest(c, at[0], at[1])
		if err != nil || ok != (want != nil) || ok && string(got) != *want {
			t.Errorf("%s[%q] is %q, %v", at[0], at[1], got, err)
		}
	}
	if len(ids) == 0 { // nothing private: get receipts of all transactions
		for _, e := range readLedger(t, dir) {
			if !prefix.IsSignature(e) { // receipts of signature transactions name no transaction
				ids = append(ids, e.ID())
			}
		}
	}
	s.VerifyReceipts(n, ids, drill.FindCCFPython(fixture.Root(t)))
	s.WriteValues(n, 3)
	s.VerifyWrites(n, s.Written(), "")
	n.Stop()
	s.Verify(filepath.Join(n.Dir, "ledger"))
	if p := drill.FindCCFPython(fixture.Root(t)); p != "" {
		s.Validate(p, n)
	}
	t.Logf("%d private writes in %d transactions read back", len(list), len(ids))
}

// recordedWrites returns the private writes in the list of facts of a service. The facts of older
// recordings have none, so there it returns those that the members' keys open.
func recordedWrites(t *testing.T, dir string) (list []privateWrite) {
	t.Helper()
	path := filepath.Join(dir, "facts.json")
	if _, err := os.Stat(path); err != nil {
		return decryptedWrites(t, dir)
	}
	var facts struct {
		Verified struct {
			Private map[string][][]json.RawMessage `json:"private_values"`
		}
	}
	fixture.Decode(t, fixture.File(t, path), &facts)
	for text, tables := range facts.Verified.Private {
		id := fixture.Must(ledger.ParseTxID(text))(t)
		for _, table := range tables {
			var name string
			var puts [][2]string
			var removes []string
			fixture.Decode(t, table[0], &name)
			fixture.Decode(t, table[1], &puts)
			fixture.Decode(t, table[2], &removes)
			for _, p := range puts {
				list = append(list, privateWrite{id, name, p[0], &p[1]})
			}
			for _, key := range removes {
				list = append(list, privateWrite{id, name, key, nil})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b privateWrite) int {
		return int(a.id.Seqno) - int(b.id.Seqno)
	})
	return list
}

func decryptedWrites(t *testing.T, dir string) (list []privateWrite) {
	t.Helper()
	entries := readLedger(t, dir)
	chain := recovered.Open(t, dir, entries)
	for _, e := range entries {
		key, ok := chain.At(e.Seqno)
		if !ok {
			t.Fatalf("no secret for %v", e.ID())
		}
		ws := fixture.Must(key.Open(e))(t)
		for _, w := range ws {
			for _, put := range w.Writes {
				value := string(put.Value)
				list = append(list, privateWrite{e.ID(), w.Name, string(put.Key), &value})
			}
			for _, key := range w.Removes {
				list = append(list, privateWrite{e.ID(), w.Name, string(key), nil})
			}
		}
	}
	return list
}
