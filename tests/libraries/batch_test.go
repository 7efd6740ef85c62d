//go:build integration

package libraries

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/watchdog"
)

const (
	batchCalls, fewCalls = 5000, 32
	maxCPURatio          = 1.5
)

// batchOf has a command of each library. Its further arguments are the URL, the folder with the
// keys, the number of writes, and how many of them it makes at once. It fails unless all commit.
var batchOf = map[string]string{
	"go":           "bin/batch",
	"python-async": "venv/bin/python -I batch.py",
	"node":         "node batch.mjs",
}

// pairsOf has the number of comparisons whose median counts. Other processes sway a single one, and
// most of all the short ones of Go.
var pairsOf = map[string]int{"go": 7, "python-async": 3, "node": 3}

// runBatches compares the CPU time of each library for the same writes: all at once, and a few at
// a time.
func runBatches(t *testing.T, programs []*program) {
	s := startDev(t, "cp -r "+fixture.Root(t)+"/tests/libraries/testdata/bank app", "app --quiet")
	keys := strings.TrimSpace(s.Exec("pwd"))
	for _, p := range programs {
		line, ok := batchOf[p.name]
		if !ok {
			continue
		}
		measure := func(atOnce int) time.Duration {
			args := append(strings.Fields(line), s.url, keys,
				fmt.Sprint(batchCalls), fmt.Sprint(atOnce))
			cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
			cmd.Dir = p.dir
			out, err := cmd.CombinedOutput()
			fixture.Check(t, err, p.name, string(out))
			watchdog.Progress()
			return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		}
		// The median is known as soon as most pairs are on one side of the limit.
		within, beyond := 0, 0
		for max(within, beyond) <= pairsOf[p.name]/2 {
			few, all := measure(fewCalls), measure(batchCalls)
			ratio := all.Seconds() / few.Seconds()
			t.Logf("%s: %.2f s of CPU at once, %.2f s with %d at a time: %.2f times",
				p.name, all.Seconds(), few.Seconds(), fewCalls, ratio)
			if ratio > maxCPURatio {
				beyond++
			} else {
				within++
			}
		}
		if beyond > within {
			t.Errorf("%s: want at most %.1f times", p.name, maxCPURatio)
		}
	}
	s.Exec("stop dev")
}
