//go:build integration

package apps

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// badBundle is a bundle that cannot work.
type badBundle struct {
	name      string
	endpoints string
	modules   map[string]string // nil for one that works
	raw       bool              // deploy without compiling at once
	// tool has words of the tools' error, and node those of the service's error when the proposal
	// is made or would be applied. called has words of the response to GET /app/a/1, if the service
	// accepts the bundle.
	tool, node, called string
}

const workingModule = `export function f() { return { body: "works" } }`

var badBundles = []badBundle{
	{name: "missing import", endpoints: endpoint("/a/{x}", "f", ""), modules: map[string]string{"m.js": `import "./n.js"; ` + workingModule},
		tool: "it imports, directly or not, '/n.js', which is not there",
		node: "Unable to serialize bytecode for JS module '/m.js'"},
	{name: "missing import, loaded late", raw: true, endpoints: endpoint("/a/{x}", "f", ""), modules: map[string]string{"m.js": `import "lodash-es"; ` + workingModule},
		tool: "'/lodash-es', which is not there", called: "Failed to compile module '/m.js': null"},
	{name: "syntax error", endpoints: endpoint("/a/{x}", "f", ""), modules: map[string]string{"m.js": workingModule, "n.js": "let"},
		tool: "module '/n.js' does not compile: SyntaxError: ",
		node: "Unable to serialize bytecode for JS module '/n.js'"},
	{name: "cycle of exports", endpoints: endpoint("/a/{x}", "f", ""), modules: map[string]string{"m.js": `export { f } from "./n.js"`, "n.js": `export { f } from "./m.js"`},
		called: "Failed to execute /m.js: SyntaxError: "},
	{name: "seventeen megabytes", endpoints: endpoint("/a/{x}", "f", ""), modules: map[string]string{"m.js": workingModule + strings.Repeat("\n//34567", 20_000_000/9)},
		tool: "over the limit of 16777216 bytes together", node: "413"},
	{name: "twin templates", endpoints: `{"/a/{x}":{"get":` + properties("") + `},"/a/{y}":{"get":` + properties("") + `}}`,
		tool:   `app.json: endpoint GET "/a/{y}": the template is the same as "/a/{x}"`,
		called: "Multiple potential matches for path: /a/1"},
	{name: "template without end", endpoints: `{"/a/{x":{"get":` + properties("") + `}}`,
		tool:   `app.json: endpoint "/a/{x": the template lacks a closing brace`,
		called: "Invalid templated path"},
	{name: "unknown policy", endpoints: endpoint("/a/{x}", "f", `"authn_policies":["no_auth","nobody"]`),
		tool:   `endpoint GET "/a/{x}": authn_policies: unknown authentication policy "nobody"`,
		called: "Exception: Unknown auth policy: nobody"},
	{name: "empty all_of", endpoints: endpoint("/a/{x}", "f", `"authn_policies":[{"all_of":[]}]`),
		tool: "authn_policies: it holds", called: "Exception: Unsupported auth policy."},
	{name: "bad mode", endpoints: endpoint("/a/{x}", "f", `"mode":"write"`), tool: "mode must be one of", node: "mode"},
	{name: "bad forwarding", endpoints: endpoint("/a/{x}", "f", `"forwarding_required":1`), tool: "forwarding_required must be one of", node: "forwarding_required"},
	{name: "bad redirection", endpoints: endpoint("/a/{x}", "f", `"redirection_strategy":"up"`), tool: "redirection_strategy must be one of", node: "redirection_strategy"},
	{name: "unknown module", endpoints: endpoint("/a/{x}", "f", `"js_module":"n.js"`), tool: `js_module "n.js" is not among the modules`, node: "module 'n.js' not found in bundle"},
	{name: "bad function", endpoints: endpoint("/a/{x}", "f", `"js_function":7`), tool: "js_function must be a text", node: "js_function"},
	{name: "missing function", endpoints: endpoint("/a/{x}", "g", ""), called: "Failed to find export 'g' in module '/m.js'"},
	{name: "bad openapi", endpoints: endpoint("/a/{x}", "f", `"openapi":"text"`), tool: "openapi must be an object", node: "openapi"},
	{name: "bad hiding", endpoints: endpoint("/a/{x}", "f", `"openapi_hidden":"yes"`), tool: "openapi_hidden must be true or false", node: "openapi_hidden"},
	{name: "bad reuse", endpoints: endpoint("/a/{x}", "f", `"interpreter_reuse":"k"`), tool: `interpreter_reuse must be {"key": "a text"}`, called: "works"},
	{name: "bad waiting", endpoints: endpoint("/a/{x}", "f", `"await_promise":"yes"`), tool: "await_promise must be true or false", called: "works"},
	{name: "unknown method", endpoints: `{"/a/{x}":{"brew":` + properties("") + `}}`, tool: `endpoint BREW "/a/{x}": unknown method "brew"`, called: "Unknown HTTP method 'BREW'"},
	{name: "no endpoints", endpoints: `7`, tool: "endpoints", node: "endpoints"},
	{name: "cycle of imports, which is none of this",
		endpoints: endpoint("/a/{x}", "f", ""), called: "works",
		modules: map[string]string{"m.js": `import { g } from "./n.js"; export function f() { return { body: g() } } export const w = "works"`, "n.js": `import { w } from "./m.js"; export const g = () => w`}},
}

