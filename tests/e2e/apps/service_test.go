//go:build integration

package apps

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"path/filepath"
	"sync"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/ledger"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

type testService struct {
	*service.Service
	nodes []*sandbox.Node         // the first is the primary
	http  map[string]*http.Client // by caller; "" has no certificate
	ids   map[string]string       // of people, by name
	last  ledger.TxID             // the newest write that a test knows of
	main  *bundle.Bundle
}

const redirecting = "redirecting"

var startOnce sync.Once

// sharedInstance is the service of all tests.
var sharedInstance *testService

func sharedService(t *testing.T) *testService {
	t.Helper()
	startOnce.Do(func() {
		s := &testService{
			http: map[string]*http.Client{}, ids: map[string]string{},
			main: fixture.Must(bundle.Build(filepath.Join("testdata", "app")))(t),
		}
		s.Service = service.Start(service.PackageScoped(t), service.Options{
			App: "tests/e2e/apps/testdata/app", Nodes: 2, Users: 2, ChunkSize: "5MB",
			Adjust: adjustConfig,
		})
		s.nodes = s.Nodes()
		for _, who := range []string{"", "user0", "user1", "member0"} {
			if s.http[who] = s.HTTP(who); who != "" {
				s.ids[who] = service.CertID(t, s.Read(who+"_cert.pem"))
			}
		}
		sharedInstance = s
	})
	if sharedInstance == nil {
		t.Fatal("the service did not start")
	}
	return sharedInstance
}

// adjustConfig makes elections rare, since no check is about them, bounds bodies as an operator
// would, and gives each node an interface that redirects.
func adjustConfig(_ int, config map[string]any) {
	config["consensus"] = map[string]any{"message_timeout": "200ms", "election_timeout": "5000ms"}
	interfaces := service.Interfaces(config)
	for _, i := range interfaces {
		i.(map[string]any)["http_configuration"] = map[string]any{"max_body_size": "4MB"}
	}
	interfaces[redirecting] = service.Redirecting()
}

// redirectingAddress returns the address of a node's interface that redirects.
func (t *tester) redirectingAddress(n *sandbox.Node) string {
	t.Helper()
	return "https://" + service.Addresses(t, n.Dir)[redirecting]
}

type args = service.Args

func action(name string, a any) service.Action { return service.Action{Name: name, Args: a} }

// passProposal makes the member propose something and vote for it.
func (t *tester) passProposal(actions ...service.Action) {
	t.Helper()
	t.On(t.T).Pass(actions...)
}

// expectProposalRefused expects the service to refuse a proposal, when it is made or when it would
// be carried out, with all of these words.
func (t *tester) expectProposalRefused(a service.Action, words ...string) {
	t.Helper()
	err := t.PassAt(context.Background(), t.nodes[0], a)
	if err == nil {
		t.Errorf("%s is accepted", a.Name)
		return
	}
	for _, w := range words {
		mustContain(t.T, "the refusal", err.Error(), w)
	}
}

// app returns a bundle of one module, m.js, written by hand and not checked.
func app(endpoints string, source string) args {
	return args{"bundle": args{
		"metadata": args{"endpoints": json.RawMessage(endpoints)},
		"modules":  []any{args{"name": "m.js", "module": source}},
	}}
}

// endpoint returns GET of a path, served by any function of m.js. more replaces or adds properties.
func endpoint(path, function, more string) string {
	base := args{
		"js_module": "m.js", "js_function": function, "mode": "readonly",
		"authn_policies": []string{"no_auth"}, "forwarding_required": "never",
	}
	if more != "" {
		if err := json.Unmarshal([]byte("{"+more+"}"), &base); err != nil {
			panic(err) // of the test itself
		}
	}
	text, err := json.Marshal(args{path: args{"get": base}})
	if err != nil {
		panic(err)
	}
	return string(text)
}

// deploy deploys an app by vote, and the main one again when the check is over.
func (t *tester) deploy(a args) {
	t.Helper()
	t.passProposal(action("set_js_app", a))
	t.Cleanup(func() { t.passProposal(action("set_js_app", args{"bundle": t.main})) })
}

// setRuntimeOptions sets the limits of scripts for one check.
func (t *tester) setRuntimeOptions(o args) {
	t.Helper()
	set := func(o args) service.Action {
		all := args{
			"max_heap_bytes": 100 << 20, "max_stack_bytes": 1 << 20, "max_execution_time_ms": 5000,
		}
		maps.Copy(all, o)
		return action("set_js_runtime_options", all)
	}
	t.passProposal(set(o))
	t.Cleanup(func() {
		t.passProposal(set(args{
			"max_cached_interpreters": 10, "log_exception_details": false,
			"return_exception_details": false,
		}))
	})
}
