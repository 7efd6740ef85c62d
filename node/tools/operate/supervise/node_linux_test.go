package supervise

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"concordat/node/attest/platform"
	"concordat/node/tools/operate/nodeline"
	"concordat/node/tools/operate/nodeproc"
	"concordat/tests/fixture"
)

// These are parts of scripts. The first writes the id of the process group to the file "ready".
const (
	beReady = `echo $group >id; mv id ready; `
	idle    = `while :; do sleep 0.01; done`
)

// newWrappedSite has a wrapper of this name, whose child runs the script.
func newWrappedSite(t *testing.T, name, script string) *Site {
	s := newSite(t, name, `trap exit INT; group=$$ sh -c "$1"; exit $?`)
	s.nodeLine, s.followerLine = append(s.nodeLine, script), nil
	return s
}

func (s *Site) has(name string) bool { return nodeline.Folder(s.dir).Has(name) }

// awaitGroup waits for beReady.
func (s *Site) awaitGroup(t *testing.T) *os.Process {
	fixture.Eventually(t, "the script is ready", func() bool { return s.has("ready") })
	text := strings.TrimSpace(string(fixture.File(t, s.dir, "ready")))
	return fixture.Must(os.FindProcess(fixture.Must(strconv.Atoi(text))(t)))(t)
}

// runUntilReady stops the site after beReady, and checks that nothing is left.
func (s *Site) runUntilReady(t *testing.T) error {
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	group := s.awaitGroup(t)
	fixture.Equal(t, nodeproc.GroupRuns(group), true)
	stop()
	err := <-ended
	fixture.Equal(t, nodeproc.GroupRuns(group), false)
	return err
}

func TestAWrappedNodeStopsCleanly(t *testing.T) {
	const stopsOnSignal = `trap ': >stopped; exit' INT; `
	for name, c := range map[string]struct{ wrapper, script string }{
		"while it loads":    {"ego", stopsOnSignal + beReady + idle},
		"under any wrapper": {"time", stopsOnSignal + `: >pid; ` + beReady + idle},
		"after its wrapper": {
			"time", `trap 'kill -9 $group; sleep 0.2; : >stopped; exit' INT; ` + beReady + idle,
		},
		"if it loads in spite of the request": {
			"ego", `trap ': >pid; while test -e pid; do sleep 0.01; done; : >stopped; exit' INT; ` + beReady + idle,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newWrappedSite(t, c.wrapper, c.script)
			fixture.Write(t, s.pidFile, "1") // a power cut has left it
			fixture.Check(t, s.runUntilReady(t))
			fixture.Equal(t, s.has("stopped"), true)
		})
	}
}

func TestAWrappedNodeThatHangsIsKilled(t *testing.T) {
	s := newWrappedSite(t, "ego", `: >pid; `+beReady+idle)
	s.stopTimeout = time.Millisecond
	fixture.Fails(t, s.runUntilReady(t), "did not stop, and was killed")
}

func TestANodeEndsWithItsWrapper(t *testing.T) {
	s := newWrappedSite(t, "ego", `sleep 600 & `+beReady+`exit 7`)
	fixture.Equal(t, exitCode(t, s.Run(t.Context())), 7)
	fixture.Equal(t, nodeproc.GroupRuns(s.awaitGroup(t)), false)
}

func TestAWrappedNodeIsKilledWithUp(t *testing.T) {
	s := newWrappedSite(t, "ego", `until test -e up.json; do : >pid; sleep 0.01; done; `+beReady+idle)
	if dir := os.Getenv("TEST_FOLDER"); dir != "" {
		s.dir, s.pidFile, s.isLineNew = dir, filepath.Join(dir, "pid"), true
		t.Fatal(s.Run(t.Context()))
	}
	up := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	up.Env = append(os.Environ(), "TEST_FOLDER="+s.dir, "TMPDIR="+s.dir)
	fixture.Check(t, up.Start())
	group := s.awaitGroup(t)
	fixture.Check(t, up.Process.Kill())
	fixture.Fails(t, up.Wait(), "killed")
	fixture.Eventually(t, "the group ends", func() bool { return !nodeproc.GroupRuns(group) })
}

