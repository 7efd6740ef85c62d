package run

import (
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"concordat/tests/fixture"
)

// TestNoDumps runs in a process of its own, because nothing can undo this.
func TestNoDumps(t *testing.T) {
	const inside = "TEST_NO_DUMPS"
	if os.Getenv(inside) == "" {
		c := exec.Command(os.Args[0], "-test.run=^TestNoDumps$")
		c.Env = append(os.Environ(), inside+"=1")
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	fixture.Check(t, DisableCoreDumps())
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_CORE, &limit); err != nil || limit != (unix.Rlimit{}) {
		t.Errorf("the limit is %+v, %v", limit, err)
	}
	fixture.Equal(t, fixture.Must(unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0))(t), 0,
		"dumpable")
}
