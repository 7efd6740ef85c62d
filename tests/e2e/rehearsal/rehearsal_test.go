//go:build integration

// Package rehearsal runs `concordat recover rehearse` on ledgers that CCF wrote, with and without
// the members whose keys were recorded with them.
package rehearsal

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// recording is a recorded service.
type recording struct{ dir string }

func loadRecording(t *testing.T, name string) recording {
	t.Helper()
	return recording{fixture.Dir(t, "ccf-services", name)}
}

func (s recording) cert() string                  { return s.commonFile("service_cert.pem") }
func (s recording) commonFile(name string) string { return filepath.Join(s.dir, "common", name) }

type report struct {
	Complete  bool
	Untouched bool `json:"copy_untouched"`
	Steps     []struct{ Name, Outcome, Text string }
}

// rehearse runs the command, and checks that its sandbox is gone afterwards.
func rehearse(t *testing.T, dir, cert string, more ...string) (r report, stderr string, code int) {
	t.Helper()
	c, out, errs := rehearseCommand(t, dir, cert, more...)
	sandbox := c.Args[slices.Index(c.Args, "--staging")+1]
	if err := c.Run(); err != nil && c.ProcessState == nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(sandbox); err != nil || len(left) > 0 {
		t.Errorf("%d files stay in the sandbox's folder, %v", len(left), err)
	}
	if out.Len() > 0 {
		fixture.Decode(t, out.Bytes(), &r)
	}
	return r, errs.String(), c.ProcessState.ExitCode()
}

func rehearseCommand(t *testing.T, dir, cert string, more ...string) (c *exec.Cmd, out,
	errs *bytes.Buffer) {
	t.Helper()
	out, errs = new(bytes.Buffer), new(bytes.Buffer)
	c = service.Command(t, append([]string{
		"recover", "rehearse", dir, "--service-cert", cert, "--staging", t.TempDir(),
		"--output", "json",
	}, more...)...)
	c.Stdout, c.Stderr = out, errs
	return c, out, errs
}

func (r report) outcomes() string {
	var list []string
	for _, s := range r.Steps {
		list = append(list, s.Outcome)
	}
	return strings.Join(list, ", ")
}

// No member takes part, one of two, or all. The environment variables for this machine's nodes must
// not reach the node in the sandbox.
func TestOutcomeDependsOnParticipants(t *testing.T) {
	s := loadRecording(t, "trio_log")
	production := filepath.Join(t.TempDir(), "production")
	t.Setenv("CONCORDAT_LEDGER__DIRECTORY", production)
	defer func() {
		fixture.Fails(t, fixture.Err(os.Stat(production)), os.ErrNotExist,
			"a rehearsal wrote into another node's ledger")
	}()
	for _, c := range []struct {
		members  []string
		outcomes string
		code     int
	}{
		{nil, "proven, proven, not rehearsed, not rehearsed, not rehearsed", 0},
		{[]string{"member0"}, "proven, proven, not rehearsed, not rehearsed, not rehearsed", 3},
		{[]string{"member0", "member1", "member2"}, "proven, proven, proven, proven, proven", 0},
	} {
		var flags []string
		for _, m := range c.members {
			flags = append(flags, "--member", s.commonFile(m))
		}
		r, stderr, code := rehearse(t, s.dir, s.cert(), flags...)
		if code != c.code || r.outcomes() != c.outcomes ||
			r.Complete != (len(c.members) == 3) || !r.Untouched {
			t.Errorf("%v: exit code %d, %+v\n%s", c.members, code, r, stderr)
		}
	}
}

// A damaged file, another service, and a member whose recovery key differs from that in the
// service.
func TestRehearsalFindsFailures(t *testing.T) {
	s, other := loadRecording(t, "trio_log"), loadRecording(t, "solo_js")
	copied := filepath.Join(t.TempDir(), "copy")
	fixture.Check(t, os.CopyFS(copied, os.DirFS(filepath.Join(s.dir, "ledger"))))
	files, err := filepath.Glob(filepath.Join(copied, "*.committed"))
	if err != nil || len(files) < 2 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	b := fixture.File(t, files[0])
	b[len(b)/2] ^= 1
	fixture.Write(t, files[0], b)
	if r, stderr, code := rehearse(t, copied, s.cert()); code != 4 || r.outcomes() != "failed" ||
		!strings.Contains(stderr, filepath.Base(files[0])) {
		t.Errorf("a damaged copy: exit code %d, %+v\n%s", code, r, stderr)
	}
	if r, stderr, code := rehearse(t, s.dir, other.cert()); code != 4 || r.outcomes() != "failed" {
		t.Errorf("another service: exit code %d, %+v\n%s", code, r, stderr)
	}
	both := filepath.Join(t.TempDir(), "both.pem")
	fixture.Write(t, both,
		slices.Concat(fixture.File(t, other.cert()), []byte("\n"), fixture.File(t, s.cert())))
	if r, stderr, code := rehearse(t, s.dir, both); code != 0 {
		t.Errorf("the second certificate of a file: exit code %d, %+v\n%s", code, r, stderr)
	}

	keys := t.TempDir()
	for _, m := range []string{"member0", "member1", "member2"} {
		for _, kind := range []string{"_cert.pem", "_privk.pem", "_enc_privk.pem"} {
			from := s.commonFile(m) + kind
			if m == "member1" && kind == "_enc_privk.pem" {
				from = s.commonFile("member0") + kind
			}
			fixture.Write(t, filepath.Join(keys, m+kind), fixture.File(t, from))
		}
	}
	r, stderr, code := rehearse(t, s.dir, s.cert(), "--member", filepath.Join(keys, "member0"),
		"--member", filepath.Join(keys, "member1"), "--member", filepath.Join(keys, "member2"))
	if code != 4 || r.outcomes() != "proven, proven, proven, failed" ||
		!strings.Contains(stderr, "member1: the recovery key does not open it") {
		t.Errorf("a wrong recovery key: exit code %d, %+v\n%s", code, r, stderr)
	}
	if _, stderr, code := rehearse(t, s.dir, s.cert(),
		"--member", filepath.Join(keys, "nobody")); code != 1 ||
		!strings.Contains(stderr, "nobody_cert.pem") {
		t.Errorf("a member without files: exit code %d: %s", code, stderr)
	}
}

// TestAnInterruptedRehearsal: it leaves neither a process nor a file, also if its terminal was
// closed.
func TestAnInterruptedRehearsal(t *testing.T) {
	s := loadRecording(t, "trio_log")
	for _, by := range []syscall.Signal{syscall.SIGINT, syscall.SIGHUP} {
		checkInterrupted(t, s, by)
	}
}

func checkInterrupted(t *testing.T, s recording, by syscall.Signal) {
	t.Helper()
	c, _, errs := rehearseCommand(t, s.dir, s.cert())
	sandbox := c.Args[slices.Index(c.Args, "--staging")+1]
	fixture.Check(t, c.Start())
	service.Wait(t, "a node is started", func() bool {
		log, _ := filepath.Glob(filepath.Join(sandbox, "*", "node.log"))
		return len(log) > 0
	})
	fixture.Check(t, c.Process.Signal(by))
	_ = c.Wait()
	if code := c.ProcessState.ExitCode(); code != 3 ||
		!strings.Contains(errs.String(), "interrupted") {
		t.Errorf("%s: exit code %d: %s", by, code, errs)
	}
	if left, err := os.ReadDir(sandbox); err != nil || len(left) > 0 {
		t.Errorf("%d files stay, %v", len(left), err)
	}
}
