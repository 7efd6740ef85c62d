// Package backup runs `concordat backup` as an operator does: beside a running service, into a
// folder and into a bucket of a real S3-compatible server, and back from there after a disaster.
package backup

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// call is one run of `concordat backup`.
type call struct {
	*exec.Cmd
	out, err bytes.Buffer
}

// place is a backup's place: the argument, and the flags and variables that it needs.
type place struct {
	name  string
	flags []string
	env   []string
}

// command returns a command that is ready to start. more comes last, after the place.
func (p place) command(t *testing.T, verb, cert string, more ...string) *call {
	t.Helper()
	args := append([]string{
		"backup", verb, p.name, "--service-cert", cert, "--staging", t.TempDir(),
		"--output", "json",
	}, p.flags...)
	c := &call{Cmd: service.Command(t, append(args, more...)...)}
	c.Stdout, c.Stderr, c.Env = &c.out, &c.err, append(os.Environ(), p.env...)
	return c
}

func (c *call) ended(t *testing.T, err error) (code int, stderr string) {
	t.Helper()
	if err != nil && c.ProcessState == nil {
		t.Fatal(err)
	}
	if strings.Contains(c.out.String()+c.err.String(), storeSecret) {
		t.Error("the store's secret is printed")
	}
	return c.ProcessState.ExitCode(), c.err.String()
}

// answer has the output of all three commands.
type answer struct {
	Last      string
	Root      string
	Copied    int    `json:"chunks_copied"`
	Snapshot  string `json:"snapshot_copied"`
	Valid     bool
	Chunks    int
	Snapshots []string
	Missing   *int `json:"missing_transactions"`
}

// must runs a call that must succeed.
func (p place) must(t *testing.T, verb, cert string, more ...string) answer {
	t.Helper()
	c := p.command(t, verb, cert, more...)
	return c.well(t, c.Run())
}

func (c *call) well(t *testing.T, err error) (a answer) {
	t.Helper()
	if code, stderr := c.ended(t, err); code != 0 {
		t.Fatalf("%s: exit code %d: %s", c.Args[1:4], code, stderr)
	}
	fixture.Decode(t, c.out.Bytes(), &a)
	return a
}

// refuses expects an exit code, and a text on standard error.
func (p place) refuses(t *testing.T, code int, text, verb, cert string, more ...string) {
	t.Helper()
	c := p.command(t, verb, cert, more...)
	if got, stderr := c.ended(t, c.Run()); got != code || !strings.Contains(stderr, text) {
		t.Errorf("%s: exit code %d, want %d and %q: %s", c.Args[1:4], got, code, text, stderr)
	}
}

// recorded returns a service of CCF with a dozen chunks: its certificate, and the flags that name
// its files.
func recorded(t *testing.T) (cert string, from []string) {
	t.Helper()
	dir := fixture.Dir(t, "ccf-services", "solo_js")
	return filepath.Join(dir, "common", "service_cert.pem"),
		[]string{
			"--ledger", filepath.Join(dir, "ledger"),
			"--snapshots", filepath.Join(dir, "snapshots"),
		}
}
