package operator

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/cluster/recovery/election"
	"concordat/node/host/config"
)

// Two more fields are shown while a ledger is being read, as in CCF.
func TestStateReportsARecovery(t *testing.T) {
	w := newWorld(t, tables.ServiceRecovering)
	w.node.recovered = [2]ledger.Seqno{7, 12}
	for state, want := range map[State]string{
		PartOfPublicNetwork:  `{"last_signed_seqno":0,"node_id":"%s","startup_seqno":0,"state":"PartOfPublicNetwork","stop_notice":false}`,
		ReadingPrivateLedger: `{"last_recovered_seqno":7,"last_signed_seqno":0,"node_id":"%s","recovery_target_seqno":12,"startup_seqno":0,"state":"ReadingPrivateLedger","stop_notice":false}`,
	} {
		w.node.state = state
		w.expectGet("/node/state", http.StatusOK,
			fmt.Sprintf(want, w.node.id))
	}
}

// The configuration warns of any other feature.
func TestConfigurationKnowsTheFeatures(t *testing.T) {
	for feature, known := range map[string]bool{
		featureSnapshots: true, featureChunks: true, featureCreateSnapshot: true,
		featureCreateChunk: true,
		"SnapshotsRead":    false,
	} {
		c, _, err := config.Read(fmt.Appendf(nil, `{"network":{"node_to_node_interface":{"bind_address":"127.0.0.1:0"},
			"rpc_interfaces":{"main":{"bind_address":"127.0.0.1:0","enabled_operator_features":[%q]}}},
			"command":{"type":"Join","join":{"target_rpc_address":"127.0.0.1:1"}}}`, feature))
		if err != nil || (len(c.Warnings()) == 0) != known {
			t.Errorf("%s: %v", feature, err)
		}
	}
}

// TestAVoteIsShown: one response shows it to other nodes, another to operators.
func TestAVoteIsShown(t *testing.T) {
	w := newWorld(t, tables.ServiceRecovering)
	const shown = `"self_healing":{"service":"lost","address":"a:1","nodes":3,"vote":"b:1","waiting":"why"}`
	for _, healing := range []*election.Ballot{
		nil, {Service: "lost", Address: "a:1", Nodes: 3, Choice: "b:1", Waiting: "why"},
	} {
		w.node.healing = healing
		for _, path := range []string{"/node/network", "/node/state"} {
			if answer := w.get(path); answer.Status != 200 ||
				strings.Contains(string(answer.Body), shown) != (healing != nil) {
				t.Errorf("%s: %d %s", path, answer.Status, answer.Body)
			}
		}
	}
}
