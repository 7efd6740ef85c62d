package service

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
)

// Applications for Options.App.
const (
	Register = "tests/robustness/testdata/register"
	Logging  = "js-apps/logging"
)

// Options are those of a cluster. Only Nodes is required. App may be relative to the repository.
type Options = testcluster.Options

// Action is one action of a proposal.
type Action = sandbox.Action

// Args are the arguments of an action.
type Args = map[string]any

// Service is a running service. Its methods end the test on an error.
type Service struct {
	testing.TB
	*testcluster.Cluster
	stop func()
	mu   *sync.Mutex // guards written
	// written has the values of the register application.
	written map[string]string
}

// Start starts a service that ends with the test.
func Start(t testing.TB, o Options) *Service {
	t.Helper()
	s, err := TryStart(t, o)
	fixture.Check(t, err)
	return s
}

// TryStart does the same, for a service that may fail to start.
func TryStart(t testing.TB, o Options) (*Service, error) {
	t.Helper()
	auditAtEnd(t)
	if o.Binary == "" {
		o.Binary = Binary(t)
	}
	if o.Dir == "" {
		o.Dir = filepath.Join(t.TempDir(), "workspace")
	}
	if o.SignatureDelay == "" {
		o.SignatureDelay = "100ms"
	}
	if o.App != "" && !filepath.IsAbs(o.App) {
		o.App = filepath.Join(fixture.Root(t), o.App)
	}
	o.Bare, o.Log = true, t.Logf
	c, err := testcluster.Start(t.Context(), o)
	if err != nil {
		return nil, err
	}
	s := &Service{TB: t, Cluster: c, mu: &sync.Mutex{}, written: map[string]string{}}
	s.stop = sync.OnceFunc(func() {
		fixture.NoError(t, c.Stop(), "stopping")
	})
	t.Cleanup(func() {
		s.stop()
		for _, n := range s.All() {
			if t.Failed() {
				log := s.NodeLog(n)
				t.Logf("log of node %d:\n%s", n.Index, log[max(0, len(log)-20_000):])
			}
		}
	})
	CheckEngines(t, c)
	return s, nil
}

// On returns the same service for another test.
func (s *Service) On(t testing.TB) *Service {
	other := *s
	other.TB = t
	return &other
}

// Stop ends all nodes, as the end of the test would.
func (s *Service) Stop() { s.stop() }

// Leader waits until all nodes follow one primary, and returns it.
func (s *Service) Leader() *sandbox.Node {
	s.Helper()
	n, err := s.WaitHealthy(context.Background())
	fixture.Check(s, err)
	return n
}

// Backups returns the running nodes except the primary.
func (s *Service) Backups() []*sandbox.Node {
	s.Helper()
	leader := s.Leader()
	return slices.DeleteFunc(s.Nodes(), func(n *sandbox.Node) bool { return n.ID == leader.ID })
}

// Join adds a node that takes part.
func (s *Service) Join() *sandbox.Node {
	s.Helper()
	n, err := s.Cluster.Join(s.Context())
	if err == nil {
		err = s.WaitPartOfNetwork(s.Context(), n)
	}
	fixture.Check(s, err)
	return n
}

// AddPending adds a node that members do not trust yet.
func (s *Service) AddPending() *sandbox.Node {
	s.Helper()
	n, err := s.Cluster.AddPending(s.Context())
	fixture.Check(s, err)
	return n
}

// Replace replaces a node by a new one.
func (s *Service) Replace(old *sandbox.Node) *sandbox.Node {
	s.Helper()
	n, err := s.Cluster.Replace(s.Context(), old)
	fixture.Check(s, err)
	return n
}

// Pass makes the members accept actions. It also works while the test cleans up.
func (s *Service) Pass(actions ...Action) {
	s.Helper()
	fixture.Check(s, s.Cluster.Pass(context.Background(), actions...))
}

// Read returns a file of the consortium.
func (s *Service) Read(name string) []byte {
	s.Helper()
	return fixture.File(s, s.File(name))
}

// Cert returns the service's certificate.
func (s *Service) Cert() []byte {
	s.Helper()
	return s.Read("service_cert.pem")
}

