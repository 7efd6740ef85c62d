// Package drill runs services through disasters, as operators and members do. Nodes are processes
// that are killed. Their files are copied, a new node recovers the service from the copy, and
// members decide, submit shares and open it again. The package uses only HTTP, and knows only what
// the service's consortium knows.
package drill

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"concordat/governance/constitution"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Timeout bounds each step, also on a busy machine.
const Timeout = service.Timeout

// Service is a service with all nodes that it ever had.
type Service struct {
	testing.TB
	Dir       string // of everything
	Binary    string // the product
	Members   []*Member
	Threshold int
	// Launcher, if set, runs the nodes instead of Binary.
	Launcher service.Launcher
	// Adjust, if set, changes the configuration of each node.
	Adjust func(config map[string]any)
	// ForgesShares makes the forged snapshot contain shares of its own secret, sealed for the
	// members.
	ForgesShares bool
	Cert         []byte // the newest identity
	Nodes        []*Node
	// CertHistory are the certificates of all identities, oldest first.
	CertHistory [][]byte
	written     []Write
	forged      *forgedSnapshot // nil before the first disaster
}

// New returns a service without nodes. Its nodes run the binary, and end with the test.
func New(t testing.TB, binary, dir string, members []*Member) *Service {
	t.Helper()
	s := &Service{TB: t, Dir: dir, Binary: binary, Members: members, Threshold: 1}
	s.failOnError(os.MkdirAll(filepath.Join(dir, "common"), 0o755))
	for _, m := range members {
		s.writeCommonFile(m.Name+"_cert.pem", m.Cert)
		if m.EncryptionPublic != nil {
			s.writeCommonFile(m.Name+"_enc_pubk.pem", m.EncryptionPublic)
		}
	}
	return s
}

// Adopt returns a service that others ran until it died. Only its identity and the members' keys
// are known.
func Adopt(t testing.TB, binary, dir string, members []*Member, identity []byte) *Service {
	t.Helper()
	s := New(t, binary, dir, members)
	s.Cert, s.CertHistory = identity, [][]byte{identity}
	return s
}

func (s *Service) failOnError(err error) {
	s.Helper()
	fixture.Check(s, err)
}

func (s *Service) writeCommonFile(name string, content []byte) string {
	s.Helper()
	path := filepath.Join(s.Dir, "common", name)
	s.failOnError(os.WriteFile(path, content, 0o600))
	return path
}

// File returns the path of a file of the consortium.
func (s *Service) File(name string) string { return filepath.Join(s.Dir, "common", name) }

// CertFile returns a file with the newest identity of the service.
func (s *Service) CertFile() string {
	return s.writeCommonFile(fmt.Sprintf("service_cert_%d.pem", len(s.CertHistory)-1), s.Cert)
}

// ReadIdentity reads the identity that a node wrote.
func (s *Service) ReadIdentity(n *Node) {
	s.Helper()
	s.retryUntilOK("the node writes the service's certificate", func() error {
		if err := n.checkAlive(); err != nil {
			return err
		}
		b, err := os.ReadFile(filepath.Join(n.Dir, "service_cert.pem"))
		if err == nil && len(b) == 0 {
			err = errors.New("it is empty")
		}
		if err == nil {
			_, err = keys.ParseCertPEM(b)
		}
		s.Cert = b
		return err
	})
	s.CertHistory = append(s.CertHistory, s.Cert)
}

// permanentError is an error that will not pass by waiting.
type permanentError struct{ error }

func (s *Service) retryUntilOK(what string, try func() error) {
	s.Helper()
	service.RetryUntil(s, what, func() error {
		err := try()
		if h := (permanentError{}); errors.As(err, &h) {
			s.Fatalf("%s: %v", what, err)
		}
		return err
	})
}

// Found starts the first node of a new service.
func (s *Service) Found() *Node {
	s.Helper()
	var members []any
	for _, m := range s.Members {
		row := map[string]any{"certificate_file": s.File(m.Name + "_cert.pem")}
		if m.EncryptionPublic != nil {
			row["encryption_public_key_file"] = s.File(m.Name + "_enc_pubk.pem")
		}
		if m.Role != "" {
			row["recovery_role"] = m.Role
		}
		members = append(members, row)
	}
	var files []string
	for i, f := range append(constitution.Files(), constitution.Virtual()) {
		files = append(files, s.writeCommonFile(fmt.Sprintf("constitution_%d.js", i),
			[]byte(f.Text)))
	}
	n := s.Start(map[string]any{
		"type": "Start", "service_certificate_file": "service_cert.pem",
		"start": map[string]any{
			"constitution_files": files, "members": members,
			"service_configuration": map[string]any{"recovery_threshold": s.Threshold},
			"service_subject_name":  "CN=Drill Service",
		},
	}, NodeFiles{})
	s.ReadIdentity(n)
	n.WaitState("PartOfNetwork")
	s.Activate(n)
	return n
}

// Join starts a node that asks to join, and waits until the service knows it.
func (s *Service) Join(via *Node, files NodeFiles) *Node {
	s.Helper()
	n := s.Start(map[string]any{
		"type": "Join", "service_certificate_file": s.CertFile(),
		"join": map[string]any{
			"target_rpc_address": via.hostPort(), "retry_timeout": "200ms", "follow_redirect": true,
		},
	}, files)
	s.retryUntilOK("the service knows the node that joins", func() error {
		if err := n.checkAlive(); err != nil {
			return err
		}
		return n.findID(via)
	})
	return n
}

