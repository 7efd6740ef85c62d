//go:build integration

// Package dev uses `concordat dev` like a developer of an application: one terminal runs it, an
// editor changes files, and another terminal sends requests.
package dev

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m, runErasableProgram) }

// terminalOutput is a terminal: its output so far, and how much of it was read.
type terminalOutput struct {
	t     *testing.T
	mu    sync.Mutex
	text  bytes.Buffer
	read  int
	wrote chan struct{}
}

func (s *terminalOutput) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case s.wrote <- struct{}{}:
	default:
	}
	return s.text.Write(b)
}

// waitMatch waits for a text after those found before, and returns the match.
func (s *terminalOutput) waitMatch(pattern string) []string {
	s.t.Helper()
	re := regexp.MustCompile("(?m)" + pattern)
	late := time.After(service.Timeout)
	for {
		s.mu.Lock()
		rest := s.text.String()[s.read:]
		if m := re.FindStringSubmatchIndex(rest); m != nil {
			s.read += m[1]
			s.mu.Unlock()
			return re.FindStringSubmatch(rest)
		}
		s.mu.Unlock()
		select {
		case <-s.wrote:
		case <-late:
			s.t.Fatalf("the terminal does not show %q behind what was read:\n%s\n---\n%s", pattern,
				s.text.String()[:s.read], s.text.String()[s.read:])
		}
	}
}

// devSession is a running development service, and the folder it watches.
type devSession struct {
	*testing.T
	*terminalOutput
	app, workspace, url string
	cmd                 *exec.Cmd
	user                *client.Client
}

const endpoints = `{"endpoints": {
	"/order": {"post": {"js_module": "shop.js", "js_function": "order", "mode": "readwrite", "authn_policies": ["no_auth"], "forwarding_required": "always"}},
	"/note/{id}": {"put": {"js_module": "note.js", "js_function": "put", "mode": "readwrite", "authn_policies": ["no_auth"], "forwarding_required": "always"}}
}}`

// noteModule returns a module that answers with its word, and keeps what it was sent.
func noteModule(word string) string {
	return `export function put(request) {
  console.log("saving", request.params.id, { in: "notes" });
  const table = ccf.kv["notes"], key = ccf.strToBuf(request.params.id);
  const old = table.get(key);
  table.set(key, ccf.strToBuf(request.body.text() + (old ? " after " + ccf.bufToStr(old) : "")));
  return { body: "` + word + `" };
}
`
}

// startDev copies the sample of package sourcemap, TypeScript compiled by tsc, adds a module, and
// runs `concordat dev` on that.
func startDev(t *testing.T, args ...string) *devSession {
	dir := t.TempDir()
	w := &devSession{
		T: t, terminalOutput: &terminalOutput{t: t, wrote: make(chan struct{}, 1)},
		app:       filepath.Join(dir, "app"),
		workspace: filepath.Join(dir, "workspace"),
	}
	fixture.Check(t, os.CopyFS(w.app, os.DirFS("../../../node/tools/develop/dev/sourcemap/testdata/shop")))
	w.writeSource("dist/app.json", endpoints)
	w.writeSource("dist/src/note.js", noteModule("first"))
	w.cmd = exec.Command(service.Binary(t), append([]string{
		"dev", "--workspace", w.workspace, "--http-port", "0", "--signature-delay", "100ms", w.app,
	}, args...)...)
	w.cmd.Stdout, w.cmd.Stderr = w.terminalOutput, w.terminalOutput
	fixture.Check(t, w.cmd.Start())
	t.Cleanup(func() {
		_ = w.cmd.Process.Signal(syscall.SIGINT)
		if err := w.cmd.Wait(); err != nil {
			t.Errorf("dev ended with %v:\n%s", err, w.text.String())
		}
	})
	w.url = w.waitMatch(`^Serving at (https://\S+)$`)[1]
	cert := fixture.File(t, w.workspace, "sandbox_common", "service_cert.pem")
	w.user = fixture.Must(client.New(client.Options{URL: w.url, ServiceCert: cert}))(t)
	return w
}

