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
  return { statusCode: body.text() === "pay the rent" ? 204 : 400 };
}`
)

var (
	fenced  = regexp.MustCompile("(?s)```(\\w+)\n(.*?)```")
	written = regexp.MustCompile(`(?m)^204 \d+\.\d+$`)
)

// manualExamples returns the blocks of the manual's part about clients, by their language.
func manualExamples(t *testing.T, node string) map[string][]string {
	_, text, _ := strings.Cut(string(fixture.File(t, root+"/docs/APPS.md")), "\n## Clients\n")
	text, _, _ = strings.Cut(text, "\n## ")
	text = strings.ReplaceAll(text, "8000", node[strings.LastIndex(node, ":")+1:])
	found := map[string][]string{}
	for _, m := range fenced.FindAllStringSubmatch(text, -1) {
		found[m[1]] = append(found[m[1]], m[2])
	}
	return found
}

// transcriptCommands returns the commands of a transcript, without its last line, which is the
// response.
func transcriptCommands(transcript string) string {
	lines := strings.Split(strings.TrimSpace(transcript), "\n")
	return strings.ReplaceAll("\n"+strings.Join(lines[:len(lines)-1], "\n"), "\n$ ", "\n")
}

// TestTheClientsOfTheManual runs the examples of docs/APPS.md as they are printed.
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
	code := manualExamples(t, s.Leader().URL)
	fixture.Check(t, os.Symlink(fixture.Root(t)+"/.cache/browser/node_modules", dir+"/node_modules"))
	for _, c := range []struct{ program, file, text, line string }{
		{"node", "notes.mjs", code["js"][0], "node notes.mjs"},
		{"python3", "notes.py", code["python"][0], "python3 notes.py"},
		{"java", "Notes.java", code["java"][0], transcriptCommands(code["console"][0])},
		{"dotnet", "Notes.cs", code["csharp"][0], transcriptCommands(code["console"][1])},
	} {
		t.Run(c.program, func(t *testing.T) {
			if _, err := exec.LookPath(c.program); err != nil {
				fixture.Missing(t, c.program)
			}
			fixture.Write(t, filepath.Join(dir, c.file), c.text)
			run := exec.CommandContext(t.Context(), "bash", "-ec", c.line)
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
		script := strings.Replace(code["js"][1], "https://node.example:8443",
			proxyWithoutTLS(t, s.Leader().URL, s.Cert()), 1)
		said := eval[string](openTab(t, shop.URL), `(async () => { let said; const token = "good",
			console = { log: (...words) => (said = words.join(" ")) };`+script+"return said })()")
		if !written.MatchString(said) {
			t.Errorf("the page says %q", said)
		}
	})
}
