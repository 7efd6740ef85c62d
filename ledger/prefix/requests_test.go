package prefix

import (
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
)

func TestWhichSignaturesSuggestASnapshot(t *testing.T) {
	const ends = ledger.FlagChunkAfter
	for name, c := range map[string]struct {
		table      string
		flags      ledger.Flags
		full, want bool
	}{
		"the chunk goes on":          {tables.SnapshotRequestTable, 0, false, false},
		"a full chunk":               {"public:app", ends, true, false},
		"a request for a chunk":      {tables.ChunkRequestTable, ends, false, false},
		"an end without a reason":    {"public:app", ends, false, true},
		"a request, in a full chunk": {tables.SnapshotRequestTable, ends, true, true},
	} {
		var r requests
		r.observe(ledger.WriteSet{{Name: "public:a"}, {Name: c.table}})
		r.observe(ledger.WriteSet{{Name: TreeTable}})
		if got := r.suggestSnapshot(c.flags, c.full); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
