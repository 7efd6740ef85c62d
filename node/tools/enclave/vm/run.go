// run.go keeps QEMU running. QEMU ends when its machine restarts, because it cannot reset a
// confidential one.

package vm

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"time"

	"concordat/node/tools/operate/nodeproc"
)

const (
	// What QEMU takes from its standard input: Ctrl-A, and a letter.
	sendBreak, quit = "\x01b", "\x01x"
	// breakInterval is how often a request to power off is repeated: a machine that is still
	// booting misses it.
	breakInterval = time.Second
	// powerOffTimeout allows for a boot, and for the node to stop.
	powerOffTimeout = 3 * time.Minute
	// restartDelay keeps a kernel that cannot start from using a processor up.
	restartDelay = time.Second
)

// ErrPowerCut means that a machine was ended before it had stopped.
var ErrPowerCut = errors.New("the power was cut before the machine had stopped")

// ErrRefused means that the firmware started no kernel. Another start would end in the same way.
var ErrRefused = errors.New("the firmware refused to start the machine, and its last line says why: use the image's files as they were built, with enough memory")

// ErrBootFailed means that a machine ended before its first process had printed a line. To QEMU a
// triple fault or a kernel's panic looks like a restart, but another start would end alike.
var ErrBootFailed = errors.New("the machine ended during its boot")

// describeFailedBoot says how far such a boot came.
func describeFailedBoot(end ending) error {
	where := "in the firmware, or in the kernel if this firmware is one that prints no `loader:` line"
	if end == inKernel {
		where = "in the kernel, which the firmware had verified and started"
	}
	return fmt.Errorf("%w, %s: run `concordat image check`, whose last boot has a console",
		ErrBootFailed, where)
}

// Runner runs a machine.
type Runner struct {
	Program string
	Args    []string
	// Log gets the lines of the serial port, and Stderr the messages of QEMU.
	Log, Stderr io.Writer
	// Stop asks the machine to power off. A second value cuts its power.
	Stop <-chan os.Signal
}

// Run starts the machine again whenever it restarts, until it is off. If this process is killed,
// the machine loses its power.
func (r *Runner) Run() error {
	runtime.LockOSThread() // the system kills QEMU when the thread ends that started it
	defer runtime.UnlockOSThread()
	for {
		if restart, err := r.runOnce(); !restart {
			return err
		}
		select {
		case <-r.Stop:
			return nil
		case <-time.After(restartDelay):
		}
	}
}

func (r *Runner) runOnce() (restart bool, err error) {
	cmd := exec.Command(r.Program, r.Args...)
	nodeproc.SetOwnGroup(cmd) // Ctrl-C is for this process
	nodeproc.SetKillWithParent(cmd)
	keys, errIn := cmd.StdinPipe()
	serial, errOut := cmd.StdoutPipe()
	messages, errMessages := cmd.StderrPipe()
	if err := errors.Join(errIn, errOut, errMessages); err != nil {
		return false, err
	}
	if err := cmd.Start(); err != nil {
		return false, fmt.Errorf("%w: install QEMU, which is Debian's qemu-system-x86", err)
	}
	var end ending // set before ended is closed
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		var copier sync.WaitGroup
		copier.Go(func() { copyMessages(r.Stderr, messages) })
		end = copyLog(r.Log, serial, keys)
		copier.Wait()
	}()
	stopped, cut := r.awaitEnd(ended, keys, cmd.Process)
	switch err := cmd.Wait(); {
	case cut:
		return false, ErrPowerCut
	case end == refused:
		return false, ErrRefused
	case err != nil:
		return false, fmt.Errorf("%s: %w", r.Program, err)
	case !stopped && (end == silent || end == inKernel):
		return false, describeFailedBoot(end)
	}
	return !stopped && end == restarted, nil
}

// awaitEnd passes requests to stop on to the machine, until its log ends.
func (r *Runner) awaitEnd(ended <-chan struct{}, keys io.Writer,
	qemu *os.Process) (stopped, cut bool) {
	var repeat, deadline <-chan time.Time
	for {
		select {
		case <-ended:
			return stopped, cut
		case <-repeat:
		case <-deadline:
			cut = true
		case <-r.Stop:
			if cut = stopped; !stopped {
				stopped = true
				repeat, deadline = time.Tick(breakInterval), time.After(powerOffTimeout)
			}
		}
		// Both fail only if QEMU has ended.
		if cut {
			_ = qemu.Kill()
		} else {
			_, _ = io.WriteString(keys, sendBreak)
		}
	}
}
