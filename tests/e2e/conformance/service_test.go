//go:build integration

package conformance

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/js-apps/bundle"
	"concordat/ledger"
	"concordat/tests/e2e/apicheck"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// peer is a node, as its clients see it.
type peer struct {
	name       string
	dir        string
	url        string            // of the interface that forwards
	interfaces map[string]string // addresses of all
	id         string
	// writes and reads have separate connections. On a connection that was forwarded, reads would
	// be forwarded too, and never show the backup's own response.
	writes, reads *http.Client
	seen          ledger.TxID // committed here, as far as is known
}

type testService struct {
	*service.Service // nil for a service that a test started itself
	dir              string
	peers            []*peer
	processes        []*service.Process // those that a test started itself
	members          []*member          // active ones that vote
	cert             []byte             // of the service, as the first node wrote it
	owner            *testing.T         // of a service that ends with a test
	rules            constitutionName
	rotation         int
	clock            uint64      // created_at of the last proposal
	last             ledger.TxID // the newest write that a test knows of
	// api compares every response with the service's own OpenAPI documents. Nil checks nothing.
	api *apicheck.Checker
}

// First members of the shared service, and its recovery threshold.
const (
	founders  = 3
	threshold = 2
)

// redirecting is the second interface of every node.
const redirecting = "redirecting"

var startOnce sync.Once

// threeNodeService is the service of three nodes that most checks use.
var threeNodeService *testService

func sharedService(t *testing.T) *testService {
	t.Helper()
	startOnce.Do(func() { threeNodeService = startThree(t, service.PackageScoped(t)) })
	if threeNodeService == nil {
		t.Fatal("the service did not start")
	}
	return threeNodeService
}

func startThree(now *testing.T, t testing.TB) *testService {
	s := &testService{rules: standard, Service: service.Start(t, service.Options{
		Nodes: 3, Members: founders, ChunkSize: "5MB", ElectionTimeout: 2 * time.Second,
		SignatureDelay: "1000ms",
		MaxBody:        "1MB", // CCF's default, which only this key applies to proposals too
		Adjust:         adjustConfig,
	})}
	s.clock, s.cert = uint64(time.Now().Unix()), s.Cert() // after the time that opening it took
	for i, name := range []string{"alice", "bob", "carol"} {
		s.members = append(s.members, loadMember(t, name, s.File(fmt.Sprintf("member%d", i))))
	}
	nodes := s.Nodes()
	s.api = apicheck.New(s.HTTP(""), nodes[0].URL)
	t.Cleanup(func() { reportAPIProblems(t, s.api) })
	for _, n := range nodes {
		s.peers = append(s.peers, s.newPeer(t, n.Dir, n.ID))
	}
	(&tester{now, s}).redeploy()
	return s
}

// reportAPIProblems reports every response that did not match the OpenAPI documents.
func reportAPIProblems(t testing.TB, api *apicheck.Checker) {
	if p := api.Problems(); len(p) > 0 {
		t.Errorf("%d answers do not fit the OpenAPI documents:\n%s", len(p), strings.Join(p, "\n"))
	}
	n, operations := api.CountResponses()
	t.Logf("%d answers of %d operations were compared with the OpenAPI documents", n, operations)
}

// adjustConfig gives each node more interfaces: one that redirects, one for each protocol and
// authority that a check needs, one that no other node has, and one that allows almost nothing.
func adjustConfig(node int, config map[string]any) {
	interfaces := service.Interfaces(config)
	interfaces[redirecting] = service.Redirecting()
	interfaces["two"] = map[string]any{"bind_address": "127.0.0.1:0", "app_protocol": "HTTP2"}
	interfaces["plain"] = map[string]any{
		"bind_address": "127.0.0.1:0", "endorsement": map[string]any{"authority": "Unsecured"},
	}
	interfaces["own"] = map[string]any{
		"bind_address": "127.0.0.1:0", "endorsement": map[string]any{"authority": "Node"},
	}
	interfaces[fmt.Sprint("only", node)] = map[string]any{"bind_address": "127.0.0.1:0"}
	interfaces["narrow"] = map[string]any{
		"bind_address": "127.0.0.1:0", "accepted_endpoints": []string{"/node/state"},
	}
	if node == 0 {
		service.ConfigObject(config, "command", "start",
			"service_configuration")["recovery_threshold"] = threshold
	}
}

// app returns the logging application with a few endpoints of the tests' own.
func app(t testing.TB) *bundle.Bundle {
	t.Helper()
	b := fixture.Must(bundle.Build(filepath.Join(fixture.Root(t), service.Logging)))(t)
	var meta struct {
		Endpoints map[string]map[string]json.RawMessage `json:"endpoints"`
	}
	fixture.Decode(t, b.Metadata, &meta)
	add := func(verb, path, function, policies, redirection string) {
		meta.Endpoints[path] = map[string]json.RawMessage{verb: json.RawMessage(fmt.Sprintf(
			`{"js_module":"extra.js","js_function":%q,"authn_policies":%s,"forwarding_required":"sometimes","mode":"readonly","redirection_strategy":%q,"openapi":{}}`,
			function, policies, redirection))}
	}
	add("get", "/extra/spin", "spin", "[]", "none")
	add("get", "/extra/who", "who", `["user_cert"]`, "none")
	add("get", "/extra/backup", "who", `[]`, "to_backup")
	b.Modules = append(b.Modules, bundle.Module{Name: "extra.js", Module: `
export function spin() { for (;;) {} }
export function who(request) { return { body: request.caller }; }
`})
	b.Metadata = fixture.Encode(t, meta)
	return b
}

func (s *testService) newPeer(t testing.TB, dir, id string) *peer {
	t.Helper()
	list := service.Addresses(t, dir)
	return &peer{
		name: filepath.Base(dir), dir: dir, id: id,
		url: "https://" + list["primary_rpc_interface"], interfaces: list,
		writes: s.newCheckedClient(t), reads: s.newCheckedClient(t),
	}
}

// newCheckedClient returns a client that trusts only the service, and whose responses are compared
// with the documents.
func (s *testService) newCheckedClient(t testing.TB, change ...func(*http.Transport)) *http.Client {
	t.Helper()
	c := service.HTTP(t, s.cert, nil, change...)
	if s.api != nil {
		c.Transport = s.api.Transport(c.Transport)
	}
	return c
}

// nextPeer returns another node each time.
func (s *testService) nextPeer() *peer {
	s.rotation++
	return s.peers[s.rotation%len(s.peers)]
}

// nextAPIVersion returns another version of the governance interface each time.
func (s *testService) nextAPIVersion() string {
	if s.rotation/len(s.peers)%2 == 0 {
		return version2024
	}
	return versionPreview
}

const (
	version2024    = "2024-07-01"
	versionPreview = "2023-06-01-preview"
)

// nextCreatedAt returns a time that no proposal has had yet.
func (s *testService) nextCreatedAt() uint64 {
	s.clock++
	return s.clock
}
