// Package e2e runs every line of the manuals as a reader would: the binary as a user, a member, an
// operator and an auditor use it.
package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// fakeCheckout makes a folder that looks like the repository after `make build`.
func fakeCheckout(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	fixture.Check(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	links := map[string]string{service.Binary(t): filepath.Join("bin", "concordat")}
	// what an app in Go is built from
	for _, name := range []string{
		"consensus", "go.mod", "go.sum", "governance", "js-apps", "ledger", "node", "tests",
	} {
		links[filepath.Join(fixture.Root(t), name)] = name
	}
	for from, to := range links {
		fixture.Check(t, os.Symlink(from, filepath.Join(dir, to)))
	}
	return dir
}

// pageTimeout bounds the time of one page. Each page starts one service.
const pageTimeout = 10 * time.Minute

// runScript runs a script. Its services may run in the background, and end with it.
func runScript(t *testing.T, dir, script string, env ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), pageTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	end := func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Cancel = end
	cmd.WaitDelay = 5 * time.Second
	out, err := cmd.CombinedOutput()
	_ = end() // ends everything that a failed page left running
	if err != nil {
		t.Fatalf("%v\nscript:\n%s\noutput:\n%s", err, script, out)
	}
	t.Logf("%s", out)
	return string(out)
}

// expectInOrder finds the texts in order.
func expectInOrder(t *testing.T, out string, texts ...string) {
	t.Helper()
	rest := out
	for _, want := range texts {
		_, after, ok := strings.Cut(rest, want)
		if !ok {
			t.Fatalf("missing %q after the texts before it in:\n%s", want, out)
		}
		rest = after
	}
}

// backgroundJob is a command that runs in a terminal of its own.
type backgroundJob struct {
	t    *testing.T
	cmd  *exec.Cmd
	mu   sync.Mutex // guards out
	out  strings.Builder
	once sync.Once
}

func (j *backgroundJob) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.out.Write(b)
}

func (j *backgroundJob) output() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.out.String()
}

// startBackground runs a command, which replaces the shell, so that an interrupt reaches it.
func startBackground(t *testing.T, dir, script string) *backgroundJob {
	t.Helper()
	j := &backgroundJob{t: t, cmd: exec.Command("bash", "-c", "exec "+strings.TrimSpace(script))}
	j.cmd.Dir, j.cmd.Stdout, j.cmd.Stderr = dir, j, j
	fixture.Check(t, j.cmd.Start())
	t.Cleanup(j.stop)
	return j
}

// waitOutput waits until the job printed something.
func (j *backgroundJob) waitOutput(text string) {
	j.t.Helper()
	service.RetryUntil(j.t, text, func() error {
		if out := j.output(); !strings.Contains(out, text) {
			return fmt.Errorf("the terminal shows\n%s", out)
		}
		return nil
	})
}

// stop sends Ctrl-C.
func (j *backgroundJob) stop() {
	j.once.Do(func() {
		_ = j.cmd.Process.Signal(os.Interrupt)
		kill := time.AfterFunc(30*time.Second, func() { _ = j.cmd.Process.Kill() })
		defer kill.Stop()
		if err := j.cmd.Wait(); err != nil {
			j.t.Errorf("%s: %v\n%s", j.cmd, err, j.output())
		}
	})
}
