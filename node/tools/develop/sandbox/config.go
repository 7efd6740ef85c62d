package sandbox

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"concordat/node/host/config"
	"concordat/node/tools/operate/nodeproc"
)

// Names in the generated configurations.
const (
	rpcInterface  = "primary_rpc_interface"
	certFile      = "nodecert.pem" // the default of nodes
	completedFile = "constitution.js"
	pidFile       = "node.pid"
)

// Timeouts of nodes on one machine. They are short enough that a new user who kills the primary
// need not wait long, and long enough for a busy laptop.
const (
	messageTimeout  = "100ms"
	electionTimeout = "2000ms"
	joinRetry       = "200ms"
)

// BundleSize is the size of the largest request to a developer's sandbox. By default a node allows
// it only for proposals, so dev warns of other requests that are too large for such a node.
const BundleSize = config.DefaultMaxProposal

// nodeConfig returns a node's configuration file with this command. Paths are relative to the
// node's folder.
func (o *Options) nodeConfig(command map[string]any, port int) map[string]any {
	rpc := map[string]any{"bind_address": fmt.Sprintf("127.0.0.1:%d", port)}
	if o.MaxBody != "" {
		rpc["http_configuration"] = map[string]any{"max_body_size": o.MaxBody}
	}
	if o.HTTP2 {
		rpc["app_protocol"] = "HTTP2"
	}
	if len(o.Web.Origins) > 0 {
		rpc["cors"] = map[string]any{"allowed_origins": o.Web.Origins}
	}
	return map[string]any{
		"network": map[string]any{
			"node_to_node_interface": map[string]any{"bind_address": "127.0.0.1:0"},
			"rpc_interfaces":         map[string]any{rpcInterface: rpc},
		},
		"command": command,
		"node_certificate": map[string]any{"subject_alt_names": []string{
			"iPAddress:127.0.0.1", "dNSName:localhost",
		}, "initial_validity_days": certValidityDays},
		"ledger_signatures": map[string]any{"delay": o.SignatureDelay},
		"consensus": map[string]any{
			"message_timeout": messageTimeout, "election_timeout": electionTimeout,
		},
		"output_files": map[string]any{
			"pid_file": pidFile, "rpc_addresses_file": nodeproc.AddressesFile,
		},
		"attestation": map[string]any{"platform": "Virtual"}, // on every developer's machine
	}
}

// commonPathForNode returns the name by which a node finds a file of the consortium.
func (s *Sandbox) commonPathForNode(name string) string {
	if s.opts.Enclave != nil { // it sees only its folder, which has a link
		return filepath.Join(commonDir, name)
	}
	return filepath.Join("..", commonDir, name)
}

// startCommand returns the command of the first node.
func (s *Sandbox) startCommand(string) (map[string]any, error) {
	var members []any
	for i := range s.opts.Members {
		members = append(members, map[string]any{
			"certificate_file": s.commonPathForNode(fmt.Sprintf("member%d_cert.pem", i)),
			"encryption_public_key_file": s.commonPathForNode(fmt.Sprintf("member%d_enc_pubk.pem",
				i)),
		})
	}
	var files []string
	for i, text := range s.opts.Constitution {
		name := constitutionFile(i)
		if err := os.WriteFile(s.commonPath(name), []byte(text), 0o644); err != nil {
			return nil, err
		}
		files = append(files, s.commonPathForNode(name))
	}
	if s.opts.Completed != "" {
		err := os.WriteFile(s.commonPath(completedFile), []byte(s.opts.Completed), 0o644)
		if err != nil {
			return nil, err
		}
		files = []string{s.commonPathForNode(completedFile)}
	}
	start := map[string]any{
		"constitution_files": files, "members": members,
		"service_configuration":                     map[string]any{"recovery_threshold": 1},
		"initial_service_certificate_validity_days": certValidityDays,
	}
	if s.opts.HasSafeDefaults {
		start["closed"] = true
	}
	if s.opts.Lasting || s.opts.Builtin != "" {
		start["cose_signatures"] = s.receiptNames()
	}
	return map[string]any{
		"type": "Start", "service_certificate_file": s.commonPathForNode("service_cert.pem"),
		"start": start,
	}, nil
}

// joinCommand returns the command of every further node.
func (s *Sandbox) joinCommand(target string) map[string]any {
	return map[string]any{
		"type":                     "Join",
		"service_certificate_file": s.commonPathForNode("service_cert.pem"),
		"join": map[string]any{
			"target_rpc_address": target, "retry_timeout": joinRetry, "follow_redirect": true,
		},
	}
}

func writeConfig(dir string, doc map[string]any) error {
	text, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, nodeproc.ConfigFile), text, 0o644)
}

// ServeFiles lets a node serve its ledger and its snapshots, to followers and backups. It is for
// Options.Adjust.
func ServeFiles(_ int, config map[string]any) {
	for _, i := range config["network"].(map[string]any)["rpc_interfaces"].(map[string]any) {
		i.(map[string]any)["enabled_operator_features"] = []string{"LedgerChunkRead", "SnapshotRead"}
	}
}
