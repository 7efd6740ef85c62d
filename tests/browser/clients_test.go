package browser

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/manual"
	"concordat/tests/service"
)

// The application of the clients admits users, and pages with a token.
const (
	clientsApp = `{"endpoints": {"/notes/{id}": {
	"get": {"js_module": "m.js", "js_function": "get", "mode": "readonly", "authn_policies": ["user_cert"], "forwarding_required": "never"},
	"put": {"js_module": "m.js", "js_function": "put", "mode": "readwrite", "authn_policies": ["user_cert", "no_auth"], "forwarding_required": "always"}
}}}`
	clientsModule = `const key = ccf.strToBuf("1");
export const get = () => ({ body: { text: ccf.bufToStr(ccf.kv.notes.get(key)) } });
export function put({ caller, headers, body }) {
  if (caller?.policy !== "user_cert" && headers.authorization !== "Bearer good") return { statusCode: 401 };
  ccf.kv.notes.set(key, ccf.strToBuf(body.text()));
  return { statusCode: body.json().text === "pay the rent" ? 204 : 400 };
}`
)

var written = regexp.MustCompile(`(?m)^204 \d+\.\d+$`)

// example returns a file of js-apps/examples/clients, for the node at a URL.
func example(t *testing.T, name, node string) string {
	text := string(fixture.File(t, root, "js-apps", "examples", "clients", name))
	return strings.ReplaceAll(text, "8000", node[strings.LastIndex(node, ":")+1:])
}

// TestTheClientsOfTheManual runs the examples as their README says.
func TestTheClientsOfTheManual(t *testing.T) {
	shop := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write([]byte("<!doctype html>"))
	}))
	t.Cleanup(shop.Close)
	dir := t.TempDir()
	s := service.Start(t, service.Options{
		Dir: filepath.Join(dir, "workspace"), App: service.WriteApp(t, clientsApp, clientsModule),
		Adjust: func(_ int, config map[string]any) {
			for _, i := range service.Interfaces(config) {
				i.(map[string]any)["cors"] = map[string]any{"allowed_origins": []string{shop.URL}}
			}
		},
	})
	readme := manual.Page{Text: example(t, "README.md", s.Leader().URL)}
	fixture.Check(t, os.Symlink(fixture.Root(t)+"/.cache/browser/node_modules", dir+"/node_modules"))
	for _, c := range []struct{ program, file, heading string }{
		{"node", "notes.mjs", "## Node.js"},
		{"python3", "notes.py", "## Python"},
		{"java", "Notes.java", "## Java"},
		{"dotnet", "Notes.cs", "## .NET"},
	} {
		t.Run(c.program, func(t *testing.T) {
			if _, err := exec.LookPath(c.program); err != nil {
				fixture.Missing(t, c.program)
			}
			fixture.Write(t, filepath.Join(dir, c.file), example(t, c.file, s.Leader().URL))
			lines := readme.Section(t, c.heading).Steps()[0].Script
			run := exec.CommandContext(t.Context(), "bash", "-ec", lines)
			run.Dir, run.Env = dir, append(os.Environ(), "DOTNET_CLI_HOME="+dir, "DOTNET_NOLOGO=1",
				"DOTNET_CLI_TELEMETRY_OPTOUT=1", "DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=1",
				"NuGetAudit=false", "UseSharedCompilation=false", "MSBUILDDISABLENODEREUSE=1",
				"DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1") // a machine may have no ICU
			if out, err := run.CombinedOutput(); err != nil || !written.Match(out) {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
	t.Run("page", func(t *testing.T) {
		_, script, _ := strings.Cut(readme.Text, "```js\n")
		script, _, _ = strings.Cut(script, "```")
		script = strings.Replace(script, "https://node.example:8443",
			proxyWithoutTLS(t, s.Leader().URL, s.Cert()), 1)
		said := eval[string](openTab(t, shop.URL), `(async () => { let said; const token = "good",
			console = { log: (...words) => (said = words.join(" ")) };`+script+"return said })()")
		if !written.MatchString(said) {
			t.Errorf("the page says %q", said)
		}
	})
}
