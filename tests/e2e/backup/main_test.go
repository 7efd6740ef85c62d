//go:build integration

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

// backupCommand is one run of `concordat backup`.
type backupCommand struct {
	*exec.Cmd
	out, err bytes.Buffer
}

// backupTarget is a backup's destination: the argument, and the flags and variables that it needs.
type backupTarget struct {
	name  string
	flags []string
	env   []string
}

// command returns a command that is ready to start. more comes last, after the target.
func (p backupTarget) command(t *testing.T, verb, cert string, more ...string) *backupCommand {
	t.Helper()
	args := append([]string{
		"backup", verb, p.name, "--service-cert", cert, "--staging", t.TempDir(),
		"--output", "json",
	}, p.flags...)
	c := &backupCommand{Cmd: service.Command(t, append(args, more...)...)}
	c.Stdout, c.Stderr, c.Env = &c.out, &c.err, append(os.Environ(), p.env...)
	return c
}

func (c *backupCommand) exitStatus(t *testing.T, err error) (code int, stderr string) {
	t.Helper()
	if err != nil && c.ProcessState == nil {
		t.Fatal(err)
	}
	if strings.Contains(c.out.String()+c.err.String(), storeSecret) {
		t.Error("the store's secret is printed")
	}
	return c.ProcessState.ExitCode(), c.err.String()
}

// commandOutput has the output of all three commands.
type commandOutput struct {
	Last      string
	Root      string
	Copied    int    `json:"chunks_copied"`
	Snapshot  string `json:"snapshot_copied"`
	Newest    uint64 `json:"newest_snapshot"`
	ChunksEnd uint64 `json:"complete_files_to"`
	Valid     bool
	Chunks    int
	Snapshots []string
	Missing   *int `json:"missing_transactions"`
}

// mustRun runs a call that must succeed.
func (p backupTarget) mustRun(t *testing.T, verb, cert string, more ...string) commandOutput {
	t.Helper()
	c := p.command(t, verb, cert, more...)
	return c.expectSuccess(t, c.Run())
}

func (c *backupCommand) expectSuccess(t *testing.T, err error) (a commandOutput) {
	t.Helper()
	if code, stderr := c.exitStatus(t, err); code != 0 {
		t.Fatalf("%s: exit code %d: %s", c.Args[1:4], code, stderr)
	}
	fixture.Decode(t, c.out.Bytes(), &a)
	return a
}

// expectRefusal expects an exit code, and a text on standard error.
func (p backupTarget) expectRefusal(t *testing.T, code int, text, verb, cert string,
	more ...string) {
	t.Helper()
	c := p.command(t, verb, cert, more...)
	if got, stderr := c.exitStatus(t, c.Run()); got != code || !strings.Contains(stderr, text) {
		t.Errorf("%s: exit code %d, want %d and %q: %s", c.Args[1:4], got, code, text, stderr)
	}
}

// recordedService returns a service of CCF with a dozen chunks: its certificate, and the flags that
// name its files.
func recordedService(t *testing.T) (cert string, from []string) {
	t.Helper()
	dir := fixture.Dir(t, "ccf-services", "solo_js")
	return filepath.Join(dir, "common", "service_cert.pem"),
		[]string{
			"--ledger", filepath.Join(dir, "ledger"),
			"--snapshots", filepath.Join(dir, "snapshots"),
		}
}
