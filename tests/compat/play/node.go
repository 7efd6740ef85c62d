package play

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"concordat/governance/constitution"
	"concordat/node/tools/operate/nodeproc"
	"concordat/tests/compat/table"
)

// AcceptAll is a resolve function that accepts every valid proposal, as the recordings of
// applications require.
const AcceptAll = "export function resolve(proposal, proposerId, votes, proposalId) { return \"Accepted\"; }\n"

// nodeProcess is the process under test.
type nodeProcess struct {
	dir       string
	addresses map[string]string // of the interfaces
	plaintext map[string]bool   // those without TLS
	proc      *nodeproc.Process
	stop      func()
}

func startNode(ctx context.Context, binary, dir string, s *table.Scenario) (*nodeProcess, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	n := &nodeProcess{dir: dir, plaintext: map[string]bool{}}
	if err := n.writeConfigFiles(s); err != nil {
		return nil, err
	}
	binary, err := filepath.Abs(binary)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	n.proc = nodeproc.New(exec.CommandContext(ctx, binary, "node", "--config", nodeproc.ConfigFile),
		dir)
	if err := n.proc.Start(); err != nil {
		cancel()
		return nil, err
	}
	n.stop = func() { cancel(); <-n.proc.Exited() }
	if err := n.waitReady(ctx); err != nil {
		n.stop()
		return nil, fmt.Errorf("%w; see %s", err, n.proc.LogPath())
	}
	return n, nil
}

// writeConfigFiles writes the files of the scenario to the node's folder. Their addresses are on
// loopback, and the system chooses the ports.
func (n *nodeProcess) writeConfigFiles(s *table.Scenario) error {
	files := map[string]string{}
	for name, text := range s.Files {
		files[name] = text
	}
	var names []string
	for _, f := range append(constitution.Files(), constitution.Virtual()) {
		if s.AcceptAll && f.Name == "resolve.js" {
			f.Text = AcceptAll
		}
		files[f.Name] = f.Text
		names = append(names, f.Name)
	}
	command, _ := s.Config["command"].(map[string]any)
	first, _ := command["start"].(map[string]any)
	network, _ := s.Config["network"].(map[string]any)
	interfaces, _ := network["rpc_interfaces"].(map[string]any)
	if first == nil || interfaces == nil {
		return errors.New("the table's configuration starts no service")
	}
	first["constitution_files"] = names
	network["node_to_node_interface"] = map[string]any{"bind_address": "127.0.0.1:0"}
	for name, i := range interfaces {
		i := i.(map[string]any)
		i["bind_address"] = "127.0.0.1:0"
		delete(i, "published_address")
		endorsed, _ := i["endorsement"].(map[string]any)
		n.plaintext[name] = endorsed["authority"] == "Unsecured"
	}
	s.Config["output_files"] = map[string]any{"rpc_addresses_file": nodeproc.AddressesFile}
	text, err := json.MarshalIndent(s.Config, "", " ")
	if err != nil {
		return err
	}
	files[nodeproc.ConfigFile] = string(text)
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(n.dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// waitReady returns when the node answers with the service's certificate.
func (n *nodeProcess) waitReady(ctx context.Context) error {
	for end := time.Now().Add(responseTimeout); ; time.Sleep(pollInterval) {
		var err error
		if n.addresses, err = nodeproc.ReadAddresses(n.dir); err == nil {
			_, err = n.roundTrip(ctx, "", "", "GET",
				[]byte("GET /node/state HTTP/1.1\r\nhost: x\r\n\r\n"))
		}
		if err == nil {
			return nil
		}
		if ended := n.checkAlive(); ended != nil {
			return ended
		}
		if time.Now().After(end) {
			return fmt.Errorf("the node does not answer: %w", err)
		}
	}
}

func (n *nodeProcess) checkAlive() error {
	if n.proc.Alive() {
		return nil
	}
	return fmt.Errorf("the node ended: %w", n.proc.Err())
}

// defaultBindings returns this project's texts for the table's requests, by placeholder.
func defaultBindings() map[string]string {
	all := append(constitution.Files(), constitution.Virtual())
	by := map[string]string{}
	for _, f := range all {
		by[f.Name] = f.Text
	}
	return map[string]string{
		"AV": "api-version=2024-07-01", "PV": "api-version=2023-06-01-preview",
		"NOW":                  time.Now().UTC().Format("20060102150405Z"),
		"DEFAULT_CONSTITUTION": constitution.Join(all),
		"DEFAULT_VALIDATE":     by["validate.js"] + "\n" + by["apply.js"] + "\n",
		"DEFAULT_ACTIONS":      "\n" + by["actions.js"],
	}
}

// bindIdentities binds the ids and certificates of all people and of the service, and the sample
// application.
func (p *scenarioRunner) bindIdentities(files map[string]string) error {
	for name, text := range files {
		if who, ok := strings.CutSuffix(name, "_cert.pem"); ok {
			p.bindings[who+"_cert"] = text
			p.bindings[who+"_id"] = certID(text)
		}
	}
	service, err := os.ReadFile(filepath.Join(p.dir, "service_cert.pem"))
	if err != nil {
		return err
	}
	p.bindings["service_cert"] = string(service)
	app, err := os.ReadFile("js-apps/logging/src/logging.js")
	p.bindings["CCF_LOGGING_APP"] = string(app)
	return err
}
