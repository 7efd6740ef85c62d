//go:build integration

package replacement

import (
	"encoding/json"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Members trusted only nodes that seal nothing. With a node that seals, the votes to open a
// recovered service would open the private ledger, without a share.
func TestTheRuleAdmitsNoSealingThatMembersNeverSaw(t *testing.T) {
	w := startService(t, service.Options{Adjust: func(node int, config map[string]any) {
		if node == 3 {
			service.ConfigObject(config, "output_files")["sealed_ledger_secret_location"] = "sealed"
			service.ConfigObject(config, "attestation")["virtual_sealing_key_file"] = "machine.key"
		}
	}})
	w.Pass(service.Action{Name: "set_node_replacement", Args: service.Args{
		"silent_seconds": 3, "settle_seconds": 1,
	}})
	w.Kill(w.Backups()[0])
	seals := w.AddPending()
	service.Wait(w, "its operator reads why it waits", func() bool {
		var lag json.RawMessage
		w.Get(w.Leader(), "/node/network/lag", &lag)
		return strings.Contains(string(lag),
			`"waits_because":"it differs from the dead node in will_locally_seal_ledger_secrets`)
	})
	same := w.startSuccessor()
	fixture.Equal(t, w.fetchReplacements().Newest.NodeID, same.ID, "the node that took the place")
	fixture.Equal(t, len(w.LogLines(seals, "the service trusts this node")), 0,
		"it got the secrets")
}
