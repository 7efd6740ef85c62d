//go:build integration

// Package reboot tests nodes with command.type Auto, whose machines stop and start again with the
// same configuration.
package reboot

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/cluster/boot"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// machine has a folder, ports and a configuration that outlast its processes.
type machine struct {
	*drill.Node
	s       *drill.Service
	address string
	config  map[string]any
}

// found returns an open service with the drill's application and a rule for dead nodes. Only a node
// that stops cleanly, or a vacant seat, makes room in time.
func found(t *testing.T, size int) (s *drill.Service, machines []*machine) {
	s = drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	s.Adjust = func(config map[string]any) {
		m := &machine{s: s, address: ports.Address(t), config: config}
		machines = append(machines, m)
		command := service.ConfigObject(config, "command")
		command["type"], command["service_certificate_file"] = "Auto", "service_cert.pem"
		command["recover"] = map[string]any{"initial_service_certificate_validity_days": 30}
		if s.Cert != nil {
			dir := filepath.Join(s.Dir, fmt.Sprintf("node_%d", len(s.Nodes)))
			fixture.Write(t, filepath.Join(dir, "service_cert.pem"), s.Cert)
		}
		peers := service.ConfigObject(config, "network", "node_to_node_interface")
		peers["bind_address"] = ports.Address(t)
		service.ConfigObject(service.Interfaces(config), "primary_rpc_interface")["bind_address"] = m.address
		service.ConfigObject(config, "output_files")["sealed_ledger_secret_location"] = "sealed"
		config["attestation"] = map[string]any{"virtual_sealing_key_file": "sealing.key"}
		config["consensus"] = map[string]any{"message_timeout": "100ms", "election_timeout": "1000ms"}
		config["snapshots"] = map[string]any{"tx_count": 30}
	}
	first := s.Found()
	for range size - 1 {
		s.Add(first, drill.NodeFiles{})
	}
	for i, m := range machines {
		m.Node = s.Nodes[i]
	}
	s.Pass(first, drill.App(), s.OpenAction(), drill.Action{
		Name: "set_node_replacement", Args: service.Args{"silent_seconds": 3600, "settle_seconds": 1},
	})
	s.WaitOpen()
	return s, machines
}

// powerOn starts the same command line again.
func powerOn(machines ...*machine) {
	for _, m := range machines {
		m.Process, m.ID = service.Launch(m.s, m.s.Binary, m.Dir, m.config), ""
	}
}

func powerOff(machines ...*machine) {
	for _, m := range machines {
		m.Kill()
	}
}

// ask asks as an operator does, who does not know yet which certificate the node has.
func (m *machine) ask() (boot.Answer, error) {
	c := http.Client{Timeout: service.Timeout, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	resp, err := c.Get("https://" + m.address + boot.Path)
	if err != nil {
		resp, err = c.Get("http://" + m.address + boot.Path)
	}
	if err != nil {
		return boot.Answer{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return boot.Answer{}, err
	}
	return boot.ParseAnswer(body)
}

// await waits until the node is in a phase, and gives a reason with some words.
func (m *machine) await(phase boot.Phase, words string) (a boot.Answer) {
	m.s.Helper()
	service.RetryUntil(m.s, fmt.Sprintf("%s is %s: %s", m.address, phase, words), func() (err error) {
		if ended, how := m.Ended(); ended {
			m.s.Fatalf("%s ended: %v", m.Dir, how)
		}
		if a, err = m.ask(); err == nil &&
			(a.Phase != phase || !strings.Contains(a.WaitingFor, words)) {
			err = fmt.Errorf("it is %s: %s", a.Phase, a.WaitingFor)
		}
		return err
	})
	return a
}

// openByVote waits until machines form one successor, and lets the members open it. Sealed secrets
// do the rest.
func openByVote(s *drill.Service, machines ...*machine) {
	s.Helper()
	cert := machines[0].await(boot.Successor, "concordat recover approve").ServiceCert
	for _, m := range machines {
		fixture.Equal(s, m.await(boot.Successor, "concordat recover approve").ServiceCert, cert)
	}
	s.ReadIdentity(machines[0].Node)
	for _, m := range machines {
		m.WaitState("PartOfPublicNetwork")
	}
	s.Pass(machines[0].Node, s.OpenAction())
	for _, m := range machines {
		m.awaitValues()
	}
}

// awaitValues waits until the node serves all that was ever committed.
func (m *machine) awaitValues() {
	m.s.Helper()
	m.WaitState("PartOfNetwork")
	m.s.CheckLatestValues(m.Node)
	fixture.Equal(m.s, string(fixture.File(m.s, m.Dir, "service_cert.pem")), string(m.s.Cert))
}
