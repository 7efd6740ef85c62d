// commands.go has the command lines of the node and the follower.

package supervise

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"concordat/node/attest/platform"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/nodeline"
	"concordat/node/tools/operate/nodeproc"
)

// thisProgram stands for platform.ProgramPath in a command line.
const thisProgram = ""

// SimulationVariable makes EGo run an enclave without SGX.
const SimulationVariable = "OE_SIMULATION"

var enclaveLine = nodeline.Line{"ego", "run", nodeline.Enclave, "--config", founding.NodeConfigFile}

func inSimulation(line nodeline.Line) nodeline.Line {
	return slices.Concat(nodeline.Line{"env", SimulationVariable + "=1"}, line)
}

// chooseNodeLine returns the command that the folder remembers, or else its platform's.
func (s *Site) chooseNodeLine(on platform.Kind) (nodeline.Line, error) {
	folder := nodeline.Folder(s.dir)
	line, err := folder.Load(string(s.o.Profiles))
	if err != nil {
		return nil, FolderError{err}
	}
	if line == nil {
		return defaultNodeLine(on, folder)
	}
	s.say("the node's command is that of %s: %s", nodeline.File, line)
	return line, nil
}

// defaultNodeLine returns the command that starts a node as the manual builds it.
func defaultNodeLine(on platform.Kind, folder nodeline.Folder) (nodeline.Line, error) {
	switch {
	case on == platform.SGX:
		return enclaveLine, nil
	case on == platform.SNP || on == platform.TDX:
		image := "dist/machine/" + strings.ToLower(string(on))
		return nodeline.Line{thisProgram, "image", "run", image, nodeline.DataDisk}, nil
	case on == platform.AzureSNP:
		return nil, nil // Azure runs it
	case on == platform.Virtual && folder.Has(nodeline.Enclave):
		return inSimulation(enclaveLine), nil
	case on == platform.Virtual && folder.Has(nodeline.DataDisk):
		return nil, FolderError{fmt.Errorf("this folder's node is on %s: name its image once, with `concordat up -- concordat image run IMAGE %[1]s`", nodeline.DataDisk)}
	}
	return nodeline.Line{thisProgram, "node", "--config", founding.NodeConfigFile}, nil
}

// rememberLine stores a command that was given after --. It is called when a node has loaded, so
// that a mistyped command does not replace one that works.
func (s *Site) rememberLine() {
	if !s.isLineNew {
		return
	}
	s.isLineNew = false
	line := s.nodeLine
	if s.o.IsSimulated {
		line = inSimulation(line)
	}
	if err := nodeline.Folder(s.dir).Store(string(s.o.Profiles), line); err != nil {
		s.say("the node's command is not remembered, so name it again next time: %v", err)
		return
	}
	s.say("%s remembers the node's command: from now on `concordat up` is enough", nodeline.File)
}

// hiddenVariables would point a child at another member than the folder's, or at a service manager
// that does not listen to it.
var hiddenVariables = []string{"CONCORDAT_PROFILE", "CONCORDAT_URL", "NOTIFY_SOCKET"}

func (s *Site) newCommand(ctx context.Context, line []string) (cmd *exec.Cmd, err error) {
	program := line[0]
	if program == thisProgram {
		if program, err = platform.ProgramPath(); err != nil {
			return nil, err
		}
	}
	cmd = exec.CommandContext(ctx, program, line[1:]...)
	cmd.Dir = s.dir
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(hiddenVariables, name)
	})
	// This program gets the stream itself: it knows which of its lines to drop, and counts them.
	cmd.Stdout, cmd.Stderr = s.o.Stream, s.o.Stream
	nodeproc.SetKillWithParent(cmd)
	return cmd, nil
}

// runFollowerOnce is the follower's child.run. It leaves the terminal to the follower, which may
// ask for a passphrase.
func (s *Site) runFollowerOnce(ctx context.Context) (exit, error) {
	cmd, err := s.newCommand(ctx, s.followerLine)
	if err != nil {
		return exit{}, err
	}
	if s.o.Terminal != nil {
		cmd.Stdin = s.o.Terminal
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = s.stopTimeout
	if err := cmd.Start(); err != nil {
		return exit{}, err
	}
	began := time.Now()
	s.say("the follower runs as process %d", cmd.Process.Pid)
	_ = cmd.Wait() // the state tells more
	return exit{
		state: cmd.ProcessState, uptime: time.Since(began),
		wasKilled: ctx.Err() != nil && wasKilled(cmd.ProcessState),
	}, nil
}

func wasKilled(state *os.ProcessState) bool {
	status, ok := state.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGKILL
}
