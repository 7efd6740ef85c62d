package machine

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"concordat/tests/fixture"
	"concordat/tests/fixture/mutant"
)

// raiseFault sends this thread a signal as the kernel does after an exception, and tries to go on.
func raiseFault(t *testing.T, fault unix.Signal) {
	fixture.Check(t, unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0))
	RunIfFirst(nil)
	signal.Notify(make(chan os.Signal, 1)) // as an application might
	defer func() { fmt.Println("recovered:", recover()) }()
	runtime.LockOSThread()
	info := unix.Siginfo{Signo: int32(fault), Code: 1} // FPE_INTDIV, SEGV_MAPERR and so on
	_, _, errno := syscall.RawSyscall6(unix.SYS_RT_TGSIGQUEUEINFO, uintptr(os.Getpid()),
		uintptr(unix.Gettid()), uintptr(fault), uintptr(unsafe.Pointer(&info)), 0, 0)
	fixture.Equal(t, errno, 0)
}

func TestAFaultEndsAProcessOfTheMachine(t *testing.T) {
	if name := os.Getenv("TEST_FAULT"); name != "" {
		raiseFault(t, unix.SignalNum(name))
		return
	}
	run := func(role, fault string) (string, syscall.WaitStatus) {
		c := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		c.Env = append(os.Environ(), roleVariable+"="+role, "TEST_FAULT="+fault)
		out, _ := c.CombinedOutput() // the status tells more
		return string(out), c.ProcessState.Sys().(syscall.WaitStatus)
	}
	out, _ := run("", "SIGFPE")
	fixture.Contains(t, out, "recovered: runtime error: integer divide by zero")
	for _, role := range []string{roleFirst, roleNode} {
		for fault := range strings.FieldsSeq("SIGFPE SIGSEGV SIGBUS SIGILL SIGTRAP") {
			out, status := run(role, fault)
			fixture.Equal(t, unix.SignalName(status.Signal()), fault, role)
			fixture.Equal(t, out, "", role, fault)
		}
	}
}

const faultsFile, firstFile = "node/host/machine/faults_linux.go", "node/host/machine/first_linux.go"

// mutations each leave a way to recover from a fault.
var mutations = []mutant.Bug{
	{"a divide error is a panic", faultsFile, "unix.SIGFPE, ", ""},
	{"a protection fault is a panic", faultsFile, "unix.SIGSEGV, ", ""},
	{"an alignment fault is a panic", faultsFile, "unix.SIGBUS, ", ""},
	{"only in the first process", firstFile, `(roleVariable) != ""`, "(roleVariable) == roleFirst"},
}

// TestMutations proves that the test above finds these bugs.
func TestMutations(t *testing.T) { mutant.Gate(t, mutations, "-test.run", "TestAFaultEnds") }
