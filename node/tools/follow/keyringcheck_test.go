package follow

import (
	"context"
	"strings"
	"testing"

	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
)

func (s *ruledService) fetchSuccessorKeyring(context.Context, string) (*keyring.Status, error) {
	return &keyring.Status{Nodes: s.keyringNodes}, nil
}

func (s *seat) fetchSuccessorKeyring(ctx context.Context, id string) (*keyring.Status, error) {
	return s.node.Load().fetchSuccessorKeyring(ctx, id)
}

func TestASuccessorIsApprovedOnlyWithItsKeyring(t *testing.T) {
	record := keyring.Record{ID: strings.Repeat("ab", 16), Era: 5, Grace: 1, Ready: true}
	s, o := followed(t)
	next := s.commit(func(tx *kv.Tx) error { record.Write(tx); return nil }).recovered()
	older := []keyring.Name{{ID: record.ID, Era: 4}}
	useless := keyring.NodeStatus{
		Files: []keyring.Name{{ID: "another", Era: 5}}, Damaged: older,
	}
	silent := keyring.NodeStatus{NodeID: "b", Silent: true}
	approveWith := func(nodes ...keyring.NodeStatus) *memdir.Status {
		next.keyringNodes = nodes
		return approveOnce(t, o, s.members[0], next)
	}

	checkRefused(t, approveWith(), next, "", "no node has listed")
	status := approveWith(useless, silent)
	checkRefused(t, status, next, "", "node b has not listed")
	fixture.Equal(t, status.StopsMember, false)
	next.notReady = true // the node with the keyring may have yet to join
	checkRefused(t, approveWith(useless), next, "", "its node says")
	next.notReady = false
	checkRefused(t, approveWith(useless), next, alert.Trouble, "none of its nodes has the keyring")
	fixture.Equal(t, len(rememberedCheckpoints(t, o)), 0)
	later := []keyring.Name{{ID: record.ID, Era: 6}}
	checkApproved(t, approveWith(useless, silent, keyring.NodeStatus{Files: later}), next)
}
