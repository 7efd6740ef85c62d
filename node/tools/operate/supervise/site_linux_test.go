package supervise

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/client/profile"
	"concordat/tests/fixture"
)

func newOptions(t *testing.T) Options {
	log := new(fixture.Log)
	return Options{
		Stream: log, Log: log, Say: func(string) {}, Profiles: profile.Store(t.TempDir()),
	}
}

// exitCode returns that of a process which has failed.
func exitCode(t *testing.T, err error) int {
	t.Helper()
	failed, ok := errors.AsType[*FailedError](err)
	if !ok {
		t.Fatalf("no process has failed: %v", err)
	}
	return failed.Code
}

// newSite has a script as its node, whose $0 is name.
func newSite(t *testing.T, name, script string) *Site {
	dir := t.TempDir()
	return &Site{
		o:   newOptions(t),
		dir: dir, pidFile: filepath.Join(dir, "pid"), nodeLine: []string{"sh", "-c", script, name},
		followerLine: []string{"sleep", "600"}, timing: defaultTiming,
	}
}

func (s *Site) awaitPIDFile(ctx context.Context) {
	for retry.Sleep(ctx, time.Millisecond) == nil {
		if _, err := os.Stat(s.pidFile); err == nil {
			return
		}
	}
}

func TestAFailedFirstStartIsNotRepeated(t *testing.T) {
	fixture.Equal(t, exitCode(t, newSite(t, "node", "exit 7").Run(t.Context())), 7)
}

func TestAnEnclaveIsStoppedByItsPIDFile(t *testing.T) {
	s := newSite(t, "ego", `: >pid; while test -e pid; do sleep 0.01; done; echo cleanly >stopped`)
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		s.awaitPIDFile(ctx)
		stop()
	}()
	fixture.Check(t, s.Run(ctx))
	fixture.Equal(t, string(fixture.File(t, s.dir, "stopped")), "cleanly\n")
}

func TestOnlyAFreeFolderWithSomethingToRunIsOpened(t *testing.T) {
	dir, o := t.TempDir(), newOptions(t)
	fixture.Equal(t, errors.As(fixture.Err(Open(dir, o)), new(FolderError)), true, "it is empty")
	o.NodeLine = []string{"true"}
	first := fixture.Must(Open(dir, o))(t)
	fixture.Fails(t, fixture.Err(Open(dir, o)), ErrRunning)
	first.Close()
	fixture.Must(Open(dir, o))(t).Close()
}
