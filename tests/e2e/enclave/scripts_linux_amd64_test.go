//go:build integration

package enclave

import (
	"bufio"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/enclave/standin"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func hasEGo(dir string) bool { return fixture.Err(os.Stat(filepath.Join(dir, "ego"))) == nil }

func TestScriptsRunUntilTheyNeedEGo(t *testing.T) {
	path := slices.DeleteFunc(filepath.SplitList(os.Getenv("PATH")), hasEGo)
	env := []string{
		"PATH=" + strings.Join(path, ":"), "GO=" + fixture.Must(exec.LookPath("go"))(t),
	}
	const notBuilt = "NO enclave was built"
	for _, c := range []struct {
		line, variable string
		code           int
		words          string
	}{
		{"tests/run/enclave small", "", 3, notBuilt},
		{"tests/run/enclave medium", "", 3, notBuilt},
		{"tests/run/enclave large", "", 3, notBuilt},
		{"tests/run/enclave small", "APP=tests/apps/gologging/cmd/logging", 3, notBuilt},
		{"tests/run/dev-enclave small --nodes 3", "", 3, notBuilt},
		{"node/deploy/image-sgx medium", "", 3, notBuilt},
		{"tests/run/enclave huge", "", 2, "want small, medium or large"},
		{"tests/run/enclave small", "APP=node/host/run", 2, "want a package main"},
		{"tests/run/enclave small", "APP=missing", 2, "want the folder of a Go program"},
		{"tests/run/enclave small", "KEY=missing", 2, "want the file of a private key"},
		{"tests/run/enclave small", "AGAINST=missing", 2, "want another member's build.json"},
	} {
		cmd := standin.Script(t, slices.Concat(env, strings.Fields(c.variable)),
			strings.Fields(c.line)...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != c.code || !strings.Contains(string(out), c.words) {
			t.Errorf("%s %s: %v, want exit code %d and %q:\n%s", c.variable, c.line, err, c.code,
				c.words, out)
		}
	}
}

// A second key must not replace the one with which enclaves were signed.
func TestTheSigningKeyIsKept(t *testing.T) {
	out, other := t.TempDir(), filepath.Join(t.TempDir(), "other.pem")
	fixture.Check(t, os.WriteFile(filepath.Join(out, "private.pem"), []byte("first"), 0o600))
	fixture.Check(t, os.WriteFile(other, []byte("second"), 0o600))
	env := []string{"PATH=" + standin.Install(t) + ":" + os.Getenv("PATH"), "OUT=" + out, "KEY=" + other}
	text, err := standin.Script(t, env, "tests/run/enclave", "small").CombinedOutput()
	if err == nil || string(fixture.File(t, out, "private.pem")) != "first" {
		t.Errorf("%v: %s", err, text)
	}
	fixture.Contains(t, string(text), "is another key")
}

func TestOtherInstallationsOfEGoAreRefused(t *testing.T) {
	const older = `echo '2026/01/02 03:04:05 INFO EGo version=1.9.0 git_commit=0' >&2`
	for want, script := range map[string]string{
		"is 1.9.0: install EGo 1.11.1":            `echo "#!/bin/sh" >ego; echo "$0" >>ego`,
		"names no version: install EGo 1.11.1":    `echo "#!/bin/sh" >ego`,
		"install EGo's DEB package, not its snap": `mkdir -p usr/bin; mv ego usr/bin/snap; ln -s usr/bin/snap ego`,
	} {
		bin, out := standin.Install(t), filepath.Join(t.TempDir(), "out")
		change := exec.Command("sh", "-ec", script, older)
		change.Dir = bin
		fixture.Check(t, change.Run())
		text, err := standin.Script(t, []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "OUT=" + out},
			"tests/run/enclave", "small").CombinedOutput()
		fixture.Fails(t, err, "exit status 1", string(text))
		fixture.Contains(t, string(text), want)
		fixture.Fails(t, fixture.Err(os.Stat(out)), os.ErrNotExist)
	}
}

// session is a command that runs in a terminal.
type session struct {
	cmd *exec.Cmd
	log string
}

// startSession starts a command in a process group of its own, and decodes the JSON that it prints
// when it serves.
func startSession(t *testing.T, cmd *exec.Cmd, serving any) *session {
	t.Helper()
	s := &session{cmd, filepath.Join(t.TempDir(), "stderr")}
	log := fixture.Must(os.Create(s.log))(t)
	defer log.Close()
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Setpgid: true}
	out := bufio.NewReader(fixture.Must(cmd.StdoutPipe())(t))
	fixture.Check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context kills it
	_, _ = out.ReadString('{')           // what was built
	_ = out.UnreadByte()
	if err := json.NewDecoder(out).Decode(serving); err != nil {
		t.Fatalf("%v: %s", err, fixture.File(t, s.log))
	}
	return s
}

// interrupt presses Ctrl-C. The command must end well, and so must its node.
func (s *session) interrupt(t *testing.T, pid int, dir string) {
	t.Helper()
	fixture.Check(t, syscall.Kill(-s.cmd.Process.Pid, syscall.SIGINT))
	if err := s.cmd.Wait(); err != nil {
		t.Errorf("%v: %s", err, fixture.File(t, s.log))
	}
	if err := syscall.Kill(pid, 0); err != syscall.ESRCH {
		t.Errorf("the node with PID %d is left: %v", pid, err)
	}
	fixture.Contains(t, string(fixture.File(t, dir, "node.log")), "node stopping")
}

// checkDevEnclave runs `make dev-enclave`, adds a node with `dev join`, and ends both with Ctrl-C.
func checkDevEnclave(t *testing.T, e *sandbox.Enclave) {
	workspace := filepath.Join(t.TempDir(), "workspace")
	var served struct {
		Nodes []struct{ PID int }
	}
	dev := startSession(t, standin.Script(t, []string{"OUT=" + filepath.Dir(e.Program)},
		"tests/run/dev-enclave", "small", "--workspace", workspace, "--http-port", "0",
		"--signature-delay", "100ms", "--output", "json"), &served)

	join := []string{"dev", "join", "--workspace", workspace, "--output", "json"}
	if code, out := service.Run(t, join...); code == 0 || !strings.Contains(out, "--enclave") {
		t.Errorf("a node outside of EGo joins: exit code %d: %s", code, out)
	}
	var joined struct {
		PID          int
		URL, Propose string
	}
	joiner := startSession(t, service.Command(t, append(join, "--enclave", e.Program)...), &joined)
	if code, out := service.Run(t, strings.Fields(joined.Propose)[1:]...); code != 0 {
		t.Fatalf("%s: exit code %d: %s", joined.Propose, code, out)
	}
	service.Wait(t, "the node takes part", func() bool {
		return strings.Contains(string(fixture.File(t, joiner.log)), "is part of the service")
	})
	web := service.HTTP(t, fixture.File(t, workspace, "sandbox_common", "service_cert.pem"), nil)
	service.Send(t, web, http.MethodGet, joined.URL+"/node/commit", nil, "").Must(http.StatusOK)

	joiner.interrupt(t, joined.PID, filepath.Join(workspace, "sandbox_1"))
	dev.interrupt(t, served.Nodes[0].PID, filepath.Join(workspace, "sandbox_0"))
}
