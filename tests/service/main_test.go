package service

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// waitAsTold runs in the process that runWaiting starts. It takes thrice the watchdog's timeout.
func waitAsTold(t *testing.T, how string) {
	end := time.Now().Add(3 * time.Second)
	if how == "once" {
		Wait(t, "the time is over", func() bool { return time.Now().After(end) })
		return
	}
	for time.Now().Before(end) {
		Wait(t, "a step is done", func() bool { return true })
		time.Sleep(pollInterval)
	}
}

func runWaiting(t *testing.T, how string) string {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.paniconexit0", "-test.timeout=2m",
		"-test.run=^TestOnlyAWaitThatEndsIsProgress$")
	cmd.Env = append(os.Environ(), "WAIT="+how, "HANG_TIMEOUT=1s")
	out, err := cmd.CombinedOutput()
	t.Logf("waiting %s: %v", how, err)
	return string(out)
}

// On a slow machine, a test with many steps takes longer than the watchdog's timeout.
func TestOnlyAWaitThatEndsIsProgress(t *testing.T) {
	if how := os.Getenv("WAIT"); how != "" {
		waitAsTold(t, how)
		return
	}
	fixture.Contains(t, runWaiting(t, "often"), "PASS\n")
	fixture.Contains(t, runWaiting(t, "once"), "no test began or ended")
}
