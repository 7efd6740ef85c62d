//go:build integration

// azure_test.go runs services in clouds: on Azure's virtual machines, and where only firmware is
// measured.

package attested

import (
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/node/attest"
	"concordat/node/attest/pin"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
	"concordat/tests/simdevice"
)

// onAzure makes the nodes of a test run an image on Azure, and returns their settings for
// attestation. They find the platform themselves.
func onAzure(t *testing.T) map[string]any {
	t.Setenv(imageEnv, "image 1")
	return map[string]any{
		"snp_endorsements_file": fixture.Save(t, "endorsements", simdevice.New(t, "").File()),
	}
}

// expectRefusal starts a node, and checks that it ends with these words.
func (w *testService) expectRefusal(t *testing.T, words string) {
	t.Helper()
	if n, err := w.Cluster.Join(t.Context()); err == nil {
		t.Fatalf("node %s was let in", n.ID)
	}
	all := w.All()
	last := all[len(all)-1]
	service.Wait(t, "the end of the node that was refused", func() bool { return !last.Alive() })
	w.WaitLogLine(last, words)
}

// verifiedClaims returns what a client finds in the evidence of all nodes.
func (w *testService) verifiedClaims(t *testing.T) (all []*attest.Claims) {
	v := simdevice.New(t, "").Verifiers()
	c := fixture.Must(client.New(client.Options{URL: w.Leader().URL, ServiceCert: w.Cert(),
		Demand: func(e *client.Evidence) error { return fixture.Err(pin.Verify(v, e)) }}))(t)
	defer c.Close()
	for _, e := range fixture.Must(c.Nodes(t.Context()))(t) {
		all = append(all, fixture.Must(pin.Verify(v, e))(t))
	}
	return all
}

func TestAServiceOnAzure(t *testing.T) {
	w := startService(t, 3, onAzure(t))
	w.Write(w.Leader(), 3)
	claims := w.verifiedClaims(t)
	fixture.Equal(t, len(claims), 3)
	first := fixture.Must(simdevice.StartAzure("image 1"))(t).HostData()
	for _, c := range claims {
		fixture.Equal(t, c.Format, attest.FormatAzureSNP)
		fixture.Equal(t, c.HostData, first)
	}
	var listing struct{ Value []struct{ Code string } }
	w.Get(w.Leader(), "/gov/service/nodes?api-version=2024-07-01", &listing)
	fixture.Equal(t, listing.Value[0].Code, first)
	for _, n := range w.Nodes() {
		before, after, _ := strings.Cut(w.NodeLog(n), tracePrefix+"extend\n"+tracePrefix+"close\n")
		if countDeviceUses(before, "quote") != 1 || after == "" || strings.Contains(after, tracePrefix) {
			t.Errorf("want one quote, and then the end of the TPM's use:\n%s", w.NodeLog(n))
		}
	}

	t.Setenv(idKeyEnv, "somebody's own")
	w.expectRefusal(t, "The ID key, family or version of the paravisor is not authorised")
	t.Setenv(idKeyEnv, "")
	t.Setenv(imageEnv, "image 2")
	w.expectRefusal(t, "Quote host data is not authorised")
	w.Pass(service.Action{Name: "add_snp_host_data", Args: service.Args{
		"host_data": fixture.Must(simdevice.StartAzure("image 2"))(t).HostData(), "security_policy": "",
	}})
	w.Join()
	fixture.Equal(t, w.ReadAll(), 3)
}

func TestNoServiceBeginsUnderAnUnknownIDKey(t *testing.T) {
	t.Setenv(idKeyEnv, "somebody's own")
	w, err := tryStartService(t, 1, onAzure(t))
	if err == nil {
		t.Fatal("a service began on it")
	}
	fixture.Contains(t, w.allLogs(t), "the paravisor has an unknown ID key")
}

func TestAMachineThatMeasuresOnlyFirmware(t *testing.T) {
	attestation := onSNP(t)
	t.Setenv(vendorEnv, "Google")
	node := service.Launch(t, service.Binary(t), t.TempDir(), joinConfig(attestation))
	fixture.Fails(t, node.WaitEnd(), "exit status 1")
	fixture.Contains(t, node.Log(), "covers only the cloud's firmware", "snp_allow_firmware_only")

	attestation["snp_allow_firmware_only"] = true
	claims := startService(t, 2, attestation).verifiedClaims(t)
	if len(claims) != 2 || !claims[0].FirmwareOnly || !claims[1].FirmwareOnly {
		t.Errorf("the evidence does not tell: %+v", claims)
	}
}

// All nodes restart. Nothing is sealed, so the member's share opens the ledger.
func TestARecoveryOnAzure(t *testing.T) {
	attestation := onAzure(t)
	o := sandbox.Options{
		Workspace: filepath.Join(t.TempDir(), "workspace"), Nodes: 2, Members: 1, Users: 1,
		Constitution: []string{constitution.Default()}, SignatureDelay: "100ms", Lasting: true,
		Binary: service.Binary(t), Progress: t.Logf,
	}
	o.Adjust = func(node int, config map[string]any) {
		config["attestation"] = attestation
		if command := service.ConfigObject(config, "command"); command["type"] == "Recover" {
			command["service_certificate_file"] = "service_cert.pem" // the founder left a link to it
			return
		}
		moveFilesIn(t, filepath.Join(o.Workspace, "sandbox_"+strconv.Itoa(node)), config)
	}
	fixture.Check(t, fixture.Must(sandbox.Start(t.Context(), o))(t).Stop())
	recovered := fixture.Must(sandbox.Resume(t.Context(), o))(t)
	defer func() { fixture.NoError(t, recovered.Stop()) }()
	c := fixture.Must(recovered.ClientAt(recovered.Nodes()[1]))(t)
	defer c.Close()
	policy := fixture.Must(c.JoinPolicy(t.Context()))(t)
	fixture.SlicesEqual(t, slices.Collect(maps.Keys(policy.SNP.HostData)),
		[]string{fixture.Must(simdevice.StartAzure("image 1"))(t).HostData()})
	fixture.Equal(t, len(policy.SNP.Measurements), 0, "measurements of the paravisor")
	fixture.Equal(t, fixture.Must(c.ServiceInfo(t.Context()))(t).Status, "Open")
}
