//go:build integration

// Package machine tests the machine image in emulation. tests/run/machine builds it first.
//
// Machines have no network but one port on loopback, and end with the test.
package machine

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/node/tools/enclave/image"
	"concordat/node/tools/operate/nodeproc"
	"concordat/tests/fixture"
)

var (
	imagesFlag    = flag.String("images", "", "folder that make machine-image wrote")
	concordatFlag = flag.String("concordat", "", "the program concordat")
)

// vmTimeout bounds each wait for a machine, also on a busy host.
const vmTimeout = 12 * time.Minute

// vmFlags are those of `concordat image run` in all tests.
const vmFlags = "--emulate --isolated --ram 1536MB"

// vmImage returns the folder of an image, and lets the test run beside others.
func vmImage(t *testing.T, target image.Target) (string, *image.Manifest) {
	if *imagesFlag == "" {
		fixture.Missing(t, "the images of `make machine`")
	}
	t.Parallel()
	dir := filepath.Join(*imagesFlag, string(target))
	return dir, fixture.Must(image.ReadManifest(dir))(t)
}

// vmProcess is a process with all that it printed.
type vmProcess struct {
	fixture.Log
	cmd    *exec.Cmd
	cancel context.CancelFunc
	ended  chan struct{}
}

// vmStart starts a process with concordat on its PATH. Its whole group ends with the test.
func vmStart(t *testing.T, dir string, args ...string) *vmProcess {
	ctx, cancel := context.WithTimeout(t.Context(), vmTimeout)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	p := &vmProcess{cmd: cmd, cancel: cancel, ended: make(chan struct{})}
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = dir, p, p, time.Second
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+t.TempDir(), "TMPDIR="+t.TempDir(),
		"PATH="+filepath.Dir(*concordatFlag)+":/sbin:"+os.Getenv("PATH"))
	nodeproc.SetOwnGroup(cmd)
	nodeproc.SetKillWithParent(cmd)
	fixture.Check(t, cmd.Start())
	go func() {
		defer close(p.ended)
		_ = cmd.Wait() // tests look at the exit code
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	}()
	t.Cleanup(func() {
		if p.kill(); t.Failed() {
			t.Logf("%s printed:\n%s", args[0], p)
		}
	})
	return p
}

func vmShell(t *testing.T, dir, format string, args ...any) *vmProcess {
	return vmStart(t, dir, "bash", "-euo", "pipefail", "-c", fmt.Sprintf(format, args...))
}

func (p *vmProcess) kill() {
	p.cancel()
	<-p.ended
}

// exits waits for the end, and returns the output.
func (p *vmProcess) exits(t *testing.T, code int) string {
	t.Helper()
	<-p.ended
	if got := p.cmd.ProcessState.ExitCode(); got != code {
		t.Fatalf("exit code %d, want %d", got, code)
	}
	return p.String()
}

// prints waits until the output has a text that often.
func (p *vmProcess) prints(t *testing.T, text string, times int) {
	t.Helper()
	for ended := false; strings.Count(p.String(), text) < times; {
		if ended {
			t.Fatalf("it ended without %q", text)
		}
		select {
		case <-p.ended:
			ended = true
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// vmFound returns a folder with a virtual node on the disk data.img.
func vmFound(t *testing.T) string {
	dir := t.TempDir()
	vmShell(t, dir, `concordat init member alice
concordat init service alice.card --platform virtual --address 127.0.0.1:8000 --bind 0.0.0.0
concordat image disk data.img --size 1GB`).exits(t, 0)
	return dir
}
