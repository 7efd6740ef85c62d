//go:build integration

package sick

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"concordat/node/tools/operate/nodeproc"
	"concordat/tests/fixture"
	"concordat/tests/wan"
	"concordat/tests/wan/wantest"
)

// pausingService commits nothing in a span of time, and its first server never answers.
type pausingService struct{ from, to time.Time }

func (s pausingService) Write(ctx context.Context, server, _ int) error {
	if now := time.Now(); server == 0 || now.After(s.from) && now.Before(s.to) {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (pausingService) Read(context.Context, int) error { return nil }

func TestAPauseIsTheTimeWithoutACommitAtAnyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, isOn := time.Now(), false
		f := Fault{set: func(_ *Host, on bool) error { isOn = on; return nil }}
		s := pausingService{began.Add(time.Second), began.Add(5 * time.Second)}
		e := fixture.Must(f.Begin(s, make(Hosts, 3), 0, 0))(t)
		for _, want := range []struct {
			at, pause time.Duration
			lasts     bool
		}{{3 * time.Second, 2 * time.Second, true}, {9 * time.Second, 4 * time.Second, false}} {
			time.Sleep(time.Until(began.Add(want.at)))
			pause, lasts := e.LongestPause()
			fixture.Equal(t, pause, want.pause)
			fixture.Equal(t, lasts, want.lasts)
			fixture.Equal(t, e.CommittedSince(s.from), !want.lasts)
		}
		fixture.Equal(t, isOn, true)
		fixture.Check(t, e.End())
		fixture.Equal(t, isOn, false)
	})
}

// A folder stands in for the kernel, since a machine has only one version of control groups.
func TestLimitsInBothVersionsOfControlGroups(t *testing.T) {
	for _, c := range []struct {
		isUnified bool
		limit     int64
		want      map[string]string
	}{
		{true, 7, map[string]string{"cpu.max": "7000 1000000", "io.max": "7:1 wbps=7"}},
		{true, 0, map[string]string{"cpu.max": "max 1000000", "io.max": "7:1 wbps=max"}},
		{false, 7, map[string]string{
			"cpu.cfs_quota_us": "7000", "blkio.throttle.write_bps_device": "7:1 7",
		}},
		{false, 0, map[string]string{
			"cpu.cfs_quota_us": "-1", "blkio.throttle.write_bps_device": "7:1 0",
		}},
	} {
		g := controlGroup{dir: t.TempDir(), isUnified: c.isUnified}
		fixture.Check(t, g.limitProcessor(time.Duration(c.limit)*time.Millisecond))
		fixture.Check(t, g.limitWrites("7:1", c.limit))
		for file, want := range c.want {
			fixture.Equal(t, string(fixture.File(t, filepath.Join(g.dir, file))), want)
		}
	}
}

func TestMissingControllersAreNamed(t *testing.T) {
	root := t.TempDir()
	_, _, err := newControlGroups(root)
	fixture.Equal(t, errors.Is(err, ErrUnsupported), true, err)
	control := filepath.Join(root, "cgroup.subtree_control")
	fixture.Check(t, os.WriteFile(control, []byte("cpuset io\n"), 0o644))
	_, _, err = newControlGroups(root)
	fixture.Fails(t, err, `write "+cpu +io"`)
	fixture.Check(t, os.WriteFile(control, []byte("cpu io\n"), 0o644))
	processor, disk, err := newControlGroups(root)
	fixture.Check(t, err)
	fixture.Equal(t, processor == disk && disk.isUnified, true)
	fixture.Check(t, disk.close())
}

// startSickServer gives a host all faults, and a server that hangs at its frozen disk. It returns
// the paths that the host has in the kernel.
func startSickServer(t *testing.T, dir string) (Hosts, []string) {
	hosts, err := NewHosts(wantest.New(t), wan.Link{}, dir, 1)
	if errors.Is(err, ErrUnsupported) {
		fixture.Missing(t, err)
	}
	wantest.Check(t, err)
	t.Cleanup(func() { fixture.NoError(t, hosts.Close()) })
	h := hosts[0]
	fixture.Check(t, h.freezeLedger(true))
	server := exec.Command("mkdir", filepath.Join(h.LedgerDir(), "folder"))
	fixture.Check(t, h.Start(server))
	go server.Wait()
	fixture.Eventually(t, "the server hangs", func() bool {
		stat := fixture.File(t, fmt.Sprintf("/proc/%d/stat", server.Process.Pid))
		return strings.Contains(string(stat), ") D ")
	})
	for _, f := range Faults[1:] {
		fixture.Check(t, f.set(h, true), f.Name)
	}
	return hosts, []string{h.processor.dir, h.disk.dir, h.LedgerDir(), h.StateDir()}
}

func awaitNothingLeft(t *testing.T, dir string, paths []string) {
	t.Helper()
	for _, path := range paths {
		fixture.Eventually(t, path+" is removed", func() bool {
			_, err := os.Stat(path)
			return errors.Is(err, os.ErrNotExist)
		})
	}
	fixture.Eventually(t, "the loop devices are free", func() bool {
		files, _ := filepath.Glob("/sys/block/loop*/loop/backing_file") // the pattern is valid
		for _, file := range files {
			if image, _ := os.ReadFile(file); strings.HasPrefix(string(image), dir) {
				return false
			}
		}
		return true
	})
}

func TestClosedHostsLeaveNothing(t *testing.T) {
	dir := t.TempDir()
	hosts, paths := startSickServer(t, dir)
	fixture.Check(t, hosts.Close())
	awaitNothingLeft(t, dir, paths)
}

func TestAKilledTestLeavesNothing(t *testing.T) {
	const dirEnv = "SICK_TEST_FOLDER"
	if dir := os.Getenv(dirEnv); dir != "" {
		_, paths := startSickServer(t, dir)
		fmt.Println(strings.Join(paths, "\t"))
		fixture.Must(io.Copy(io.Discard, os.Stdin))(t)
		return
	}
	hosts, _ := startSickServer(t, t.TempDir()) // says what is missing
	fixture.Check(t, hosts.Close())
	dir := t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$",
		"-test.paniconexit0") // as under go test, where package watchdog kills what a test leaves
	child.Env = append(os.Environ(), dirEnv+"="+dir)
	nodeproc.SetOwnGroup(child)
	fixture.Must(child.StdinPipe())(t)
	out := bufio.NewReader(fixture.Must(child.StdoutPipe())(t))
	fixture.Check(t, child.Start())
	paths := strings.Split(strings.TrimSpace(fixture.Must(out.ReadString('\n'))(t)), "\t")
	for _, path := range paths {
		fixture.Must(os.Stat(path))(t)
	}
	fixture.Check(t, syscall.Kill(-child.Process.Pid, syscall.SIGKILL))
	fixture.Fails(t, child.Wait(), "killed")
	awaitNothingLeft(t, dir, paths)
}