func (w *devSession) writeSource(name, text string) {
	w.Helper()
	fixture.Check(w, os.WriteFile(filepath.Join(w.app, name), []byte(text), 0o644))
}

// call sends a request and returns the status, the body and the transaction.
func (w *devSession) call(method, path, body string) (status int, text, txid string) {
	w.Helper()
	a := fixture.Must(w.user.Do(w.Context(), method, path, nil, []byte(body)))(w)
	return a.Status, string(a.Body), a.Header.Get("x-ms-ccf-transaction-id")
}

// expectResponse checks the application's response.
func (w *devSession) expectResponse(want string) {
	w.Helper()
	if status, got, _ := w.call(http.MethodPut, "/app/note/1", "x"); status != 200 || got != want {
		w.Fatalf("the application answers %d %s, want %s", status, got, want)
	}
}

// Dev proposes changes. If a change cannot be proposed it explains why, and the old application
// still answers.
func TestReload(t *testing.T) {
	w := startDev(t)
	w.expectResponse("first")
	w.writeSource("dist/src/note.js", noteModule("second"))
	w.waitMatch(`^concordat dev: note\.js: deployed in \d+\.\d\d s; the new app answers$`)
	w.expectResponse("second")

	w.writeSource("dist/src/note.js", "export function other() {}\nexport function put( {\n")
	w.waitMatch(`^concordat dev: the changed app is refused; the old one still answers: .*SyntaxError: .* at ` + regexp.QuoteMeta(w.app) + `/dist/src/note\.js:3:\d+$`)
	w.expectResponse("second")

	w.writeSource("dist/src/note.js",
		`import { x } from "./gone.js"; export function put() { return x; }`)
	w.waitMatch(`is refused; the old one still answers: .*gone\.js`)
	w.expectResponse("second")

	w.writeSource("dist/app.json",
		`{"endpoints": {"/order": {"post": {"js_module": "missing.js"}}}}`)
	w.waitMatch(`is refused; the old one still answers: .*js_function is missing`)
	w.expectResponse("second")

	// A compiler that empties its folder.
	fixture.Check(t, os.RemoveAll(filepath.Join(w.app, "dist")))
	w.waitMatch(`is refused; the old one still answers: .*no app\.json here or in dist`)
	w.expectResponse("second")
	fixture.Check(t, os.CopyFS(filepath.Join(w.app, "dist"),
		os.DirFS("../../../node/tools/develop/dev/sourcemap/testdata/shop/dist")))
	w.writeSource("dist/src/note.js", noteModule("third"))
	w.writeSource("dist/app.json", endpoints)
	w.waitMatch(`^concordat dev: note\.js: deployed in `)
	w.expectResponse("third")
}

// TestTerminal: it shows console output and exceptions, with the lines of their sources.
func TestTerminal(t *testing.T) {
	w := startDev(t)
	const now = `^\d\d:\d\d:\d\d\.\d{3} `
	if status, _, _ := w.call(http.MethodPost,
		"/app/order", `{"item":"tea","count":3}`); status != 500 {
		t.Fatalf("status %d", status)
	}
	sources := regexp.QuoteMeta(filepath.Join(w.app, "ts"))
	w.waitMatch(now + `info  POST /app/order: ordering 3 of tea$`)
	w.waitMatch(now + `error POST /app/order: RangeError: only 0 of tea$`)
	w.waitMatch(`^ +at take \(` + sources + `/stock\.ts:13:\d+\)$`)
	w.waitMatch(`^ +at order \(` + sources + `/shop\.ts:12:\d+\)$`)
	w.waitMatch(now + `500   POST /app/order: no_auth, `)
	_, _, txid := w.call(http.MethodPut, "/app/note/1", "x")
	w.waitMatch(now + `info  PUT /app/note/\{id\}: saving 1 \{"in":"notes"\}$`)
	w.waitMatch(now + `200   PUT /app/note/1: transaction ` + regexp.QuoteMeta(txid) +
		`, no_auth, `)
	w.call(http.MethodGet, "/app/nowhere", "")
	w.waitMatch(now + `404   GET /app/nowhere: ResourceNotFound: `)

	// Promises that nothing awaits: of an async function, and of one that does not look like one.
	w.writeSource("dist/src/note.js", "export async function put() { return { body: 'late' }; }")
	w.waitMatch(`^concordat dev: warning: app.json: endpoint PUT "/note/\{id\}": js_function "put" of note.js is async`)
	w.waitMatch(`deployed in `)
	w.writeSource("dist/src/note.js",
		"export function put() { return Promise.resolve({ body: 'late' }); }")
	w.waitMatch(`deployed in `)
	w.expectResponse("")
	w.waitMatch(now +
		`warn  PUT /app/note/\{id\}: the function returned a promise, .*"await_promise": true`)
	w.writeSource("dist/src/note.js", "export function putt() {}")
	w.waitMatch(`is refused; the old one still answers: app.json: endpoint PUT "/note/\{id\}": note.js does not export js_function "put"`)
}

