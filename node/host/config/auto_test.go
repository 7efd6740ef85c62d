package config

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestAutoTakesTheSectionsThatApply(t *testing.T) {
	const auto = `{"network":{"node_to_node_interface":{"bind_address":"127.0.0.1:7000"},
"rpc_interfaces":{"main":{"bind_address":"127.0.0.1:8000"}}},"command":{"type":"Auto"}}`
	for _, c := range []struct{ old, with, fails string }{
		{"", "", ""},
		{`"Auto"`, `"Auto","join":{"target_rpc_address":"a:1"}`, ""},
		{`"Auto"`, `"Auto","join":{"target_rpc_address":"a"}`, "want HOST:PORT"},
		{`"Auto"`, `"Auto","start":{"members":[{"certificate_file":"m.pem"}]}`, "constitution_files"},
		{`"Auto"`, `"Auto","recover":{"initial_service_certificate_validity_days":0}`, "want 1 to"},
		{`"Auto"`, `"Auto","recover":{"self_healing_open":{"addresses":["a:1"]}}`, "leave the section out"},
		{":7000", ":0", "node_to_node_interface: 127.0.0.1:0: with command.type Auto"},
		{`:8000"`, `:8000","published_address":"a:0"`, "rpc_interfaces.main: a:0"},
		{`:8000"`, `:8000","endorsement":{"authority":"Node"}`, "authority is Service"},
	} {
		_, _, err := Read([]byte(strings.Replace(auto, c.old, c.with, 1)))
		fixture.FailsOrNoError(t, err, c.fails, c.with)
	}
}
