//go:build integration

package attested

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/tests/fixture"
	"concordat/tests/service"
	"concordat/tests/simdevice"
)

// A second organisation's server has another processor, or older firmware, than members list. Its
// node logs the vote, and joins after it.
func TestANodeOnAnotherProcessorSaysWhatToVote(t *testing.T) {
	for name, action := range map[string]service.Action{
		"another processor": {Name: "remove_snp_minimum_tcb_version",
			Args: map[string]string{"cpuid": "00a00f11"}},
		"older firmware": {Name: "set_snp_minimum_tcb_version_hex",
			Args: map[string]string{"cpuid": "00a00f11", "tcb_version": "de1f000000000004"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := startService(t, 1, onSNP(t))
			w.Pass(action)
			fixture.Equal(t, w.joinByLoggedVote(t), "de1f000000000003")
		})
	}
}

// A service on Intel's processors moves to Azure's VMs under load, with the votes of
// docs/ENCLAVES.md. TDX stands in for SGX, whose code is listed in the same table.
func TestAServiceMovesToAnotherPlatform(t *testing.T) {
	h := simdevice.NewHost(t)
	t.Setenv(otherHostEnv, h.URL)
	t.Setenv(tdxHostEnv, fmt.Sprint(simdevice.NewModule, " ", h.URL))
	w := startService(t, 3, map[string]any{
		"snp_endorsements_file": fixture.Save(t, "endorsements", simdevice.New(t, "").File()),
		"pccs_url":              h.URL,
	})
	w.Write(w.Leader(), 3)
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	var writer sync.WaitGroup
	writer.Go(func() { w.writeUntilDone(writing) })
	old, serviceCert := w.Nodes(), w.Cert()

	t.Setenv(imageEnv, "image")
	w.expectRefusal(t, "Quote host data is not authorised")
	w.Pass(service.Action{Name: "add_snp_host_data", Args: service.Args{
		"host_data": fixture.Must(simdevice.StartAzure("image"))(t).HostData(), "security_policy": "",
	}})
	const endorse = "add_snp_uvm_endorsement"
	w.expectRefusal(t, endorse)
	w.Pass(service.Action{Name: endorse, Args: w.waitLogJSON(t, endorse)})
	w.joinByLoggedVote(t)
	for i, n := range old {
		if i == 0 {
			w.Pass(service.Action{Name: "remove_node", Args: service.Args{"node_id": n.ID}})
			w.awaitRemovable(t, n.ID)
		} else {
			w.Replace(n)
		}
		w.Kill(n)
	}

	machine := fixture.Must(simdevice.StartTDX(h.URL, simdevice.NewModule))(t)
	q := fixture.Must(dcap.ParseQuote(fixture.Must(machine.Report([64]byte{}))(t)))(t)
	w.Pass(service.Action{Name: "remove_node_code", Args: service.Args{"code_id": dcap.Measure(q.TD)}},
		service.Action{Name: "trigger_ledger_rekey"})
	t.Setenv(imageEnv, "")
	w.expectRefusal(t, "Quote does not contain known enclave measurement")

	stop()
	writer.Wait()
	fixture.Equal(t, w.ReadAll() > 3, true, "values were written meanwhile")
	var network struct {
		Cert string `json:"service_certificate"`
	}
	w.Get(w.Leader(), "/node/network", &network)
	fixture.Equal(t, network.Cert, string(serviceCert))
	claims := w.verifiedClaims(t)
	fixture.Equal(t, len(claims), len(old))
	for _, c := range claims {
		fixture.Equal(t, c.Format, attest.FormatAzureSNP)
	}
}

func (w *testService) awaitRemovable(t *testing.T, id string) {
	service.Wait(t, "a removable node", func() bool {
		var removable json.RawMessage
		nodes := w.Nodes() // the last is the new one
		w.Get(nodes[len(nodes)-1], "/node/network/removable_nodes", &removable)
		return strings.Contains(string(removable), id)
	})
}
