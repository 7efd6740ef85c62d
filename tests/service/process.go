package service

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"concordat/node/tools/operate/nodeproc"
	"concordat/tests/fixture"
)

// Process is a node that a test configures itself.
type Process struct {
	t    testing.TB
	Dir  string
	proc *nodeproc.Process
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
			"pid_file": "node.pid", "rpc_addresses_file": nodeproc.AddressesFile,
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
	fixture.Check(t, os.WriteFile(filepath.Join(dir, nodeproc.ConfigFile), text, 0o644))
	cmd := fixture.Must(launch(dir, "--config", nodeproc.ConfigFile))(t)
	p := &Process{t: t, Dir: dir, proc: nodeproc.New(cmd, dir)}
	fixture.Check(t, p.proc.Start())
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s (%v) says:\n%s", filepath.Base(dir), cmd.ProcessState, p.Log())
		}
	})
	return p
}

// PID returns the process id.
func (p *Process) PID() int { return p.proc.PID() }

// Log returns the node's log.
func (p *Process) Log() string {
	p.t.Helper()
	return string(fixture.File(p.t, p.Dir, nodeproc.LogFile))
}

// Signal sends a signal to the process.
func (p *Process) Signal(s syscall.Signal) {
	p.t.Helper()
	fixture.Check(p.t, p.proc.Signal(s))
}

// Kill ends the process as a power cut does.
func (p *Process) Kill() { p.proc.Kill() }

// Ended reports whether the process has ended, and how.
func (p *Process) Ended() (bool, error) {
	if p.proc.Alive() {
		return false, nil
	}
	return true, p.proc.Err()
}

// WaitEnd waits until the process has ended, and returns how.
func (p *Process) WaitEnd() error {
	p.t.Helper()
	if !p.proc.WaitExit(Timeout) {
		p.t.Fatalf("%s goes on:\n%s", p.Dir, p.Log())
	}
	return p.proc.Err()
}

// Stop asks the process to end, and checks that it ends well.
func (p *Process) Stop() {
	p.t.Helper()
	_ = p.proc.Signal(syscall.SIGTERM)
	fixture.NoError(p.t, p.WaitEnd(), p.Dir, "ended badly")
}
