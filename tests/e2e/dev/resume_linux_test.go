//go:build integration

package dev

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// launch runs dev on the session's workspace, in a new terminal.
func (w *devSession) launch(binary string, args ...string) {
	w.Helper()
	w.terminalOutput = &terminalOutput{t: w.T, wrote: make(chan struct{}, 1)}
	cmd := exec.CommandContext(w.Context(), binary, append([]string{
		"dev", "--workspace", w.workspace, "--signature-delay", "100ms",
	}, args...)...)
	cmd.Stdout, cmd.Stderr = w.terminalOutput, w.terminalOutput
	fixture.Check(w, cmd.Start())
	w.cmd = cmd
	w.Cleanup(func() { _ = cmd.Wait() })
}

// kill is kill -9 of dev alone. It returns when its nodes have ended too.
func (w *devSession) kill() {
	w.Helper()
	fixture.Check(w, w.cmd.Process.Kill())
	_ = w.cmd.Wait()
	for _, name := range fixture.Find(w, w.workspace, "sandbox_*/node.pid") {
		stat := "/proc/" + string(fixture.File(w, name)) + "/cmdline"
		service.Wait(w, "the node of "+name+" ends", func() bool {
			args, _ := os.ReadFile(stat)
			return len(args) == 0
		})
	}
}

// connect waits until dev serves, and makes a client that trusts a certificate.
func (w *devSession) connect(cert func() []byte) {
	w.Helper()
	w.url = w.waitMatch(`^Serving at (https://\S+)$`)[1]
	w.user = fixture.Must(client.New(client.Options{URL: w.url, ServiceCert: cert()}))(w)
}

// commitNote writes a note, and returns its committed transaction.
func (w *devSession) commitNote(text, wantAnswer string) string {
	w.Helper()
	_, answer, txid := w.call(http.MethodPut, "/app/note/7", text)
	fixture.Equal(w, answer, wantAnswer)
	fixture.Check(w, w.user.WaitCommitted(w.Context(), fixture.Must(ledger.ParseTxID(txid))(w)))
	return txid
}

func TestResume(t *testing.T) {
	t.Parallel()
	dir, binary := t.TempDir(), service.Binary(t)
	w := &devSession{T: t, app: filepath.Join(dir, "app"), workspace: filepath.Join(dir, "workspace")}
	fixture.Check(t, os.CopyFS(w.app, os.DirFS("../../../node/tools/develop/dev/sourcemap/testdata/shop")))
	w.writeSource("dist/app.json", endpoints)
	w.writeSource("dist/src/note.js", noteModule("first"))
	refused := func(code int, text string, args ...string) {
		t.Helper()
		if got, out := w.runDevAgain(append(args, "--resume")...); got != code || !strings.Contains(out, text) {
			t.Errorf("%v: exit code %d\n%s", args, got, out)
		}
	}
	refused(1, "has no service to resume")

	var ca []byte
	firstAuthority := func() []byte {
		if ca == nil {
			ca = fixture.File(t, w.workspace, "sandbox_common", "ca_cert.pem")
		}
		return ca
	}
	w.launch(binary, w.app, "--http-port", "0", "--nodes", "3", "--members", "3")
	w.connect(firstAuthority)
	txid := w.commitNote("one", "first")
	refused(1, "is in use by the node")
	w.kill()
	refused(2, "--members 2: the service in", "--members", "2")
	refused(2, "--no-app: the service in", "--no-app")
	refused(2, "began with another one", "--constitution", filepath.Join(w.app, "dist/src/note.js"))

	// The first node has lost its ledger, and the resume is interrupted.
	fixture.Check(t, os.RemoveAll(filepath.Join(w.workspace, "sandbox_0", "ledger")))
	w.launch(binary, "--resume")
	w.waitMatch("members vote and submit their shares")
	w.kill()
	w.launch(binary, "--resume", "--nodes", "3")
	w.connect(firstAuthority)
	fixture.Equal(t, strings.Contains(w.waitMatch(`(?s).*Stop with`)[0], "Any 1 of the 3 nodes"), true)
	w.commitNote("two", "first")
	fixture.Check(t, w.cmd.Process.Signal(os.Interrupt))
	fixture.Check(t, w.cmd.Wait())
	fixture.Equal(t, strings.Contains(w.text.String(), "changed app"), false, "an unchanged app")

	rebuilt := filepath.Join(dir, "rebuilt")
	fixture.Check(t, os.WriteFile(rebuilt, append(fixture.File(t, binary), "rebuilt"...), 0o700))
	w.writeSource("dist/src/note.js", noteModule("second"))
	w.launch(rebuilt, "--resume")
	w.connect(firstAuthority)
	w.commitNote("three", "second")
	if _, out, errs := w.inspect("--table", "notes"); out != "7 = three after two after one\n" {
		t.Errorf("the table: %s%s", out, errs)
	}
	if code, out, errs := w.inspect("--inspect", txid); code != 0 {
		t.Errorf("a request of the first run: %s%s", out, errs)
	}
	w.kill()
}

// A constitution without the action leaves a service without an authority, which resumes too.
func TestResumeWithoutAuthority(t *testing.T) {
	t.Parallel()
	w := &devSession{T: t, workspace: filepath.Join(t.TempDir(), "workspace")}
	files := "../../../governance/constitution/js/{}.js"
	var names []string
	for _, name := range []string{"actions", "validate", "resolve", "apply"} {
		names = append(names, strings.Replace(files, "{}", name, 1))
	}
	names = append(names, fixture.Save(t, "without.js", `actions.delete("set_certificate_authority");`))
	args := []string{"--no-app", "--http-port", "0", "--constitution", strings.Join(names, ",")}
	for _, args := range [][]string{args, append(args, "--resume")} {
		w.launch(service.Binary(t), args...)
		w.waitMatch("there is no ca_cert.pem")
		w.connect(func() []byte { return fixture.File(t, w.workspace, "sandbox_common", "service_cert.pem") })
		fixture.Check(t, w.user.GetJSON(t.Context(), "/node/network", new(struct{})))
		w.kill()
	}
}
