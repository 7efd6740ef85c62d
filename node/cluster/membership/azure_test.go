package membership

import (
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/tests/fixture"
	"concordat/tests/simdevice"
)

// A machine of Azure passes when members list its image, its paravisor and its firmware, and then
// only with its own key.
func TestPolicyOnAzure(t *testing.T) {
	m := fixture.Must(simdevice.StartAzure("image"))(t)
	key := []byte("the node's key")
	data := attest.BindKey(key)
	chain := azure.Chain{
		Paravisor: *fixture.Must(m.ReadParavisor())(t), Quote: *fixture.Must(m.Quote(data[:]))(t),
	}
	c := fixture.Must(m.Verifiers().Verify(&attest.Evidence{
		Format: attest.FormatAzureSNP, Quote: chain.Encode(), Endorsements: m.Endorsements().PEM(),
	}))(t)
	fixture.Equal(t, CodeDigest(c), m.HostData())
	paravisor := func(did, feed, svn string) func(*kv.Tx) error {
		return func(tx *kv.Tx) error {
			return tables.SNPUVM.Put(tx, did, map[string]tables.UVMFeed{feed: {SVN: svn}})
		}
	}
	firmware := func(version string) func(*kv.Tx) error {
		claims := &attest.TCBClaims{CPUID: c.TCB.CPUID, Version: version}
		least := fixture.Must(TCBVersion(claims))(t)
		return func(tx *kv.Tx) error { return tables.SNPTCB.Put(tx, c.TCB.CPUID, least) }
	}
	const unlisted = "add_snp_uvm_endorsement"
	newTestEnv(t, tables.ServiceOpen).put(func(tx *kv.Tx) {
		for i, step := range []struct {
			list    func(*kv.Tx) error
			refusal string
		}{
			{func(tx *kv.Tx) error {
				return tables.SNPMeasure.Put(tx, c.Measurement, tables.AllowedToJoin)
			}, badHost},
			{func(tx *kv.Tx) error { return tables.SNPHosts.Put(tx, c.HostData, "") }, unlisted},
			{paravisor(c.UVM.DID+"0", c.UVM.Feed, "10"), unlisted},
			{paravisor(c.UVM.DID, "another family", "10"), unlisted},
			{paravisor(c.UVM.DID, c.UVM.Feed, "11"), unlisted},
			{paravisor(c.UVM.DID, c.UVM.Feed, "9"), badFirmware},
			{firmware("dc18000000000004"), badFirmware},
			{firmware(c.TCB.Version), ""},
		} {
			fixture.Check(t, step.list(tx))
			fixture.FailsOrNoError(t, CheckPolicy(tx, c, key), step.refusal, "step", i)
		}
		fixture.Fails(t, CheckPolicy(tx, c, []byte("another key")), badKey)
	})
}
