package service

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// Process is a node that a test configures itself.
type Process struct {
	t      testing.TB
	Dir    string
	cmd    *exec.Cmd
	exited chan struct{} // closed when the process has ended; err is set before
	err    error
}

// Config returns the configuration of a node with this command, on loopback.
func Config(command map[string]any) map[string]any {
	anywhere := func() map[string]any { return map[string]any{"bind_address": "127.0.0.1:0"} }
	return map[string]any{
		"network": map[string]any{
			"node_to_node_interface": anywhere(),
			"rpc_interfaces":         map[string]any{"primary_rpc_interface": anywhere()},
		},
		"command": command,
		"node_certificate": map[string]any{"subject_alt_names": []string{
			"iPAddress:127.0.0.1", "dNSName:localhost",
		}, "initial_validity_days": 90},
		"output_files": map[string]any{
			"pid_file": "node.pid", "rpc_addresses_file": "rpc_addresses.json",
		},
	}
}

// Launcher returns the command that runs a node with these flags in a folder. The method Command of
// a sandbox.Enclave is one.
type Launcher func(dir string, flags ...string) (*exec.Cmd, error)

// Launch starts a node in a folder. The end of the test kills it, if it still runs.
func Launch(t testing.TB, binary, dir string, config map[string]any) *Process {
	t.Helper()
	return LaunchWith(t, func(_ string, flags ...string) (*exec.Cmd, error) {
		return exec.Command(binary, append([]string{"node"}, flags...)...), nil
	}, dir, config)
}

// LaunchWith does the same with a launcher.
func LaunchWith(t testing.TB, launch Launcher, dir string, config map[string]any) *Process {
	t.Helper()
	auditAtEnd(t)
	text := fixture.Must(json.MarshalIndent(config, "", "  "))(t)
	fixture.Check(t, os.MkdirAll(dir, 0o755))
	fixture.Check(t, os.WriteFile(filepath.Join(dir, "config.json"), text, 0o644))
	log := fixture.Must(os.Create(filepath.Join(dir, "node.log")))(t)
	defer log.Close() // the process has its own
	p := &Process{
		t: t, Dir: dir, cmd: fixture.Must(launch(dir, "--config", "config.json"))(t),
		exited: make(chan struct{}),
	}
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = dir, log, log
	fixture.Check(t, p.cmd.Start())
	go func() { // ends with the process
		p.err = p.cmd.Wait()
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s (%v) says:\n%s", filepath.Base(dir), p.cmd.ProcessState, p.Log())
		}
	})
	return p
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Log returns the node's log.
func (p *Process) Log() string {
	p.t.Helper()
	return string(fixture.File(p.t, p.Dir, "node.log"))
}

// Signal sends a signal to the process.
func (p *Process) Signal(s syscall.Signal) {
	p.t.Helper()
	fixture.Check(p.t, p.cmd.Process.Signal(s))
}

// Kill ends the process as a power cut does.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill()
	<-p.exited
}

// Ended reports whether the process has ended, and how.
func (p *Process) Ended() (bool, error) {
	select {
	case <-p.exited:
		return true, p.err
	default:
		return false, nil
	}
}

// WaitEnd waits until the process has ended, and returns how.
func (p *Process) WaitEnd() error {
	p.t.Helper()
	select {
	case <-p.exited:
	case <-time.After(Timeout):
		p.t.Fatalf("%s goes on:\n%s", p.Dir, p.Log())
	}
	return p.err
}

// Stop asks the process to end, and checks that it ends well.
func (p *Process) Stop() {
	p.t.Helper()
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	fixture.NoError(p.t, p.WaitEnd(), p.Dir, "ended badly")
}