// Add starts a node that joins and takes part. Members trust it if that is needed.
func (s *Service) Add(via *Node, files NodeFiles) *Node {
	s.Helper()
	n := s.Join(via, files)
	if n.fetchNodeStatus(via) == "Pending" {
		s.Pass(via, Trust(n.ID))
	}
	want := "PartOfNetwork"
	if st := via.State(); st == "PartOfPublicNetwork" {
		want = st
	}
	n.WaitState(want)
	s.CheckForgeryIgnored(n)
	return n
}

// Recover starts a node with the files of a dead service, and waits until it serves
// the public part.
func (s *Service) Recover(files NodeFiles) *Node {
	s.Helper()
	n := s.TryRecover(files)
	s.ReadIdentity(n)
	n.WaitState("PartOfPublicNetwork")
	s.CheckForgeryIgnored(n)
	s.failOnError(n.findID(n))
	return n
}

// TryRecover starts such a node without waiting.
func (s *Service) TryRecover(files NodeFiles) *Node {
	s.Helper()
	previous := s.CertFile()
	if files.Identity != nil {
		previous = s.writeCommonFile("some_other_service.pem", files.Identity)
	}
	return s.Start(map[string]any{
		"type": "Recover", "service_certificate_file": "service_cert.pem",
		"recover": map[string]any{
			"previous_service_identity_file":            previous,
			"initial_service_certificate_validity_days": 90,
		},
	}, files)
}

// NodeFiles has the files for a new node.
type NodeFiles struct {
	Ledger, Snapshots, Keyring string   // folders that are copied into the node's
	ReadOnly                   []string // folders named as read-only ledger directories
	Identity                   []byte   // the previous identity, if not the newest
}

// Files returns the files of a node, which must not run any more.
func (n *Node) Files() NodeFiles {
	return NodeFiles{
		Ledger: filepath.Join(n.Dir, "ledger"), Snapshots: filepath.Join(n.Dir, "snapshots"),
	}
}

const rpcInterface = "primary_rpc_interface"

// Start starts a process with a command of the configuration.
func (s *Service) Start(command map[string]any, files NodeFiles) *Node {
	s.Helper()
	n := &Node{s: s, Dir: filepath.Join(s.Dir, fmt.Sprintf("node_%d", len(s.Nodes)))}
	s.failOnError(os.MkdirAll(n.Dir, 0o755))
	for name, from := range map[string]string{
		"ledger": files.Ledger, "snapshots": files.Snapshots, "keyring": files.Keyring,
	} {
		if _, err := os.Stat(from); from != "" && err == nil {
			s.failOnError(os.CopyFS(filepath.Join(n.Dir, name), os.DirFS(from)))
		}
	}
	// a recovery without a ledger needs the folder
	if command["type"] == "Recover" && files.ReadOnly == nil {
		s.failOnError(os.MkdirAll(filepath.Join(n.Dir, "ledger"), 0o755))
	}
	s.PlantForgery(n)
	ledgerOptions := map[string]any{"chunk_size": "20KB"}
	if files.ReadOnly != nil {
		ledgerOptions["read_only_directories"] = files.ReadOnly
	}
	config := service.Config(command)
	config["ledger_signatures"] = map[string]any{"delay": "100ms"}
	config["ledger"] = ledgerOptions
	config["consensus"] = map[string]any{"message_timeout": "150ms", "election_timeout": "1500ms"}
	if s.Adjust != nil {
		s.Adjust(config)
	}
	if s.Launcher != nil {
		n.Process = service.LaunchWith(s, s.Launcher, n.Dir, config)
	} else {
		n.Process = service.Launch(s, s.Binary, n.Dir, config)
	}
	s.Nodes = append(s.Nodes, n)
	return n
}

// Live returns the nodes whose process runs.
func (s *Service) Live() (list []*Node) {
	for _, n := range s.Nodes {
		if n.checkAlive() == nil {
			list = append(list, n)
		}
	}
	return list
}

// KillAll is the disaster: it kills all nodes. Before that somebody forged a snapshot, see Forge.
func (s *Service) KillAll() {
	s.Helper()
	s.Forge()
	for _, n := range s.Live() {
		n.Kill()
	}
}

// Leader waits for a primary that all running nodes follow.
func (s *Service) Leader() (leader *Node) {
	s.Helper()
	s.retryUntilOK("the nodes agree on a primary", func() error {
		ids := map[string]bool{}
		for _, n := range s.Live() {
			var v struct {
				Primary string `json:"primary_id"`
			}
			if err := n.Get("/node/network", &v); err != nil {
				return err
			}
			if v.Primary == n.ID {
				leader = n
			}
			ids[v.Primary] = true
		}
		if len(ids) != 1 || leader == nil {
			return fmt.Errorf("primaries %v", slices.Sorted(maps.Keys(ids)))
		}
		return nil
	})
	return leader
}

// Abort gives up a recovery. Its identity was never that of an open service, so the one before
// counts again.
func (s *Service) Abort() {
	s.KillAll()
	s.CertHistory = s.CertHistory[:len(s.CertHistory)-1]
	s.Cert = s.CertHistory[len(s.CertHistory)-1]
}

// Fingerprint returns digests of the files in a folder, to check later that they are unchanged.
func (s *Service) Fingerprint(dir string) map[string]string {
	s.Helper()
	prints := map[string]string{}
	s.failOnError(filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		prints[path] = fmt.Sprintf("%d %x", len(b), sha256.Sum256(b))
		return err
	}))
	return prints
}
