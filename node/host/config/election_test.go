package config

import (
	"math"
	"testing"
	"time"

	"concordat/tests/fixture"
)

const (
	locationA = `{"name":"a","address":"a:1"}`
	locationB = `{"name":"b","address":"b:1"}`
)

var (
	recovering = Overrides{
		"command": `{"type":"Recover","recover":{"previous_service_identity_file":"old.pem"}}`,
	}
	withOldKey = Overrides{
		"command.recover.previous_sealed_ledger_secret_location": "before",
		selfHealingKey + ".addresses":                            `["a:1","b:1"]`,
	}
	withNewKey = Overrides{
		"sealing_recovery.location":         locationB,
		protocolKey + ".expected_locations": "[" + locationA + "," + locationB + "]",
	}
)

func TestBothKeysMeanOneElection(t *testing.T) {
	const retry, failover = 100 * time.Millisecond, 2 * time.Second
	for name, c := range map[string]struct {
		key, set        Overrides
		retry, failover time.Duration
		minority        bool
	}{
		"old": {withOldKey, nil, retry, failover, false},
		"new": {withNewKey, nil, retry, failover, false},
		"old, all set": {withOldKey, Overrides{
			selfHealingKey + ".retry_timeout": "1s", selfHealingKey + ".failover_timeout": "1h",
			selfHealingKey + ".without_majority": "true",
		}, time.Second, time.Hour, true},
		"new, without failover": {withNewKey, Overrides{
			protocolKey + ".message_retry_timeout": "1s", protocolKey + ".failover_timeout": "0s",
		}, time.Second, math.MaxInt64, false},
	} {
		n, ignored, err := Read([]byte(minimal), recovering, c.key, c.set)
		fixture.Check(t, err, name)
		fixture.SlicesEqual(t, ignored, nil, name)
		got := *n.Election()
		got.Own, got.OwnKey = nil, ""
		fixture.DeepEqual(t, got, Election{
			Addresses: []string{"a:1", "b:1"}, Retry: c.retry, Failover: c.failover,
			Minority: c.minority,
		}, name)
	}
}

func TestSealingRecoverySealsBesideTheLedger(t *testing.T) {
	for want, set := range map[string]Overrides{
		"sealed":       nil,
		"/data/sealed": {"ledger.directory": "/data/ledger/"},
		"mine":         {"output_files.sealed_ledger_secret_location": "mine"},
	} {
		n, _, err := Read([]byte(minimal), recovering, withNewKey, set)
		fixture.Check(t, err)
		fixture.Equal(t, n.Output.Sealed, want)
		fixture.Equal(t, n.Command.Recover.PreviousSealed, want)
		fixture.SlicesEqual(t, n.Election().Own, []string{"b:1"})
	}
	n, _, err := Read([]byte(minimal), withNewKey)
	fixture.Check(t, err)
	fixture.Equal(t, n.Output.Sealed, "sealed", "of a founder")
	fixture.Equal(t, n.Election(), nil, "of a founder")
}

func TestRefusedElections(t *testing.T) {
	const expected = protocolKey + ".expected_locations"
	for want, sets := range map[string][2]Overrides{
		"leave one of the two out":           {withOldKey, withNewKey},
		"needs command.recover.previous_sea": {{selfHealingKey + ".addresses": `["a:1"]`}},
		"addresses: name the RPC addresses":  {withOldKey, {selfHealingKey + ".addresses": "[]"}},
		`addresses[0]: "a": want HOST:PORT`:  {withOldKey, {selfHealingKey + ".addresses": `["a"]`}},
		"waits for all others": {withOldKey, {
			selfHealingKey + ".failover_timeout": "0", selfHealingKey + ".without_majority": "true",
		}},
		"location is not among them":      {withNewKey, {"sealing_recovery.location.name": "c"}},
		"[1]: an earlier location has":    {withNewKey, {expected: "[" + locationB + `,{"name":"c","address":"b:1"}]`}},
		"message_retry_timeout: 0s: want": {withNewKey, {protocolKey + ".message_retry_timeout": "0"}},
		"sealing_recovery.x: unknown key": {withNewKey, {"sealing_recovery.x": "1"}},
		protocolKey + ": with command.type Auto": {withNewKey, {
			"command.type": "Auto", "network.node_to_node_interface.bind_address": "b:2",
			"network.rpc_interfaces.main.bind_address": "b:1",
		}},
	} {
		_, _, err := Read([]byte(minimal), recovering, sets[0], sets[1])
		fixture.Fails(t, err, want)
	}
}
