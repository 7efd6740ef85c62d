package follow

import (
	"fmt"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/node/tools/follow/internal/running"
	"concordat/tests/fixture"
)

// Each of these nodes names a primary, as one of CCF may.
func TestARetiredNodeShowsNoRunningService(t *testing.T) {
	authority, _ := newAuthority(t)
	s := foundRuledService(t)
	retiring := func(role, phase string) map[string]any {
		return map[string]any{"status": "Retired", "details": map[string]string{
			"leadership_state": role, "retirement_phase": phase,
		}}
	}
	for name, c := range map[string]struct {
		says map[string]any
		want int
	}{
		"a trusted node":                {map[string]any{"node_id": "b"}, 1},
		"the copy has retired it":       {map[string]any{"node_id": "a"}, 0},
		"it knows of its retirement":    {retiring("Follower", "Completed"), 0},
		"an election may undo that":     {retiring("Follower", "Signed"), 1},
		"it has not handed over so far": {retiring("Leader", "Completed"), 1},
	} {
		search := &running.Search{Retired: []string{"a"}}
		search.AddCerts(s.ServiceCert)
		search.AddURLs(s.serveCertified(authority, c.says))
		fixture.Equal(t, len(search.FindRunning(t.Context(), "successor")), c.want, name)
	}
}

func TestTheSourceOfARetiredNodeIsAbandoned(t *testing.T) {
	authority, _ := newAuthority(t)
	s, o := followed(t)
	url := s.serveCertified(authority, map[string]any{"transaction_id": s.last.String()})
	rowAt := func(url string) tables.NodeInfo {
		s.interfaces = map[string]jsondoc.Opaque{"main": jsondoc.Opaque(fmt.Sprintf(
			`{"published_address":%q,"enabled_operator_features":["LedgerChunkRead"]}`,
			strings.TrimPrefix(url, "https://")))}
		return s.nodeRow(listedHost)
	}
	old := fixture.Must(NewNode(url, s.ServiceCert))(t)
	defer old.Close()
	for _, isComplete := range []bool{false, true} {
		s.commit(func(tx *kv.Tx) error {
			row := rowAt(url)
			row.Status, row.RetiredCommitted = tables.NodeRetired, isComplete
			fixture.Check(t, tables.Nodes.Put(tx, "old", row))
			return tables.Nodes.Put(tx, s.Node.ID(), rowAt(s.serveCertified(authority)))
		})
		o.Sources = []Source{s}
		f := fixture.Must(Open(t.Context(), o))(t)
		fixture.Check(t, f.CatchUp(t.Context()))
		f.opts.Learn = true
		fixture.Equal(t, f.isAbandoned(newTrackedSource(old)), isComplete)
		fixture.Equal(t, len(f.newSearch().Retired) == 1, isComplete)
		fixture.Check(t, f.Close())
	}
}
