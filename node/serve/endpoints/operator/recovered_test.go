package operator

import (
	"fmt"
	"net/http"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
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
