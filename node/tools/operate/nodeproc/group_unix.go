//go:build unix

package nodeproc

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"concordat/ledger/base/textfile"
)

// SetOwnGroup gives the command a process group of its own, which Ctrl-C at the terminal does not
// reach.
func SetOwnGroup(cmd *exec.Cmd) { ensureSysProcAttr(cmd).Setpgid = true }

func ensureSysProcAttr(cmd *exec.Cmd) *syscall.SysProcAttr {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	return cmd.SysProcAttr
}

// InterruptGroup sends SIGINT to a process with a group of its own, and to its children.
func InterruptGroup(p *os.Process) error { return syscall.Kill(-p.Pid, syscall.SIGINT) }

// KillGroup kills such a process and its children. The process itself may have ended.
func KillGroup(p *os.Process) error { return syscall.Kill(-p.Pid, syscall.SIGKILL) }

// maxStatBytes bounds /proc/PID/stat.
const maxStatBytes = 4096

// GroupRuns reports whether a process of such a group is left. Where /proc tells, zombies do not
// count: a container may have no process that reaps them.
func GroupRuns(p *os.Process) bool {
	if syscall.Kill(-p.Pid, 0) == syscall.ESRCH {
		return false
	}
	const state, group, threads = 0, 2, 17         // fields after the program's name
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, file := range files {
		text, _ := textfile.ReadBounded(file, maxStatBytes) // the process may just have ended
		fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
		if len(fields) > threads && fields[group] == strconv.Itoa(p.Pid) &&
			(fields[state] != "Z" || fields[threads] != "1") {
			return true
		}
	}
	return len(files) == 0
}

// GuardGroup has such a group killed if this process ends before it calls release.
// SetKillWithParent reaches only a child, so a shell waits for the end of a pipe from this process.
func GuardGroup(p *os.Process) (release func(), err error) {
	guard := exec.Command("/bin/sh", "-c", `read -r line; kill -s KILL -- "-$0"`, strconv.Itoa(p.Pid))
	SetOwnGroup(guard)
	if _, err := guard.StdinPipe(); err != nil { // it stays open until Wait
		return nil, err
	}
	if err := guard.Start(); err != nil {
		return nil, err
	}
	return func() {
		_ = guard.Process.Kill() // somebody else may have done so
		_ = guard.Wait()
	}, nil
}
