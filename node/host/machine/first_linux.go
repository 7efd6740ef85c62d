// first_linux.go is the life of the first process.

package machine

import (
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// powerOffArgument is how the kernel starts the program when Hyper-V asks for a power-off.
const powerOffArgument = "machine-power-off"

// kernelThreadsPID is the parent of the programs that the kernel starts.
const kernelThreadsPID = 2

// RunIfFirst does not return if the kernel of an image started this process. The first process of
// a container lacks the variable. For both the first process and its node, it makes faults fatal.
func RunIfFirst(args []string) {
	if os.Getenv(roleVariable) != "" {
		if err := makeFaultsFatal(); err != nil {
			fmt.Fprintf(os.Stderr, "%sno node starts: %v\n", LogPrefix, err)
			os.Exit(1)
		}
	}
	switch {
	case os.Getpid() == 1 && os.Getenv(roleVariable) == roleFirst:
		runFirst()
	case os.Getppid() == kernelThreadsPID && os.Args[0] == program &&
		slices.Equal(args, []string{powerOffArgument}):
		_ = unix.Kill(1, unix.SIGTERM) // nobody would read an error
		os.Exit(0)
	}
}

// first is the state of the first process.
type first struct {
	log *serialLog
	// requests has the host's requests to power off.
	requests chan os.Signal
}

func runFirst() {
	f := &first{requests: make(chan os.Signal, 1)}
	signal.Notify(f.requests, unix.SIGTERM)
	err := mountKernelFiles()
	f.log = openSerialLog()
	go func() {
		if f.log.awaitBreak() {
			f.requests <- unix.SIGTERM
		}
	}()
	if err == nil {
		err = prepare(f.log)
	}
	delay, powerOff := refusalDelay, false
	if err == nil {
		delay, powerOff, err = f.runNode()
	}
	if err != nil {
		f.log.printf("no node starts: %v", err)
	}
	releaseDisk()
	command := unix.LINUX_REBOOT_CMD_RESTART
	if powerOff || f.awaitRestart(delay) {
		fmt.Fprintln(f.log.file, OffLine)
		command = unix.LINUX_REBOOT_CMD_POWER_OFF
	}
	f.log.drain()
	_ = unix.Reboot(command)
	os.Exit(1) // the kernel then panics, and restarts
}

// stopTimeout is how long a node may take to hand the lead over and stop.
const stopTimeout = 30 * time.Second

// runNode runs the node until it ends, or the host asks for a power-off.
func (f *first) runNode() (delay time.Duration, powerOff bool, err error) {
	started := time.Now()
	node, err := os.StartProcess(program, []string{program, "--config", ConfigFile}, &os.ProcAttr{
		Dir: folder, Files: []*os.File{os.Stdin, f.log.file, f.log.file},
		// A traceback prints the arguments of functions, which may be parts of keys.
		Env: []string{roleVariable + "=" + roleNode, "GOTRACEBACK=none"},
		Sys: &syscall.SysProcAttr{
			Credential:  &syscall.Credential{Uid: user, Gid: user},
			AmbientCaps: []uintptr{unix.CAP_DAC_OVERRIDE}, // until CloseEvidence
		},
	})
	if err != nil {
		return refusalDelay, false, err
	}
	ended := make(chan *os.ProcessState, 1)
	go func() {
		state, _ := node.Wait() // nil if it fails, which prints and counts as a failure
		ended <- state
	}()
	var state *os.ProcessState
	select {
	case state = <-ended:
	case <-f.requests:
		f.log.printf("the host asks for a power-off")
		powerOff = true
		_ = node.Signal(os.Interrupt) // a configuration may ignore the first SIGTERM
		time.AfterFunc(stopTimeout, func() { _ = node.Kill() })
		state = <-ended
	}
	f.log.printf("the node ended: %v", state)
	return restartDelay(state.ExitCode(), time.Since(started)), powerOff, nil
}

// releaseDisk leaves the data disk clean, if it was mounted.
func releaseDisk() {
	_ = unix.Kill(-1, unix.SIGKILL)
	unix.Sync()
	_ = unix.Unmount(folder, 0)
}

// awaitRestart waits for the delay, and reports whether the host asked for a power-off meanwhile.
func (f *first) awaitRestart(delay time.Duration) (powerOff bool) {
	f.log.printf("the machine restarts in %v", delay)
	select {
	case <-f.requests:
		return true
	case <-time.After(delay):
		return false
	}
}
