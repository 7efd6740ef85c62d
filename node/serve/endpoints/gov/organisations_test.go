package gov

import (
	"testing"

	"concordat/governance"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

func TestAnExpulsionKeepsTheQuorum(t *testing.T) {
	for _, c := range []struct {
		action, silent string
		refused        bool
	}{
		{"expel_organisation", "b", true},
		{"admit_organisation", "b", true},
		{"expel_organisation", "c", false},
		{"remove_node", "b", false}, // as in CCF
	} {
		tx, live := memory.Store(t).Begin(), map[string]bool{}
		for id, status := range map[string]tables.NodeStatus{
			"a": tables.NodeTrusted, "b": tables.NodeTrusted, "c": tables.NodeRetired,
		} {
			fixture.Check(t, tables.Nodes.Put(tx, id, tables.NodeInfo{Status: status}))
			live[id] = id != c.silent
		}
		tables.Proposals.Put(tx, "p", []byte(`{"actions":[{"name":"`+c.action+`"}]}`))
		h := &Handlers{observeNodes: func() preview.Nodes { return preview.Nodes{Live: live} }}
		err := h.checkQuorumStays(tx,
			&governance.Proposal{ID: "p", Info: tables.ProposalInfo{State: tables.Accepted}})
		tx.Release()
		fixture.Equal(t, err != nil, c.refused, c)
	}
}
