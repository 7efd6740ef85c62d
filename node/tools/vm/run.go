// run.go keeps QEMU running. QEMU ends when its machine restarts, because it cannot reset a
// confidential one.

package vm

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"time"

	"concordat/ledger/base/escape"
	"concordat/node/machine"
	"concordat/node/tools/nodeproc"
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
	maxLineSize  = 64 << 10
)

// ErrPowerCut means that a machine was ended before it had stopped.
var ErrPowerCut = errors.New("the power was cut before the machine had stopped")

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
	cmd.Stderr = r.Stderr
	nodeproc.SetOwnGroup(cmd) // Ctrl-C is for this process
	nodeproc.SetKillWithParent(cmd)
	keys, errIn := cmd.StdinPipe()
	serial, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut); err != nil {
		return false, err
	}
	if err := cmd.Start(); err != nil {
		return false, fmt.Errorf("%w: install QEMU, which is Debian's qemu-system-x86", err)
	}
	off := make(chan bool, 1)
	go func() { off <- copyLog(r.Log, serial, keys) }()
	stopped, cut := r.awaitEnd(off, keys, cmd.Process)
	switch err := cmd.Wait(); {
	case cut:
		return false, ErrPowerCut
	case err != nil:
		return false, fmt.Errorf("%s: %w", r.Program, err)
	}
	return !stopped, nil
}

// awaitEnd passes requests to stop on to the machine, until its log ends.
func (r *Runner) awaitEnd(off <-chan bool, keys io.Writer, qemu *os.Process) (stopped, cut bool) {
	var repeat, deadline <-chan time.Time
	for {
		select {
		case isOff := <-off:
			return stopped || isOff, cut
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

// screenControl matches what firmware sends to clear a screen, and to colour it.
var screenControl = regexp.MustCompile(`\x1b\[[0-9;=]*[A-Za-z]|[\r\n]`)

// copyLog copies lines until QEMU ends. It ends QEMU when the machine says that it is off, and
// reports whether it did.
func copyLog(log io.Writer, serial io.Reader, keys io.Writer) (off bool) {
	lines := bufio.NewReaderSize(serial, maxLineSize)
	for continued := false; ; {
		raw, err := lines.ReadSlice('\n')
		line := screenControl.ReplaceAllString(string(raw), "")
		if strings.TrimSpace(line) != "" {
			fmt.Fprintln(log, escape.Line(line))
		}
		if line == machine.OffLine && !continued {
			off = true
			_, _ = io.WriteString(keys, quit) // with ACPI it ends by itself
		}
		if continued = errors.Is(err, bufio.ErrBufferFull); err != nil && !continued {
			return off
		}
	}
}
