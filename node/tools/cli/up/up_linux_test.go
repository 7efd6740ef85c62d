package up

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// newSite has a script as its node, whose $0 is name.
func newSite(t *testing.T, name, script string) *Site {
	dir := t.TempDir()
	return &Site{
		app: &cmdutil.App{
			Stdio: cmdutil.Stdio{Err: new(fixture.Log)}, Env: func(string) string { return "" },
		},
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
	fixture.Equal(t, cmdutil.ExitCode(newSite(t, "node", "exit 7").Run(t.Context())), 7)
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
