package membership

import (
	"path/filepath"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// entries visits the write sets of a recorded ledger.
func entries(t *testing.T, dir string, f func(e *ledger.Entry)) {
	t.Helper()
	d := fixture.Must(chunk.OpenDir(filepath.Join(fixture.Dir(t, "ccf-services"), dir)))(t)
	fixture.Check(t, d.Entries(func(_ ledger.Seqno, b []byte) error {
		e, err := ledger.ParseEntry(b)
		if err == nil {
			f(e)
		}
		return err
	}))
}

// recordedRow returns the first row of a node in trio_log.
func recordedRow(t *testing.T, id string) (row []byte) {
	t.Helper()
	entries(t, "trio_log/ledger", func(e *ledger.Entry) {
		m, _ := e.Public.Writes.Map(tables.NodesInfo)
		for _, w := range m.Writes {
			if string(w.Key) == id && row == nil {
				row = w.Value
			}
		}
	})
	if row == nil {
		t.Fatalf("the recorded ledger has no row of %s", id)
	}
	return row
}

// Follows the voting nodes through joins, trust, retirement and removal.
func TestChangesOfARecordedLedger(t *testing.T) {
	voters, states := map[uint64]bool{}, 0
	trusted := map[string]bool{}
	entries(t, "trio_log/ledger", func(e *ledger.Entry) {
		changes := Changes(e.Public.Writes)
		if _, ok := e.Public.Writes.Map(tables.NodesInfo); ok != (len(changes) > 0) {
			t.Errorf("%s: changes %v", e.ID(), changes)
		}
		for _, c := range changes {
			states++
			if want, ok := RaftID(c.NodeID); !ok || want != c.RaftID {
				t.Errorf("%s: raft id %d", c.NodeID, c.RaftID)
			}
			voters[c.RaftID], trusted[c.NodeID] = c.Voter(), c.Status == tables.NodeTrusted
			if c.Status == "" {
				delete(voters, c.RaftID)
				delete(trusted, c.NodeID)
			}
		}
	})
	if states < 8 || len(voters) != len(trusted) {
		t.Errorf("%d changes, %d voters, %d trusted", states, len(voters), len(trusted))
	}
	for id, is := range trusted {
		raft, _ := RaftID(id)
		fixture.Equal(t, voters[raft], is, id, "votes")
	}
}

func TestChangesIgnoresNonsense(t *testing.T) {
	ws := ledger.WriteSet{{Name: tables.NodesInfo, Writes: []ledger.Write{
		{Key: []byte("short"), Value: []byte(`{"status":"Trusted"}`)},
		{Key: []byte("0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"), Value: []byte(`{`)},
		{Key: []byte("1123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"), Value: []byte(`{"status":1}`)},
		{Key: []byte("ffffffffffffffff0123456789abcdef0123456789abcdef0123456789abcdef"), Value: []byte(`{"status":"Trusted"}`)},
	}, Removes: [][]byte{[]byte("x")}}}
	if c := Changes(ws); len(c) != 0 {
		t.Errorf("changes %v", c)
	}
	if c := Changes(ledger.WriteSet{{Name: tables.NodesEndorsedCerts}}); c != nil {
		t.Errorf("changes %v of another table", c)
	}
}
