package config

import (
	"testing"

	"concordat/tests/fixture"
)

func listKeys(ignored []IgnoredKey) (keys []string) {
	for _, i := range ignored {
		keys = append(keys, i.Key)
	}
	return keys
}

// Each key is named with the first settings, and not with the second ones on top of those.
func TestAKeyIsNamedWhereItHasNoEffect(t *testing.T) {
	const main = "network.rpc_interfaces.main."
	const http, target = main + "http_configuration.", main + "redirections.to_primary.target."
	const join = `{"type":"Join","join":{"target_rpc_address":"a:1"}}`
	founder := `{"type":"Start","start":{"constitution_files":["c"],"members":[{"certificate_file":"m"}]}}`
	for key, c := range map[string]struct {
		value           string
		idle, effective Overrides
	}{
		"command.join.retry_timeout":        {"1s", nil, Overrides{"command": join, "command.join.retry_timeout": "1s"}},
		"output_files.join_proposal_file":   {"p.json", nil, Overrides{"command": join}},
		"service_data_json_file":            {"s.json", Overrides{"command": join}, Overrides{"command": founder}},
		"attestation.intel_tcb_statuses":    {`{"OutOfDate":[]}`, Overrides{"command": join}, Overrides{"command": founder}},
		"command.start":                     {`{"initial_service_certificate_validity_days":2}`, Overrides{"command": join}, Overrides{"command": founder}},
		"sealing_recovery.location":         {locationB, recovering, withNewKey},
		selfHealingKey:                      {`{"addresses":["a:1"]}`, nil, Overrides{"command": recovering["command"], "command.recover.previous_sealed_ledger_secret_location": "s", selfHealingKey: `{"addresses":["a:1"]}`}},
		"attestation.pccs_url":              {"https://a", Overrides{"attestation.platform": "SNP"}, Overrides{"attestation.platform": "TDX"}},
		"attestation.snp_endorsements_file": {"e", Overrides{"attestation.platform": "Virtual"}, Overrides{"attestation.platform": "SNP"}},
		"attestation.virtual_sealing_key_file": {"k", nil,
			Overrides{"output_files.sealed_ledger_secret_location": "sealed"}},
		"ledger.scrub_percent":            {"5", Overrides{"ledger.scrub_interval": "0s"}, Overrides{"ledger.scrub_interval": "1h"}},
		"snapshots.min_tx_count":          {"5", nil, Overrides{"snapshots.time_interval": "1h"}},
		"snapshots.backup_fetch.max_size": {"1MB", Overrides{"ledger.scrub_interval": "0s"}, Overrides{"snapshots.backup_fetch.enabled": "true"}},
		"files_cleanup.interval":          {"1h", nil, Overrides{"files_cleanup.max_snapshots": "3"}},
		"files_cleanup.max_snapshots":     {"3", Overrides{"files_cleanup.interval": "0s"}, Overrides{"files_cleanup.interval": "1h"}},
		http + "max_frame_size":           {"32KB", nil, Overrides{main + "app_protocol": "HTTP2"}},
		http + "max_headers_count":        {"0", nil, Overrides{http + "max_headers_count": "9"}},
		http + "max_request_target_size":  {"2MB", nil, Overrides{http + "max_request_target_size": "1MB"}},
		main + "hybrid_key_exchange":      {"true", Overrides{main + "endorsement.authority": "Unsecured"}, Overrides{main + "endorsement.authority": "Node"}},
		main + "redirections":             {"{}", nil, Overrides{main + "redirections.to_primary.kind": "NodeByRole"}},
		main + "forwarding_timeout_ms":    {"9", Overrides{main + "redirections.to_primary.kind": "NodeByRole"}, Overrides{main + "redirections": "null"}},
		target + "address":                {"a:1", Overrides{main + "redirections.to_primary.kind": "NodeByRole"}, Overrides{main + "redirections.to_primary.kind": "StaticAddress"}},
	} {
		_, ignored, err := Read([]byte(minimal), c.idle, Overrides{key: c.value})
		fixture.Check(t, err, key)
		fixture.SlicesEqual(t, listKeys(ignored), []string{key})
		_, ignored, err = Read([]byte(minimal), c.idle, Overrides{key: c.value}, c.effective)
		fixture.Check(t, err, key)
		fixture.SlicesEqual(t, ignored, nil, key)
	}
}

func TestKeysOfAnotherPlatformThanTheDetectedOne(t *testing.T) {
	const key = "attestation.snp_security_policy_file"
	for detected, want := range map[string][]string{"Virtual": {key}, "SNP": nil, "": nil} {
		n, ignored, err := Read([]byte(minimal), Overrides{key: "policy"})
		fixture.Check(t, err)
		ignored = append(ignored, n.IgnoredOnDetected(func() string { return detected })...)
		fixture.SlicesEqual(t, listKeys(ignored), want, detected)
	}
}

func TestKeysThatMustNotBeIgnoredAreRefused(t *testing.T) {
	for want, sets := range map[string][2]Overrides{
		`consensus.type: "BFT": want one of CFT`: {{"consensus.type": "BFT"}},
		`service_configuration.consensus: "BFT"`: {{"command.start.service_configuration.consensus": "BFT"}},
		"keeps the constitution of its ledger":   {recovering, {"command.recover.constitution_files": `["c.js"]`}},
		"members[0].recovery_role: a member without an encryption key": {
			{"command.start.members": `[{"certificate_file":"m.pem","recovery_role":"Owner"}]`},
		},
	} {
		_, _, err := Read([]byte(minimal), sets[0], sets[1])
		fixture.Fails(t, err, want)
	}
	const yaml = "---\nnetwork: " + `{node_to_node_interface: {bind_address: "a:1"}, rpc_interfaces: {main: {bind_address: "a:2"}}}` +
		"\ncommand: " + `{type: Join, join: {target_rpc_address: "b:2"}}` + "\n---\n"
	_, _, err := Read([]byte(yaml))
	fixture.Check(t, err)
	_, _, err = Read([]byte(yaml + "attestation: {platform: SNP}\n"))
	fixture.Fails(t, err, "second YAML document")
}

func TestAFileThatAsksForAnEnclaveRunsInNoVirtualNode(t *testing.T) {
	for section, isRefused := range map[string]bool{
		`{"platform":"SNP","type":"Release"}`: true, `{"type":"Release"}`: true,
		`{"platform":"Virtual","type":"Release"}`: false, `{"type":"Virtual"}`: false, "null": false,
	} {
		n, _, err := Read([]byte(minimal), Overrides{"enclave": section})
		fixture.Check(t, err)
		fixture.Equal(t, n.CheckEnclave(true) != nil, isRefused, section)
		fixture.Check(t, n.CheckEnclave(false), "on hardware")
		n.Attestation.Platform = "Virtual"
		fixture.Check(t, n.CheckEnclave(true), "by name")
	}
}