// Member returns a member, who can sign.
func (s *Service) Member(i int) *client.Member {
	s.Helper()
	name := fmt.Sprintf("member%d_", i)
	return fixture.Must(client.NewMember(s.Read(name+"cert.pem"), s.Read(name+"privk.pem")))(s)
}

// CertID returns the id of a user or member with a certificate.
func CertID(t testing.TB, cert []byte) string {
	t.Helper()
	return keys.CertID(fixture.Must(keys.ParseCertPEM(cert))(t).Raw)
}

// As returns a client of a node for a user or member, who is named as in the names of the files, or
// without a certificate for "".
func (s *Service) As(who string, n *sandbox.Node) *client.Client {
	s.Helper()
	o := client.Options{URL: n.URL, ServiceCert: s.Cert()}
	if who != "" {
		o.Identity = fixture.Must(client.Identity(s.Read(who+"_cert.pem"),
			s.Read(who+"_privk.pem")))(s)
	}
	c := fixture.Must(client.New(o))(s)
	s.Cleanup(c.Close)
	return c
}

// Client returns a client of a node for the first user.
func (s *Service) Client(n *sandbox.Node) *client.Client {
	s.Helper()
	return s.As("user0", n)
}

// Get reads JSON from a node.
func (s *Service) Get(n *sandbox.Node, path string, v any) {
	s.Helper()
	c := s.Client(n)
	defer c.Close()
	fixture.Check(s, c.GetJSON(context.Background(), path, v))
}

// Addresses returns the addresses of a node's interfaces.
func Addresses(t testing.TB, dir string) (list map[string]string) {
	t.Helper()
	fixture.Decode(t, fixture.File(t, dir, "rpc_addresses.json"), &list)
	return list
}

// NodeLog returns a node's log.
func (s *Service) NodeLog(n *sandbox.Node) string {
	b, err := os.ReadFile(filepath.Join(n.Dir, "node.log"))
	fixture.NoError(s, err, "node", n.Index, "has no log")
	return string(b)
}

// LogLines returns the lines of a node's log that have all words.
func (s *Service) LogLines(n *sandbox.Node, words ...string) (found []string) {
	for line := range strings.Lines(s.NodeLog(n)) {
		if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) }) {
			found = append(found, line)
		}
	}
	return found
}

// WaitLogLine waits until a node's log has a line with all words.
func (s *Service) WaitLogLine(n *sandbox.Node, words ...string) {
	s.Helper()
	Wait(s, fmt.Sprintf("node %d says %q", n.Index, words), func() bool {
		return len(s.LogLines(n, words...)) > 0
	})
}

// ConfigObject returns a part of a configuration, which Options.Adjust changes. It makes what is
// missing.
func ConfigObject(config map[string]any, path ...string) map[string]any {
	for _, name := range path {
		next, ok := config[name].(map[string]any)
		if !ok {
			next = map[string]any{}
			config[name] = next
		}
		config = next
	}
	return config
}

// Interfaces returns the configured interfaces for clients.
func Interfaces(config map[string]any) map[string]any {
	return ConfigObject(config, "network", "rpc_interfaces")
}

// Redirecting returns an interface that redirects requests to the right node.
func Redirecting() map[string]any {
	to := func(role string) map[string]any {
		return map[string]any{"kind": "NodeByRole", "target": map[string]any{"role": role}}
	}
	return map[string]any{"bind_address": "127.0.0.1:0", "redirections": map[string]any{
		"to_primary": to("primary"), "to_backup": to("backup"),
	}}
}

// WriteApp writes an application of one module, src/m.js, and returns its folder.
func WriteApp(t testing.TB, endpoints, module string) string {
	t.Helper()
	dir := t.TempDir()
	fixture.Check(t, os.Mkdir(filepath.Join(dir, "src"), 0o755))
	fixture.Check(t, os.WriteFile(filepath.Join(dir, "app.json"), []byte(endpoints), 0o644))
	fixture.Check(t, os.WriteFile(filepath.Join(dir, "src", "m.js"), []byte(module), 0o644))
	return dir
}