func properties(more string) string {
	var paths map[string]map[string]json.RawMessage
	if err := json.Unmarshal([]byte(endpoint("/", "f", more)), &paths); err != nil {
		panic(err) // a mistake in the test itself
	}
	return string(paths["/"]["get"])
}

func (b badBundle) proposalArgs() args {
	if b.modules == nil {
		b.modules = map[string]string{"m.js": workingModule}
	}
	var modules []any
	for name, source := range b.modules {
		modules = append(modules, args{"name": name, "module": source})
	}
	a := args{"bundle": args{
		"metadata": args{"endpoints": json.RawMessage(b.endpoints)}, "modules": modules,
	}}
	if b.raw {
		a["disable_bytecode_cache"] = true
	}
	return a
}

// The tools refuse each bundle before a vote, with the reason. The service refuses it when it is
// proposed, applied or called.
func TestBadBundles(t0 *testing.T) {
	s := sharedService(t0)
	for _, b := range badBundles {
		t0.Run(strings.ReplaceAll(b.name, " ", "_"), func(t0 *testing.T) {
			t := &tester{t0, s}
			_, err := bundle.Parse(strings.NewReader(toJSON(b.proposalArgs()["bundle"])))
			switch {
			case b.tool == "" && err != nil:
				t.Errorf("the tools refuse it: %v", err)
			case b.tool != "" && err == nil:
				t.Error("the tools take it")
			case b.tool != "":
				mustContain(t.T, "the tools", err.Error(), b.tool)
			}
			if b.node != "" {
				t.expectProposalRefused(action("set_js_app", b.proposalArgs()), b.node)
				t.get("/app/modules").Must(200) // the application before is still there
				return
			}
			t.deploy(b.proposalArgs())
			mustContain(t.T, "the answer", t.get("/app/a/1").Body,
				strings.NewReplacer("\n", `\n`).Replace(b.called))
		})
	}
	t := &tester{t0, s}
	t.js("return {}").Must(200)
}

// The tools of members and developers report the fault before anything is sent.
func TestToolsRefuseBadBundles(t0 *testing.T) {
	t := &tester{t0, sharedService(t0)}
	bad := badBundles[0]
	file := filepath.Join(t.TempDir(), "proposal.json")
	fixture.Check(t, os.WriteFile(file, []byte(toJSON(args{
		"actions": []any{action("set_js_app", bad.proposalArgs())},
	})), 0o644))
	app := service.WriteApp(t, `{"endpoints":`+bad.endpoints+`}`, bad.modules["m.js"])
	gov := t.On(t.T).As("", t.nodes[0])
	before := fixture.Must(gov.Proposals(t.Context()))(t)
	for _, line := range [][]string{
		{"gov", "propose", file, "--url", t.nodes[0].URL, "--service-cert", t.File("service_cert.pem"), "--member-cert", t.File("member0_cert.pem"), "--member-key", t.File("member0_privk.pem")},
		{"app", "proposal", app},
	} {
		code, out := service.Run(t, line...)
		if code == 0 {
			t.Errorf("%s takes it: %s", line, out)
		}
		mustContain(t.T, strings.Join(line[:2], " "), out, bad.tool)
	}
	if after := fixture.Must(gov.Proposals(t.Context()))(t); len(after) != len(before) {
		t.Errorf("%d proposals, %d before", len(after), len(before))
	}
}
