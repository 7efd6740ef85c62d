// commands.go has the command lines of the node and the follower.

package up

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"concordat/node/attest/platform"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/founding"
	"concordat/node/tools/nodeproc"
)

// runningProgram names this process's program on Linux, also after its file was replaced.
const runningProgram = "/proc/self/exe"

// ownProgram returns the path of the code that runs now. So a package that was upgraded before the
// members' vote does not change the code of a node that is started again.
func ownProgram() (string, error) {
	path, err := os.Executable()
	running, errRunning := os.Stat(runningProgram)
	if errRunning != nil {
		return path, err
	}
	if named, err := os.Stat(path); err != nil || !os.SameFile(named, running) {
		return runningProgram, nil
	}
	return path, nil
}

// thisProgram stands for ownProgram in a command line.
const thisProgram = ""

// dataDisk is the file that `init service` and `join` advise for `image disk`.
const dataDisk = "data.img"

// defaultNodeLine returns the command that starts a node as the manual builds it.
func defaultNodeLine(on platform.Kind) ([]string, error) {
	switch on {
	case platform.SGX:
		return []string{"ego", "run", "concordat-enclave", "--config", founding.NodeConfigFile}, nil
	case platform.SNP, platform.TDX:
		image := "dist/machine/" + strings.ToLower(string(on))
		return []string{thisProgram, "image", "run", image, dataDisk}, nil
	case platform.AzureSNP:
		return nil, cmdutil.Usagef("Azure runs this node: start only the follower here, with `concordat follow`")
	}
	return []string{thisProgram, "node", "--config", founding.NodeConfigFile}, nil
}

// hiddenVariables would point a child at another member than the folder's, or at a service manager
// that does not listen to it.
var hiddenVariables = []string{"CONCORDAT_PROFILE", "CONCORDAT_URL", "NOTIFY_SOCKET"}

func (s *Site) newCommand(ctx context.Context, line []string) (cmd *exec.Cmd, err error) {
	program := line[0]
	if program == thisProgram {
		if program, err = ownProgram(); err != nil {
			return nil, err
		}
	}
	cmd = exec.CommandContext(ctx, program, line[1:]...)
	cmd.Dir = s.dir
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(hiddenVariables, name)
	})
	// A child gets the stream itself: it knows which of its lines to drop, and counts them.
	cmd.Stdout, cmd.Stderr = cmdutil.Stream(s.app.Err), cmdutil.Stream(s.app.Err)
	// A node may be configured to ignore its first SIGTERM.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	return cmd, nil
}

// nodeCommand keeps the terminal's signals from the node, since they would kill an enclave.
func (s *Site) nodeCommand(ctx context.Context, more []string) (*exec.Cmd, error) {
	cmd, err := s.newCommand(ctx, slices.Concat(s.nodeLine, more))
	if err != nil {
		return nil, err
	}
	nodeproc.SetOwnGroup(cmd)
	isEGo := func(word string) bool { return filepath.Base(word) == "ego" }
	if slices.ContainsFunc(s.nodeLine, isEGo) {
		cmd.Cancel = func() error { return s.stopEnclave(cmd.Process) }
	}
	return cmd, nil
}

// stopEnclave removes the PID file. An enclave without one is still being loaded, by a child of
// the process.
func (s *Site) stopEnclave(p *os.Process) error {
	if os.Remove(s.pidFile) == nil {
		return nil
	}
	return nodeproc.InterruptGroup(p)
}

// followerCommand leaves the terminal to the follower, which may ask for a passphrase.
func (s *Site) followerCommand(ctx context.Context) (*exec.Cmd, error) {
	cmd, err := s.newCommand(ctx, s.followerLine)
	if in, ok := s.app.In.(*os.File); ok && err == nil {
		cmd.Stdin = in
	}
	return cmd, err
}
