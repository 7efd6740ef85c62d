//go:build integration

package powercut

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// startWithClock starts a shell that becomes a program whose wall clock is off. Go reads the clock
// through the vDSO, and time namespaces leave the wall clock alone. So this replaces clock_gettime
// in that child's private copy of the vDSO, before the program's first instruction.
func startWithClock(t *testing.T, cmd *exec.Cmd, offset time.Duration) error {
	runtime.LockOSThread() // a tracer is a thread
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true}
	if err := cmd.Start(); err != nil {
		fixture.Missing(t, "the right to trace a child, for a wrong clock:", err)
	}
	pid := cmd.Process.Pid
	waitExec(t, pid) // of the shell
	fixture.Check(t, syscall.PtraceCont(pid, 0))
	waitExec(t, pid)
	code := []byte{
		0xb8, syscall.SYS_CLOCK_GETTIME, 0, 0, 0, // mov eax, the call's number
		0x0f, 0x05, // syscall
		0x85, 0xff, // test edi, edi: CLOCK_REALTIME is 0
		0x75, 7, // jnz to the ret
		0x48, 0x81, 0x06, // add qword [rsi], the seconds that follow
	}
	code = binary.LittleEndian.AppendUint32(code, uint32(offset/time.Second))
	code = append(code, 0xc3) // ret
	fixture.Must(syscall.PtracePokeText(pid, findClockGettime(t, pid), code))(t)
	return syscall.PtraceDetach(pid)
}

func waitExec(t *testing.T, pid int) {
	var status syscall.WaitStatus
	fixture.Must(syscall.Wait4(pid, &status, 0, nil))(t)
	if status.StopSignal() != syscall.SIGTRAP {
		t.Fatalf("the child did not stop at an exec: its status is %#x", status)
	}
}

var vdsoMapping = regexp.MustCompile(`(?m)^.*\[vdso\]$`)

func findClockGettime(t *testing.T, pid int) uintptr {
	var start, end uintptr
	line := vdsoMapping.Find(fixture.File(t, fmt.Sprintf("/proc/%d/maps", pid)))
	fixture.Must(fmt.Sscanf(string(line), "%x-%x", &start, &end))(t)
	image := make([]byte, end-start)
	fixture.Must(syscall.PtracePeekText(pid, start, image))(t)
	vdso := fixture.Must(elf.NewFile(bytes.NewReader(image)))(t)
	symbols := fixture.Must(vdso.DynamicSymbols())(t)
	i := slices.IndexFunc(symbols, func(s elf.Symbol) bool {
		return s.Name == "__vdso_clock_gettime"
	})
	return start + uintptr(symbols[i].Value)
}
