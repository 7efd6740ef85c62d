package nodeproc_test

import (
	"context"
	"errors"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"concordat/node/tools/operate/nodeproc"
	"concordat/tests/fixture"
)

// startScript starts a shell script in place of a node.
func startScript(t *testing.T, script string, options ...func(*exec.Cmd)) *nodeproc.Process {
	t.Helper()
	p := nodeproc.New(exec.Command("sh", "-c", script), t.TempDir())
	for _, set := range options {
		set(p.Cmd)
	}
	fixture.Check(t, p.Start())
	t.Cleanup(p.Kill)
	return p
}

func neverDone() (bool, error) { return false, nil }

func TestPollEndsWithTheProcess(t *testing.T) {
	p := startScript(t, "echo starting; echo no ledger >&2; exit 3")
	if err := p.Poll(t.Context(), time.Hour, neverDone); !errors.Is(err, nodeproc.ErrExited) {
		t.Fatalf("Poll: %v", err)
	}
	var exit *exec.ExitError
	if !errors.As(p.Err(), &exit) || exit.ExitCode() != 3 {
		t.Errorf("it ended with %v", p.Err())
	}
	if line := fixture.Must(p.LastLogLine())(t); line != "no ledger" {
		t.Errorf("the last line is %q", line)
	}
}

func TestPollEndsWithTheContext(t *testing.T) {
	p := startScript(t, "exec sleep 3600")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := p.Poll(ctx, time.Hour, neverDone); !errors.Is(err, context.Canceled) {
		t.Errorf("Poll: %v", err)
	}
}

func TestAddressIsReadFromTheNodesFolder(t *testing.T) {
	p := startScript(t, `echo '{"rpc":"127.0.0.1:1"}' > rpc_addresses.json`)
	<-p.Exited()
	if got := fixture.Must(nodeproc.ReadAddress(p.Cmd.Dir, "rpc"))(t); got != "127.0.0.1:1" {
		t.Errorf("the address is %q", got)
	}
	if got, err := nodeproc.ReadAddress(p.Cmd.Dir, "other"); err == nil {
		t.Errorf("an unknown interface has the address %q", got)
	}
}

func TestWaitExitLeavesTheProcessRunning(t *testing.T) {
	p := startScript(t, "exec sleep 3600")
	if p.WaitExit(0) || !p.Alive() {
		t.Fatal("it ended before it was killed")
	}
	p.Kill()
	if !p.WaitExit(0) || p.Err() == nil {
		t.Errorf("after Kill: alive %t, %v", p.Alive(), p.Err())
	}
}

func TestOwnGroupSurvivesOtherOptions(t *testing.T) {
	p := startScript(t, "exec sleep 3600", nodeproc.SetOwnGroup, nodeproc.SetKillWithParent)
	if group := fixture.Must(syscall.Getpgid(p.PID()))(t); group != p.PID() {
		t.Errorf("process %d is in group %d", p.PID(), group)
	}
}
