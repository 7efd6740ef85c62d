//go:build integration

package attested

import (
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The host writes attestation.platform too. The machine and its files are the same with any value.
func TestAVirtualNodeOnARealMachineStaysInItsFolder(t *testing.T) {
	onSNP(t)
	t.Setenv(nodeOnlyEnv, "yes")
	config := joinConfig(map[string]any{"platform": "Virtual"})
	config["node_data_json_file"] = fixture.Save(t, "private.json", `"of the machine"`)
	node := service.Launch(t, service.Binary(t), t.TempDir(), config)
	fixture.Fails(t, node.WaitEnd(), "exit status")
	fixture.Contains(t, node.Log(), "node_data_json_file", "leads out of the node's folder")
}
