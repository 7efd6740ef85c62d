//go:build integration

package disk

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// writerEnv is the variable that makes this program write to a file and print the result.
const writerEnv = "DISK_TEST_WRITER"

func TestMain(m *testing.M) {
	Main()
	if file := os.Getenv(writerEnv); file != "" {
		os.Exit(writerMain(file))
	}
	os.Exit(m.Run())
}

func writerMain(file string) int {
	f, err := os.Create(file)
	if err != nil {
		return 1
	}
	for sc := bufio.NewScanner(os.Stdin); sc.Scan(); {
		started := time.Now()
		_, write := f.WriteAt([]byte(sc.Text()), 0)
		sync := f.Sync()
		fmt.Printf("%t %t %d\n", errors.Is(write, syscall.ENOSPC), errors.Is(sync, syscall.EIO),
			time.Since(started).Milliseconds())
		if write != nil && !errors.Is(write, syscall.ENOSPC) ||
			sync != nil && !errors.Is(sync, syscall.EIO) {
			return 1
		}
	}
	return 0
}

func TestDisk(t *testing.T) {
	self, err := os.Executable()
	fixture.Check(t, err)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), writerEnv+"="+t.TempDir()+"/file")
	in, err := cmd.StdinPipe()
	fixture.Check(t, err)
	out, err := cmd.StdoutPipe()
	fixture.Check(t, err)
	cmd.Stderr = os.Stderr
	d, err := Start(cmd)
	if errors.Is(err, ErrUnsupported) {
		fixture.Missing(t, err)
	}
	fixture.Check(t, err)
	answers := bufio.NewReader(out)
	ask := func() (full, broken bool, ms int) {
		t.Helper()
		fmt.Fprintln(in, "text")
		line := fixture.Must(answers.ReadString('\n'))(t)
		fixture.Must(fmt.Sscan(strings.TrimSpace(line), &full, &broken, &ms))(t)
		return full, broken, ms
	}
	expect := func(what string, full, broken bool, slow int) {
		t.Helper()
		if f, b, ms := ask(); f != full || b != broken || ms < slow {
			t.Errorf("%s: full %t, broken %t, %d ms", what, f, b, ms)
		}
	}
	expect("a good disk", false, false, 0)
	d.Slow(300 * time.Millisecond)
	expect("a slow disk", false, false, 300)
	d.Slow(0)
	d.Fill()
	expect("a full disk", true, false, 0)
	d.Break()
	expect("full and broken", true, true, 0)
	d.Repair()
	expect("a repaired disk", false, false, 0)
	if d.Slowed() != 1 || d.Refused() != 3 {
		t.Errorf("%d slowed, %d refused", d.Slowed(), d.Refused())
	}
	in.Close()
	fixture.NoError(t, cmd.Wait())
	d.served.Wait()
}

// After a process was killed inside a delayed call, the supervisor keeps nothing of it.
func TestKilledDuringDelayedCall(t *testing.T) {
	self, err := os.Executable()
	fixture.Check(t, err)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), writerEnv+"="+t.TempDir()+"/file")
	in, err := cmd.StdinPipe()
	fixture.Check(t, err)
	d, err := Start(cmd)
	if errors.Is(err, ErrUnsupported) {
		fixture.Missing(t, err)
	}
	fixture.Check(t, err)
	d.Slow(time.Hour)
	fmt.Fprintln(in, "text")
	for end := time.Now().Add(20 * time.Second); d.Slowed() == 0; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the call did not come")
		}
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	d.served.Wait()
}
