package cli

import (
	"os"
	"testing"

	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
)

func TestDoctorFindsAFolderThatKeepsEverySnapshot(t *testing.T) {
	t.Chdir(t.TempDir())
	_, found := runDoctor(t)
	fixture.Equal(t, found["snapshots"], "", "outside a node's folder")
	fixture.Check(t, os.Mkdir(founding.NodeDir, 0o755))
	for cleanup, want := range map[string]string{
		`{}`: "warning", `{"max_snapshots": 3, "interval": "0s"}`: "warning",
		`{"max_snapshots": 3}`: "ok",
	} {
		fixture.Write(t, founding.NodeConfigFile, `{"command": {"type": "Join",
			"join": {"target_rpc_address": "127.0.0.1:1"}}, "files_cleanup": `+cleanup+`,
			"network": {"node_to_node_interface": {"bind_address": "127.0.0.1:0"},
			"rpc_interfaces": {"main": {"bind_address": "127.0.0.1:0"}}}}`)
		_, found := runDoctor(t)
		fixture.Equal(t, found["snapshots"], want, cleanup)
	}
}
