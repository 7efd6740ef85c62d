package config

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

const minimal = `{"network":{"node_to_node_interface":{"bind_address":"127.0.0.1:0"},"rpc_interfaces":{"main":{"bind_address":"127.0.0.1:0"}}},
"command":{"type":"Start","start":{"constitution_files":["c.js"],"members":[{"certificate_file":"m.pem"}]}}}`

// minimalWith returns the minimal file with one part replaced.
func minimalWith(old, with string) string { return strings.Replace(minimal, old, with, 1) }

// Reads the files with which CCF ran.
func TestRecordedFiles(t *testing.T) {
	n, idle, err := Read(fixture.Read(t, "http-transcripts/config-n0.json"))
	fixture.Check(t, err)
	if len(idle) != 0 {
		t.Errorf("keys without effect: %v", idle)
	}
	small := n.Network.RPC["small"]
	for _, c := range []struct{ got, want any }{
		{n.Command.Type, "Start"}, {n.Command.Start.CertDays, uint64(30)}, {n.Command.Start.Service.Threshold, uint64(2)},
		{n.Command.Start.COSE.Issuer, "transcript.example.com"}, {n.Command.Start.Members[2].RecoveryRole, "Participant"},
		{n.Consensus.ElectionTimeout.Duration, 6 * time.Second}, {n.IdleTimeout.Duration, time.Minute}, {n.IgnoreFirstTerm, true},
		{n.Ledger.ChunkSize, Size{50 << 10, "50KB"}}, {n.LedgerSignatures.Delay.Duration, 150 * time.Millisecond},
		{len(n.Network.RPC), 10}, {*n.Network.RPC["caps"].HardCap, uint64(3)}, {n.Network.RPC["h2"].AppProtocol, "HTTP2"},
		{n.Network.RPC["redir_static"].Redirections["to_backup"].Target.Address, "backup.example.com:443"},
		{n.Network.RPC["restricted"].Accepted[1], `/node/network/nodes/\{node_id\}`},
		{small.HTTP.MaxBody, Size{1024, "1KB"}}, {small.HTTP.MaxHeader, Size{512, "512B"}}, {small.HTTP.MaxHeaders, uint64(16)},
		{n.NodeCertificate.SANs, []string{"iPAddress:127.0.0.1"}}, {n.Ledger.Sync, "commit"}, {n.Output.NodeCert, "nodecert.pem"},
	} {
		fixture.DeepEqual(t, c.got, c.want)
	}
	raw, err := json.Marshal(small.Raw["http_configuration"])
	if err != nil ||
		string(raw) != `{"max_body_size":"1KB","max_header_size":"512B","max_headers_count":16}` {
		t.Errorf("echo of an interface: %s %v", raw, err)
	}
	for _, name := range []string{"config-n1.json", "config-n2.json"} {
		if n, _, err := Read(fixture.Read(t, "http-transcripts/"+name)); err != nil ||
			n.Command.Type != "Join" {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Reads a file that has every key of the structs. Each key with the option idle is named.
func TestEveryKey(t *testing.T) {
	idle := []string{"logging.host_level"} // with any value but NoticeLevel
	doc := sampleDocument(reflect.TypeFor[Node](), "", &idle).(map[string]any)
	text := fixture.Encode(t, doc)
	_, list, err := Read(text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	var got []string
	for _, i := range list {
		if got = append(got, i.Key); i.Why == "" {
			t.Errorf("%s has no effect, and nothing says why", i.Key)
		}
	}
	for _, key := range idle {
		if !slices.Contains(got, key) {
			t.Errorf("%s has no effect, and is not named", key)
		}
	}
}

func TestOnlyTheLevelNoticeOmitsRequests(t *testing.T) {
	for level, omits := range map[string]bool{NoticeLevel: true, "Info": false, "Fail": false} {
		n, idle, err := Read([]byte(minimal), Overrides{"logging.host_level": level})
		fixture.Check(t, err)
		fixture.Equal(t, n.Logging.OmitsRequests(), omits, level)
		fixture.Equal(t, len(idle) == 0, omits, level, "has an effect")
	}
	fixture.Equal(t, Default().Logging.OmitsRequests(), false, "by default")
}

// sampleDocument makes a valid document for a type.
func sampleDocument(typ reflect.Type, at string, idle *[]string) any {
	switch typ {
	case reflect.TypeFor[Size]():
		return "16KB"
	case reflect.TypeFor[Duration]():
		if strings.HasSuffix(at, "election_timeout") {
			return "5s" // longer than the other one, or no primary could stay primary
		}
		return "1s"
	}
	switch typ.Kind() {
	case reflect.Pointer:
		return sampleDocument(typ.Elem(), at, idle)
	case reflect.Slice:
		return []any{sampleDocument(typ.Elem(), at+"[0]", idle)}
	case reflect.Map:
		key := "to_primary"
		return map[string]any{key: sampleDocument(typ.Elem(), joinKey(at, key), idle)}
	case reflect.Uint64:
		return 7
	case reflect.Bool:
		return true
	case reflect.Interface:
		return map[string]any{}
	case reflect.Struct:
		m := map[string]any{}
		for i := range typ.NumField() {
			f := parseTag(typ.Field(i).Tag.Get("key"))
			if strings.HasPrefix(f.name, "-") {
				continue
			}
			m[f.name] = sampleDocument(typ.Field(i).Type, joinKey(at, f.name), idle)
			if len(f.oneOf) > 0 {
				m[f.name] = f.oneOf[0]
				if typ.Field(i).Type.Kind() == reflect.Slice {
					m[f.name] = f.oneOf
				}
			}
			if f.idle {
				*idle = append(*idle, joinKey(at, f.name))
			}
		}
		return m
	}
	switch {
	case strings.Contains(at, "address"):
		return "127.0.0.1:0"
	case strings.Contains(at, "archive_url"):
		return "http://127.0.0.1:8100"
	case strings.Contains(at, "allowed_origins"):
		return "*"
	case strings.Contains(at, "subject_alt_names"):
		return "dNSName:a"
	}
	return "x"
}

func TestRefusals(t *testing.T) {
	iface := func(extra string) string {
		return minimalWith(`"main":{"bind_address":"127.0.0.1:0"}`,
			`"main":{"bind_address":"127.0.0.1:0",`+extra+`}`)
	}
	top := func(extra string) string { return `{` + extra + `,` + minimal[1:] }
	joining := func(join string) string {
		return minimal[:strings.Index(minimal, `"command"`)] +
			`"command":{"type":"Join","join":` + join + `}}`
	}
	for _, tt := range []struct{ text, want string }{
		{``, "empty"},
		{`{`, "not valid JSON"},
		{"{\n\"a\": x}", "line 2"},
		{minimal + "{}", "goes on after"},
		{"// ours\n" + minimal, "line 1, column 1: a comment"},
		{`[]`, "neither JSON nor YAML"},
		{`{}`, "network: missing"},
		{top(`"bogus":1`), "bogus: unknown key"},
		{minimalWith("bind_address", "bind_adress"), "bind_adress: unknown key (did you mean bind_address?)"},
		{top(`"ledger":{"chunksize":1}`), "ledger.chunksize: unknown key (did you mean chunk_size?)"},
		{top(`"ledger":{"chunk_size":"5 parsecs"}`), `ledger.chunk_size: size "5 parsecs": want a number and B, KB`},
		{top(`"ledger":{"chunk_size":true}`), "ledger.chunk_size: want a text with a unit, not true or false"},
		{top(`"models":{"timeout":10}`), "models.timeout: 10µs: want at least 1ms"},
		{top(`"models":{"threads":0}`), "models.threads: want 1 to"},
		{top(`"ledger":{"state_cache_size":"1TB"}`), "ledger.state_cache_size: 1TB: want at most 256GB"},
		{top(`"ledger":{"chunk_size":0}`), "ledger.chunk_size: 0: want 1 byte"},
		{top(`"ledger":{"sync":"perhaps"}`), `ledger.sync: "perhaps": want one of commit, async, none`},
		{top(`"ledger":[]`), "ledger: want an object, not a list"},
		{minimalWith(`{"type":"Start"`, `{"type":null`), "command.type: want a text, not null"},
		{minimalWith(`"main":{"bind_address":"127.0.0.1:0"}`, `"main":null`), "network.rpc_interfaces.main: want an object, not null"},
		{top(`"snapshots":{"time_interval":5}`), "snapshots.time_interval: 5µs: want at least 1ms"},
		{top(`"snapshots":{"backup_fetch":{"max_attempts":0}}`), "snapshots.backup_fetch.max_attempts: want at least 1"},
		{top(`"pending_node_timeout":60`), "pending_node_timeout: 60µs: want at least 1ms"},
		{top(`"files_cleanup":{"interval":5}`), "files_cleanup.interval: 5µs: want at least 1ms"},
		{top(`"files_cleanup":{"max_snapshots":0}`), "files_cleanup.max_snapshots: want at least 1"},
		{top(`"ledger":{"archive_url":"s3://backups/banking"}`), "ledger.archive_url: want http://"},
		{top(`"ledger":{"archive_url":"http://user:password@127.0.0.1:8100"}`), "ledger.archive_url: want http://"},
		{top(`"ledger":{"archive_url":"http://127.0.0.1:8100/?token=1"}`), "ledger.archive_url: want http://"},
		{top(`"files_cleanup":{"max_committed_ledger_chunks":9}`), "files_cleanup.max_committed_ledger_chunks: ledger.read_only_directories is empty"},
		{top(`"ledger_signatures":{"tx_count":-1}`), "ledger_signatures.tx_count: -1: want a whole number"},
		{top(`"ledger_signatures":{"tx_count":1.5}`), "ledger_signatures.tx_count: 1.5: want a whole number"},
		{top(`"ledger_signatures":{"tx_count":0}`), "ledger_signatures.tx_count: want at least 1"},
		{top(`"ledger_signatures":{"rate":0}`), "ledger_signatures.rate and ledger_signatures.burst: want at least 1"},
		{top(`"consensus":{"message_timeout":"-1ms"}`), "consensus.message_timeout: time"},
		{top(`"consensus":{"message_timeout":100}`), "consensus.message_timeout: 100µs: want at least 1ms"},
		{top(`"jwt":{"key_refresh_interval":"999ms"}`), "jwt.key_refresh_interval: 999ms: want at least 1s"},
		{top(`"consensus":{"election_timeout":"150ms"}`), "consensus.election_timeout: 150ms: want at least 2 times consensus.message_timeout, which is 100ms"},
		{top(`"consensus":{"election_timeout":"11min"}`), "consensus.election_timeout: 11m0s: want at most 10m0s"},
		{joining(`{}`), "command.join.target_rpc_address: missing"},
		{joining(`{"target_rpc_address":"n0"}`), "command.join.target_rpc_address: \"n0\": want HOST:PORT"},
		{joining(`{"target_rpc_address":"n0:1","retry_timeout":5}`), "command.join.retry_timeout: 5µs: want at least 1ms"},
		{top(`"ignore_first_sigterm":"yes"`), "ignore_first_sigterm: want true or false, not a text"},
		{top(`"node_certificate":{"subject_alt_names":["127.0.0.1"]}`), `node_certificate.subject_alt_names[0]: "127.0.0.1": want iPAddress:ADDRESS or dNSName:NAME`},
		{top(`"node_certificate":{"subject_alt_names":[7]}`), "node_certificate.subject_alt_names[0]: want a text, not a number"},
		{top(`"node_certificate":{"curve_id":"P256"}`), "node_certificate.curve_id"},
		{iface(`"protocol":"udp"`), "network.rpc_interfaces.main.protocol: udp is not served"},
		{top(`"node_certificate":{"initial_validity_days":0}`), "node_certificate.initial_validity_days: 0: want 1 to 365, which is command.start.service_configuration.maximum_node_certificate_validity_days"},
		{top(`"node_certificate":{"initial_validity_days":366}`), "node_certificate.initial_validity_days: 366"},
		{minimalWith(`"start":{`, `"start":{"initial_service_certificate_validity_days":18446744073709551615,`), "command.start.initial_service_certificate_validity_days"},
		{minimalWith(`"start":{`, `"start":{"service_configuration":{"maximum_service_certificate_validity_days":36501},`), "maximum_service_certificate_validity_days: 36501: want 1 to 36500"},
		{iface(`"protocol":"sctp"`), `network.rpc_interfaces.main.protocol: "sctp": want one of tcp, udp`},
		{iface(`"app_protocol":"HTTP3"`), "network.rpc_interfaces.main.app_protocol"},
		{iface(`"accepted_endpoints":["("]`), "network.rpc_interfaces.main.accepted_endpoints[0]"},
		{iface(`"max_open_sessions_soft":5,"max_open_sessions_hard":4`), "max_open_sessions_soft is above max_open_sessions_hard"},
		{iface(`"max_open_sessions_soft":2000`), "is above the default of max_open_sessions_hard"},
		{iface(`"max_open_sessions_hard":0`), "want at least 1"},
		{iface(`"max_open_sessions_per_address":0`), "max_open_sessions_per_address: want 1 to"},
		{iface(`"http_configuration":{"max_unfinished_requests_size":"1023KB"}`), "max_unfinished_requests_size: 1023KB: want at least max_body_size, which is 1MB"},
		{iface(`"http_configuration":{"max_body_size":"4MB","max_unfinished_requests_size":"3MB"}`), "max_body_size, which is 4MB"},
		{iface(`"forwarding_timeout_ms":0`), "forwarding_timeout_ms: want 1 to 600000"},
		{iface(`"forwarding_timeout_ms":600001`), "forwarding_timeout_ms: want 1 to 600000"},
		{iface(`"published_address":"nowhere"`), "published_address"},
		{iface(`"http_configuration":{"max_body_size":"0"}`), "max_body_size: 0: want 1 byte"},
		{iface(`"http_configuration":{"max_frame_size":"1KB"}`), "max_frame_size: 1KB: want 16KB to 16MB"},
		{iface(`"http_configuration":{"max_headers_count":70000}`), "max_headers_count"},
		{iface(`"http_configuration":{"max_concurrent_streams_count":4294967296}`), "max_concurrent_streams_count"},
		{iface(`"redirections":{"to_moon":{"kind":"NodeByRole"}}`), "redirections.to_moon: unknown key"},
		{iface(`"redirections":{"to_primary":{"kind":"StaticAddress"}}`), "redirections.to_primary.target.address: missing"},
		{iface(`"redirections":{"to_primary":{}}`), "redirections.to_primary.kind: missing"},
		{minimalWith(`"bind_address":"127.0.0.1:0"}}}`, `"bind_address":"127.0.0.1"}}}`), `"127.0.0.1": want HOST:PORT`},
		{minimalWith(`"main":{"bind_address":"127.0.0.1:0"}`, ``), "at least one interface"},
		{minimalWith(`["c.js"]`, `[]`), "command.start.constitution_files"},
		{minimalWith(`"Start"`, `"Stop"`), `command.type: "Stop": want one of Start, Join, Recover`},
		{minimalWith(`"Start"`, `"Recover"`), "command.recover.previous_service_identity_file: missing"},
		{minimalWith(`"Start"`, `"Recover","recover":{"previous_service_identity_file":"service_cert.pem"}`), "give them different names"},
		{minimalWith(`"Start"`, `"Recover","recover":{"previous_service_identity_file":"old.pem","initial_service_certificate_validity_days":0}`), "want 1 to 36500"},
		{"network: {a: 2020-01-01}", "network.a: YAML understands this as"},
		{"network: {1: x}", "network: YAML understands this as"},
		{strings.Repeat(" ", maxConfigSize+1), "over 4194304 bytes"},
	} {
		_, _, err := Read([]byte(tt.text))
		fixture.Fails(t, err, tt.want)
	}
}

func TestYAMLAndOverrides(t *testing.T) {
	text := `
network:
  node_to_node_interface: {bind_address: "127.0.0.1:0"}
  rpc_interfaces:
    main: {bind_address: "127.0.0.1:0", max_open_sessions_soft: 7}
command:
  type: Start
  start: {constitution_files: [c.js], members: [{certificate_file: m.pem}]}
idle_connection_timeout: null
ledger_signatures: {delay: 20ms}
`
	env := OverridesFromEnv([]string{
		"PATH=/bin", "CONCORDAT_LEDGER__CHUNK_SIZE=1MB", "CONCORDAT_LEDGER__SYNC=none",
		"CONCORDAT_IGNORE_FIRST_SIGTERM=true",
	})
	flags := Overrides{
		"ledger.sync": "async", "network.rpc_interfaces.main.max_open_sessions_soft": "9",
	}
	n, _, err := Read([]byte(text), env, flags)
	fixture.Check(t, err)
	if n.IdleTimeout != nil || n.LedgerSignatures.Delay.Duration != 20*time.Millisecond ||
		n.LedgerSignatures.TxCount != 5000 {
		t.Errorf("file: %+v", n)
	}
	if n.Ledger.ChunkSize.Bytes != 1<<20 || n.Ledger.Sync != "async" || !n.IgnoreFirstTerm ||
		*n.Network.RPC["main"].SoftCap != 9 {
		t.Errorf("overrides: %+v", n.Ledger)
	}
	for _, bad := range []Overrides{
		{"ledger.sinc": "none"}, {"ledger.sync.x": "1", "ledger.sync": "none"}, {"ledger": "1"},
	} {
		if _, _, err := Read([]byte(text), bad); err == nil {
			t.Errorf("%v was taken", bad)
		}
	}
}

// TestVariablesOfKubernetes: they are in every container beside a service called concordat, and are
// no configuration. Every key of the file can still be set.
func TestVariablesOfKubernetes(t *testing.T) {
	for _, pair := range []string{
		"CONCORDAT_PORT=tcp://10.96.0.7:8000", "CONCORDAT_SERVICE_HOST=10.96.0.7",
		"CONCORDAT_SERVICE_PORT=8000", "CONCORDAT_SERVICE_PORT_RPC=8000",
		"CONCORDAT_PORT_8000_TCP=tcp://10.96.0.7:8000", "CONCORDAT_PORT_8000_TCP_PROTO=tcp",
		"CONCORDAT_PORT_8000_TCP_PORT=8000", "CONCORDAT_PORT_8000_TCP_ADDR=10.96.0.7",
		"CONCORDAT_NODES_SERVICE_HOST=10.96.0.8", "CONCORDAT_NODES_PORT=tcp://10.96.0.8:8001",
	} {
		if o := OverridesFromEnv([]string{pair}); len(o) != 0 {
			t.Errorf("%s is configuration: %v", pair, o)
		}
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Node]()) {
		key, _, _ := strings.Cut(field.Tag.Get("key"), ",")
		name := "CONCORDAT_" + strings.ToUpper(key)
		want := 2
		if key == "memory" { // that section has no effect, and the variable names a follower's folder
			want = 1
		}
		if o := OverridesFromEnv([]string{name + "=1", name + "__PORT=2"}); len(o) != want {
			t.Errorf("%s does not set its key: %v", name, o)
		}
	}
	fixture.Equal(t, len(OverridesFromEnv([]string{"CONCORDAT_PROT=1"})), 1,
		"a misspelt variable is ignored")
}

func TestUnits(t *testing.T) {
	for s, want := range map[string]uint64{
		"0": 0, "7": 7, "7B": 7, "1KB": 1 << 10, "5mb": 5 << 20, "1Gb": 1 << 30, "2TB": 2 << 40,
		"3PB": 3 << 50, "18446744073709551615": 1<<64 - 1,
	} {
		fixture.Returns(ParseSize(s))(t, Size{want, s}, "size", s)
	}
	for _, s := range []string{
		"", "B", "-1", "+1", "1.5KB", " 1", "1 KB",
		"1K", "1KBB", "18446744073709551616", "16384PB", "1e3", "0x10",
	} {
		if v, err := ParseSize(s); err == nil {
			t.Errorf("size %q was taken as %v", s, v)
		}
	}
	for s, want := range map[string]time.Duration{"0": 0, "5": 5 * time.Microsecond,
		"5us": 5 * time.Microsecond, "100ms": 100 * time.Millisecond,
		"3s": 3 * time.Second, "30min": 30 * time.Minute, "2h": 2 * time.Hour} {
		if v, err := ParseDuration(s); err != nil || v.Duration != want {
			t.Errorf("time %q: %v %v", s, v, err)
		}
	}
	for _, s := range []string{
		"", "s", "-1s", "+1s", "1m", "1.5s", "1 s", "1S", "9223372036854775807h", "1d",
	} {
		if v, err := ParseDuration(s); err == nil {
			t.Errorf("time %q was taken as %v", s, v)
		}
	}
}

// An accepted size or time means the same when it is written in base units.
func FuzzUnits(f *testing.F) {
	for _, s := range []string{"5MB", "1", "30min", "9us", "99999999999PB", "-1", "+5KB", ""} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if v, err := ParseSize(s); err == nil {
			text, _ := json.Marshal(v.Bytes)
			if again, err := ParseSize(string(text)); err != nil ||
				again.Bytes != v.Bytes || v.Text != s {
				t.Fatalf("size %q is %v, and %s is %v %v", s, v, text, again, err)
			}
		}
		if v, err := ParseDuration(s); err == nil {
			text, _ := json.Marshal(v.Microseconds())
			if again, err := ParseDuration(string(text)); err != nil || again != v {
				t.Fatalf("time %q is %v, and %s is %v %v", s, v, text, again, err)
			}
		}
	})
}

// Any text is either accepted, or refused with a useful error.
func FuzzRead(f *testing.F) {
	f.Add(minimal)
	f.Add("network: {rpc_interfaces: {a: &x {bind_address: ':1'}, b: *x}}")
	f.Add(`{"attestation":{"environment":{"a":null}},"network":{"rpc_interfaces":{"a":{"endorsement":{"acme_configuration":null}}}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		n, _, err := Read([]byte(text))
		if err != nil && len(err.Error()) < 5 {
			t.Fatalf("%q: %v", text, err)
		}
		if err == nil && (n.Command.Type == "" || len(n.Network.RPC) == 0) {
			t.Fatalf("%q was taken as %+v", text, n)
		}
	})
}

// TestCleanupIsOff: CCF reads the rest of files_cleanup only if its interval is not 0.
func TestCleanupIsOff(t *testing.T) {
	for _, also := range []string{
		"", `,"max_snapshots":3`, `,"max_snapshots":0`, `,"max_committed_ledger_chunks":9`,
	} {
		n, _, err := Read([]byte(`{"files_cleanup":{"interval":"0s"` + also + `},` + minimal[1:]))
		if err != nil || n.Cleanup.Enabled() {
			t.Errorf("%s: %v", also, err)
		}
	}
}

func TestWholeNumbersInAnyNotation(t *testing.T) {
	for text, want := range map[json.Number]string{
		"10000.0": "10000", "1e4": "10000", "1.5E+1": "15", "1.5": "1.5", "1e9999": "1e9999",
		"18446744073709551615.00": "18446744073709551615",
	} {
		fixture.Equal(t, normalizeInteger(text), want)
	}
}
