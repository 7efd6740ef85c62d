package run

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"

	"concordat/tests/fixture"
)

// Each crash is a process of its own. It has the most talkative GOTRACEBACK that dumps no core.
func TestACrashReportsNothing(t *testing.T) {
	crashes := map[string]func(){
		"panic":         func() { go func() { panic("private") }(); select {} },
		"runtime error": func() { new(sync.Mutex).Unlock() },
	}
	if crash := crashes[os.Getenv("TEST_CRASH")]; crash != nil {
		stderr := os.Stderr // as the log has it
		if os.Getenv("TEST_DISCARD") == "true" {
			fixture.Check(t, discardCrashReports())
		}
		runtime.GC()
		fmt.Fprintln(stderr, "a line of the log")
		crash()
	}
	for name := range crashes {
		for _, discard := range []bool{false, true} {
			c := exec.Command(os.Args[0], "-test.run=^TestACrashReportsNothing$")
			c.Env = append(os.Environ(), "GOTRACEBACK=system", "TEST_CRASH="+name,
				fmt.Sprint("TEST_DISCARD=", discard))
			out, _ := c.CombinedOutput()
			report, logged := strings.CutPrefix(string(out), "a line of the log\n")
			if !logged || (report == "") != discard || c.ProcessState.ExitCode() != 2 {
				t.Errorf("%s, discarding %t: %v, and the output\n%s", name, discard, c.ProcessState, out)
			}
		}
	}
}
