package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"concordat/node/tools/operate/nodeproc"
)

// Enclave is a signed node, and the parts of EGo that load it.
type Enclave struct {
	Program string // as `make enclave` signs it
	// Host is EGo's loader, and Runtime the enclave into which it loads Program.
	Host, Runtime string
	// Simulation runs it without SGX, and so without any protection.
	Simulation bool
}

// sgxDevices are the names that Linux and Intel's drivers give to SGX.
var sgxDevices = []string{"/dev/sgx_enclave", "/dev/sgx/enclave"}

// FindEnclave prepares to run a signed node with the EGo on PATH. It chooses simulation if the
// machine has no SGX, or if OE_SIMULATION=1 asks for it.
func FindEnclave(program string) (*Enclave, error) {
	program, err := filepath.Abs(program)
	if err == nil {
		_, err = os.Stat(program)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: build the enclave with `make enclave`", err)
	}
	ego, err := exec.LookPath("ego")
	if err == nil {
		ego, err = filepath.EvalSymlinks(ego)
	}
	if err != nil {
		return nil, errors.New("ego is not on PATH: install EGo (https://docs.edgeless.systems/ego)")
	}
	prefix := filepath.Dir(filepath.Dir(ego))
	e := &Enclave{
		Program: program, Host: filepath.Join(prefix, "bin", "ego-host"),
		Runtime: filepath.Join(prefix, "share", "ego-enclave"),
		Simulation: os.Getenv("OE_SIMULATION") == "1" ||
			!slices.ContainsFunc(sgxDevices, fileExists),
	}
	if !fileExists(e.Host) || !fileExists(e.Runtime) {
		return nil, fmt.Errorf("%s lacks bin/ego-host or share/ego-enclave: install EGo's DEB package, not its snap, and put /opt/ego/bin first on PATH", prefix)
	}
	return e, nil
}

func fileExists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// mountSource is the folder that the manifests mount, relative to the host's working directory.
const mountSource = "node"

// Command returns the command of a node that sees dir as its folder, and nothing else. It runs
// EGo's loader itself: `ego run` starts that as a child, which outlives it.
func (e *Enclave) Command(dir string, args ...string) (*exec.Cmd, error) {
	if err := os.Symlink(".", filepath.Join(dir, mountSource)); err != nil {
		return nil, err
	}
	cmd := exec.Command(e.Host, append([]string{e.Runtime + ":" + e.Program}, args...)...)
	cmd.Dir = dir
	if e.Simulation {
		cmd.Env = append(os.Environ(), "OE_SIMULATION=1")
	}
	nodeproc.SetOwnGroup(cmd) // Ctrl-C would end an enclave at once
	nodeproc.SetKillWithParent(cmd)
	return cmd, nil
}

// stopEnclave asks a node that gets no signals to stop. One without a PID file does not serve yet,
// or is stopping already, and is killed.
func stopEnclave(n *Node) {
	if os.Remove(filepath.Join(n.Dir, pidFile)) != nil {
		_ = n.proc.Signal(syscall.SIGTERM) // fatal under EGo
	}
}