// inspect runs a transaction again in another terminal.
func (w *devSession) inspect(args ...string) (code int, stdout, stderr string) {
	w.Helper()
	cmd := exec.Command(service.Binary(w), append([]string{"dev", "--workspace", w.workspace, w.app},
		args...)...)
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	_ = cmd.Run()
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// A transaction runs again with the application and the tables of its time, while the service goes
// on.
func TestInspect(t *testing.T) {
	w := startDev(t, "--nodes", "3")
	_, _, first := w.call(http.MethodPut, "/app/note/7", "one")
	_, _, second := w.call(http.MethodPut, "/app/note/7", "two")
	w.inspect("--inspect", second) // returns once the transaction is signed
	if code, out, errs := w.inspect("--table", "notes"); code != 0 || out != "7 = two after one\n" {
		t.Errorf("the table: exit code %d\n%s%s", code, out, errs)
	}
	w.writeSource("dist/src/note.js",
		`export function put() { ccf.kv["notes"].clear(); return { body: "later" }; }`)
	w.waitMatch(`deployed in `)
	_, _, third := w.call(http.MethodPut, "/app/note/7", "three")

	code, out, errs := w.inspect("--inspect", second)
	for _, want := range []string{
		second + "  PUT /app/note/7 by no_auth, answered 200 at ",
		`console info  saving 7 {"in":"notes"}`, "get       notes[7] = one", "set       notes[7]\n",
		"answer    200 first", "in the ledger: notes[7] = two after one",
		"same: it wrote what the ledger holds",
	} {
		if code != 0 || !strings.Contains(out, want) {
			t.Fatalf("exit code %d, no %q in\n%s%s", code, want, out, errs)
		}
	}
	for txid, want := range map[string]string{first: "one", second: "two after one"} {
		_, out, errs = w.inspect("--inspect", txid, "--output", "json")
		var r struct {
			Same    bool
			Written []struct{ Table, Key, Value string }
			Run     struct {
				Console []struct{ Level, Text string }
			}
		}
		if err := json.Unmarshal([]byte(out), &r); err != nil || !r.Same || len(r.Written) != 1 ||
			r.Written[0].Value != want || len(r.Run.Console) != 1 {
			t.Errorf("%s: %v: %s%s", txid, err, out, errs)
		}
	}
	for _, c := range []struct {
		args           []string
		code           int
		stdout, stderr string // parts of them
	}{
		{[]string{"--inspect", third}, 0, "notes[7] removed", ""}, // the later app
		{[]string{"--inspect", third}, 0, "same: ", ""},
		{[]string{"--table", "note"}, 1, "", `table "note": there are notes`},
		// It says that the request was not kept, and still shows the content of the ledger.
		{[]string{"--inspect", "2.1"}, 1, "public:ccf.gov.service.info", "without a request"},
		{[]string{"--inspect", "2.999999", "--inspect-timeout", "0s"}, 3, "",
			"does not hold this transaction"},
		{[]string{"--inspect", "nonsense"}, 2, "", ""},
	} {
		if code, out, errs := w.inspect(c.args...); code != c.code ||
			!strings.Contains(out, c.stdout) || !strings.Contains(errs, c.stderr) {
			t.Errorf("%s: exit code %d\n%s%s", c.args, code, out, errs)
		}
	}
	if code, out, errs := w.inspect("--table", "notes"); code != 0 || out != "" {
		t.Errorf("a table that was emptied: exit code %d\n%s%s", code, out, errs)
	}
}

// runDevAgain runs `concordat dev` to its end, on the workspace of w.
func (w *devSession) runDevAgain(args ...string) (code int, terminal string) {
	w.Helper()
	cmd := service.Command(w,
		append([]string{"dev", "--workspace", w.workspace, "--http-port", "0"}, args...)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it ends its nodes
	out, _ := cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), string(out)
}

// A developer who forgot the service in another terminal loses nothing by starting it again.
func TestWorkspaceInUse(t *testing.T) {
	w := startDev(t)
	if code, out := w.runDevAgain(w.app); code != 1 ||
		!strings.Contains(out, "is in use by the node at "+strings.TrimPrefix(w.url, "https://")) {
		t.Errorf("a second service in the folder: exit code %d\n%s", code, out)
	}
	w.expectResponse("first")
	if _, err := os.Stat(filepath.Join(w.workspace,
		"sandbox_common", "user0_privk.pem")); err != nil {
		t.Error(err)
	}
}

// TestTheLastServiceIsDeleted: dev deletes it and says so.
func TestTheLastServiceIsDeleted(t *testing.T) {
	w := &devSession{
		T: t, terminalOutput: &terminalOutput{t: t, wrote: make(chan struct{}, 1)},
		workspace: filepath.Join(t.TempDir(), "workspace"),
	}
	fixture.Check(t, os.MkdirAll(filepath.Join(w.workspace, "sandbox_0", "ledger"), 0o755))
	cmd := service.Command(t, "dev", "--workspace", w.workspace, "--http-port", "0", "--no-app")
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Stdout, cmd.Stderr = w.terminalOutput, w.terminalOutput
	fixture.Check(t, cmd.Start())
	w.waitMatch(`^concordat dev: a new service: the last one in ` + regexp.QuoteMeta(w.workspace) +
		`, with its ledger and keys, is deleted`)
	w.waitMatch("^concordat dev: making keys for 1 member and 1 user$")
	fixture.Check(t, cmd.Process.Signal(os.Interrupt))
	fixture.Check(t, cmd.Wait())
}

// An application that cannot be deployed is refused before the workspace of the last service is
// emptied.
func TestBadAppLeavesWorkspaceIntact(t *testing.T) {
	w := &devSession{T: t, workspace: filepath.Join(t.TempDir(), "workspace")}
	kept := filepath.Join(w.workspace, "sandbox_0", "ledger")
	fixture.Check(t, os.MkdirAll(kept, 0o755))
	if code, out := w.runDevAgain("nowhere"); code != 1 ||
		out != "concordat: stat nowhere: no such file or directory\n" {
		t.Errorf("exit code %d\n%s", code, out)
	}
	if _, err := os.Stat(kept); err != nil {
		t.Error(err)
	}
}

// TestInterruptedStart: Ctrl-C reaches dev and its nodes at the same time. That is no failure,
// however far they were.
func TestInterruptedStart(t *testing.T) {
	for _, at := range []string{
		"making keys", "starting the node$", "activating members", "proposing and voting",
	} {
		w := &devSession{T: t, terminalOutput: &terminalOutput{t: t, wrote: make(chan struct{}, 1)}}
		cmd := exec.Command(service.Binary(t), "dev", "--workspace",
			filepath.Join(t.TempDir(), "workspace"), "--http-port", "0")
		cmd.Stdout, cmd.Stderr = w.terminalOutput, w.terminalOutput
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		fixture.Check(t, cmd.Start())
		w.waitMatch("^concordat dev: " + at)
		fixture.Check(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGINT))
		if err := cmd.Wait(); err != nil || strings.Contains(w.text.String(), "concordat: ") {
			t.Errorf("interrupted at %q: %v\n%s", at, err, w.text.String())
		}
	}
}