func TestTimeCountsFromWhenTheNodeHasLoaded(t *testing.T) {
	s := newWrappedSite(t, "ego", `exit 7`)
	s.settleDelay, s.isLineNew = time.Nanosecond, true
	fixture.Write(t, s.pidFile, "1")
	fixture.Equal(t, exitCode(t, s.Run(t.Context())), 7)
	fixture.Equal(t, s.has(nodeline.File), false, "a command that never loaded is remembered")

	for _, sign := range []string{"pid", "answers"} {
		s := newWrappedSite(t, "image", `if test -e up.json; then `+beReady+idle+`; fi; : >`+sign+
			`; until test -e up.json; do sleep 0.01; done; exit 7`)
		node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter,
			_ *http.Request) {
			if s.has("answers") {
				_, _ = io.WriteString(w, "{}")
			} else {
				w.WriteHeader(http.StatusNotFound)
			}
		}))
		t.Cleanup(node.Close)
		s.settleDelay, s.isLineNew, s.nodeURL = time.Nanosecond, true, node.URL
		fixture.Check(t, s.runUntilReady(t), "the second start after", sign)
	}
}

func TestAFolderKnowsItsNodesCommand(t *testing.T) {
	s := newSite(t, "node", "")
	s.o.IsSimulated = true
	line := func(on platform.Kind) string { return fixture.Must(s.chooseNodeLine(on))(t).String() }
	refusal := func() error { return fixture.Err(s.chooseNodeLine(platform.Virtual)) }
	fixture.Contains(t, line(platform.Virtual), " node --config")
	fixture.Equal(t, line(platform.AzureSNP), "")
	fixture.Write(t, filepath.Join(s.dir, nodeline.DataDisk), "")
	fixture.Fails(t, refusal(), "name its image once")
	fixture.Write(t, filepath.Join(s.dir, nodeline.Enclave), "")
	fixture.Contains(t, line(platform.Virtual), "OE_SIMULATION=1", " ego run")
	fixture.Equal(t, line(platform.SGX), "ego run concordat-enclave --config node/config.json")

	s.nodeLine, s.isLineNew = nodeline.Line{"ego", "run", "my enclave"}, true
	s.rememberLine()
	fixture.Contains(t, line(platform.Virtual), "OE_SIMULATION=1", " ego run 'my enclave'")

	remembered := fixture.File(t, s.dir, nodeline.File)
	for text, want := range map[string]string{
		`{"node_command": ["other"]}`: "add `-- other` once", `{"node_command": [""]}`: "cannot be read",
		`{}`: "cannot be read", "": "cannot be read",
	} {
		fixture.Write(t, filepath.Join(s.dir, nodeline.File), text)
		fixture.Fails(t, refusal(), want)
	}
	s.dir = t.TempDir()
	fixture.Write(t, filepath.Join(s.dir, nodeline.File), remembered)
	fixture.Fails(t, refusal(), "have not run in this folder")
}

func TestAnEnclaveBehindAScriptGetsNoSignal(t *testing.T) {
	const enclave = `: >pid; ` + beReady + `while test -e pid; do sleep 0.01; done; : >stopped`
	for wrapper, on := range map[string]platform.Kind{
		"./start": platform.SGX, "exec ego run enclave >log": platform.Virtual,
	} {
		t.Run(wrapper, func(t *testing.T) {
			s := newWrappedSite(t, wrapper, enclave)
			s.platform = on
			fixture.Check(t, s.runUntilReady(t))
			fixture.Equal(t, s.has("stopped"), true)
		})
	}
}

func TestALauncherOutlivesTheReaderOfTheLog(t *testing.T) {
	reader, log, err := os.Pipe()
	fixture.Check(t, errors.Join(err, reader.Close()))
	defer log.Close()
	s := newWrappedSite(t, "ego", `echo line && exit 7`)
	s.o.Stream, s.o.Log = log, log
	fixture.Equal(t, exitCode(t, s.Run(t.Context())), 7)
}

func TestUpPointsOnlyToALineThatIsThere(t *testing.T) {
	for line, want := range map[string]string{
		"concordat-node: no ledger": "its last line says why", "node started": "was killed",
	} {
		s := newWrappedSite(t, "ego", `echo "`+line+`"; exit 2`)
		fixture.Fails(t, s.Run(t.Context()), want)
		fixture.Contains(t, s.o.Log.(*fixture.Log).String(), line)
	}
}
