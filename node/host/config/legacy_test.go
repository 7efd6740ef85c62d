package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// Reads files in the form of CCF 2 to 6. They are accepted, and each key that no longer has an
// effect is reported.
func TestFilesOfEarlierVersions(t *testing.T) {
	for version, c := range map[string]struct {
		file string
		idle []string
	}{
		"2, the template of apps": {`{"enclave":{"file":"/opt/ccf/lib/libjs_generic.virtual.so","type":"Virtual"},` + minimal[1:], []string{"enclave"}},
		"2, complete": {`{"enclave":{"file":"app.enclave.so.signed","type":"Release"},"node_certificate":{"subject_name":"CN=CCF Node","subject_alt_names":["iPAddress:127.0.0.1"],"curve_id":"Secp384R1","initial_validity_days":1},
			"ledger":{"directory":"ledger","read_only_directories":[],"chunk_size":"5MB"},"snapshots":{"directory":"snapshots","tx_count":10000},"logging":{"host_level":"Info","format":"Text"},
			"consensus":{"type":"CFT","message_timeout":"100ms","election_timeout":"4000ms"},"ledger_signatures":{"tx_count":5000,"delay":"1s"},"jwt":{"key_refresh_interval":"30min"},
			"tick_interval":"1ms","slow_io_logging_threshold":"10000us","client_connection_timeout":"2000ms","worker_threads":0,"memory":{"circuit_size":"4MB","max_msg_size":"16MB","max_fragment_size":"64KB"},` + minimal[1:],
			[]string{
				"client_connection_timeout", "consensus.type", "enclave", "logging.host_level",
				"memory", "slow_io_logging_threshold", "tick_interval", "worker_threads",
			}},
		"4, with certificates from an authority": {minimalWith(`"rpc_interfaces":{`,
			`"acme":{"configurations":{"a":{"directory_url":"https://ca.example.com"}}},"rpc_interfaces":{"web":{"bind_address":"127.0.0.1:0","endorsement":{"authority":"ACME","acme_configuration":"a"}},`),
			[]string{"network.acme", "network.rpc_interfaces.web.endorsement.acme_configuration", "network.rpc_interfaces.web.endorsement.authority"}},
		"4, in a container group": {`{"enclave":{"file":"app.snp.so","platform":"SNP","type":"Release"},"attestation":{"environment":{"security_policy":"UVM_SECURITY_POLICY"}},` + minimal[1:], []string{"attestation.environment", "enclave"}},
		"6, a node that joins": {`{"enclave":{"file":"app.virtual.so","platform":"Virtual","type":"Release"},"network":{"node_to_node_interface":{"bind_address":"127.0.0.1:0","published_address":""},
			"rpc_interfaces":{"main":{"app_protocol":"HTTP2","bind_address":"127.0.0.1:0","endorsement":{"authority":"Node"},"http_configuration":{"initial_window_size":"65536","max_body_size":"1048576","max_frame_size":"16384"}}}},
			"command":{"type":"Join","service_certificate_file":"s.pem","join":{"retry_timeout":"1s","target_rpc_address":"127.0.0.1:8000","follow_redirect":true}}}`, []string{"enclave"}},
	} {
		_, idle, err := Read([]byte(c.file))
		var got []string
		for _, i := range idle {
			got = append(got, i.Key)
		}
		slices.Sort(got)
		if err != nil || !slices.Equal(got, c.idle) {
			t.Errorf("CCF %s: %v, without effect: %v, want %v", version, err, got, c.idle)
		}
	}
}

// Reads a file with keys that were renamed before CCF 2.0. One error names all of them, each with
// its replacement.
func TestLegacyKeys(t *testing.T) {
	_, _, err := Read([]byte(`{"network":{"node_address":"127.0.0.1:8081","rpc_interfaces":{"main":{"bind_address":"127.0.0.1:0","published_rpc_address":"a:1"}}},
		"command":{"type":"Start","network_certificate_file":"n.pem"},"consensus":{"timeout_ms":100},"node_pid_file":"node.pid"}`))
	for _, want := range []string{
		"network.node_address: unknown key (of an early CCF 2: write network.node_to_node_interface.bind_address)",
		"network.rpc_interfaces.main.published_rpc_address: unknown key (of an early CCF 2: write published_address)",
		"command.network_certificate_file: unknown key (of an early CCF 2: write command.service_certificate_file)",
		`consensus.timeout_ms: unknown key (of an early CCF 2: write message_timeout, as "100ms")`,
		"node_pid_file: unknown key (of an early CCF 2: write output_files.pid_file)",
	} {
		fixture.Fails(t, err, want)
	}
	var many strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&many, `"x%d":1,`, i)
	}
	if _, _, err := Read([]byte("{" + many.String() + minimal[1:])); err == nil ||
		!strings.HasSuffix(err.Error(), "; and 980 more") || len(err.Error()) > 1000 {
		t.Errorf("a thousand unknown keys: %v", err)
	}
}

// Sets every optional key to null. That means the same as leaving it out, except for the one key
// whose null means "never".
func TestNull(t *testing.T) {
	text := `{"network":{"node_to_node_interface":{"bind_address":"127.0.0.1:0","published_address":null},"rpc_interfaces":{"main":{"bind_address":"127.0.0.1:0"` +
		nullDocument(reflect.TypeFor[Interface]()) +
		`}},"acme":null},"command":{"type":"Start","start":{"constitution_files":["c.js"],"members":[{"certificate_file":"m.pem"` +
		nullDocument(reflect.TypeFor[Member]()) + `}]},"join":null,"recover":null}` +
		nullDocument(reflect.TypeFor[Node]()) + `}`
	got, idle, err := Read([]byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	want, _, err := Read([]byte(minimal))
	fixture.Check(t, err)
	main := got.Network.RPC["main"]
	main.Raw = want.Network.RPC["main"].Raw
	got.Network.RPC["main"] = main
	want.IdleTimeout = nil
	if !reflect.DeepEqual(got, want) || len(idle) > 0 {
		t.Errorf("got %+v\nwant %+v\nwithout effect %v", got, want, idle)
	}
}

func nullDocument(typ reflect.Type) (text string) {
	for i := range typ.NumField() {
		if k := parseTag(typ.Field(i).Tag.Get("key")); !k.required &&
			!strings.HasPrefix(k.name, "-") {
			text += fmt.Sprintf(",%q:null", k.name)
		}
	}
	return text
}
