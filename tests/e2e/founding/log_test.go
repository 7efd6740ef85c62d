//go:build integration

package founding

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
)

// startOnFullPipe starts a line whose output goes to a pipe that is full already.
func startOnFullPipe(t *testing.T, o *orgs.Org, line string) (p *orgs.Process, reader *os.File) {
	reader, writer, err := os.Pipe()
	fixture.Check(t, err)
	t.Cleanup(func() { _ = reader.Close() })
	defer writer.Close()
	fixture.Check(t, writer.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
	_, err = writer.Write(bytes.Repeat([]byte{'\n'}, 4<<20))
	fixture.Equal(t, errors.Is(err, os.ErrDeadlineExceeded), true, err)
	o.Launch = func(cmd *exec.Cmd) error {
		cmd.Stdout, cmd.Stderr = writer, writer
		return cmd.Start()
	}
	defer func() { o.Launch = nil }()
	return o.Start(line), reader
}

// deployTalker deploys an app that logs 100 kB at /app/talk, and nothing at /app/mute.
func deployTalker(t *testing.T, o *orgs.Org) {
	const endpoint = `{"get": {"js_module": "a.js", "js_function": "NAME", "mode": "readonly", "authn_policies": []}}`
	fixture.Check(t, os.MkdirAll(o.Path("app/src"), 0o755))
	for name, text := range map[string]string{
		"app/app.json": `{"endpoints": {"/talk": ` + strings.Replace(endpoint, "NAME", "talk", 1) +
			`, "/mute": ` + strings.Replace(endpoint, "NAME", "mute", 1) + `}}`,
		"app/src/a.js": `export function mute() { return {}; }
			export function talk() { for (let i = 0; i < 100; i++) console.log("x".repeat(1000)); return {}; }`,
	} {
		fixture.Check(t, os.WriteFile(o.Path(name), []byte(text), 0o644))
	}
	o.Run("concordat app deploy app --ccf --vote").Exits(0)
}

func get(t *testing.T, o *orgs.Org, path string) string {
	header := http.Header{"Accept": {"text/plain"}}
	a := fixture.Must(o.Client().Do(t.Context(), "GET", path, header, nil))(t)
	fixture.Check(t, a.Err())
	return string(a.Body)
}

func stopsCleanly(t *testing.T, o *orgs.Org, up *orgs.Process) {
	up.Signal(syscall.SIGTERM)
	fixture.Equal(t, up.WaitExit(), 0)
	_, err := os.Stat(o.Path("node/node.pid"))
	fixture.Equal(t, errors.Is(err, os.ErrNotExist), true, "the PID file is removed")
}

func TestALogThatStallsFlowsAndCloses(t *testing.T) {
	t.Parallel()
	alice := initMembers(t, "alice")[0]
	alice.Run(foundLine(alice)).Exits(0)
	listen := fmt.Sprint("127.0.0.1:", ports.Reserve(t, 1))
	up, reader := startOnFullPipe(t, alice, "concordat up --listen "+listen)
	alice.WaitFollowing()
	deployTalker(t, alice)
	get(t, alice, "/app/mute")
	for range 20 {
		get(t, alice, "/app/talk")
	}
	series := get(t, alice, "/node/metrics")
	fixture.Contains(t, series, `concordat_log_dropped_lines_total{kind="other"} 0`)
	fixture.Equal(t, strings.Contains(series, `{kind="request"} 0`), false, "lines are dropped")
	response := fixture.Must(http.Get("http://" + listen + "/metrics"))(t)
	defer response.Body.Close()
	fixture.Contains(t, string(fixture.Must(io.ReadAll(response.Body))(t)),
		"concordat_follower_log_dropped_lines_total 0")

	var log fixture.Log
	go func() { _, _ = io.Copy(&log, reader) }() // ends with the pipe
	service.Wait(t, "the notice", func() bool { return strings.Contains(log.String(), "were dropped") })
	fixture.Contains(t, log.String(), "node started", "the follower runs")
	fixture.Equal(t, strings.Contains(log.String(), "JS execution"), false, "a line for a request")

	fixture.Check(t, reader.Close())
	get(t, alice, "/app/talk")
	stopsCleanly(t, alice, up)
}

func TestAStalledLogHoldsNoExit(t *testing.T) {
	t.Parallel()
	alice := initMembers(t, "alice")[0]
	alice.Run(foundLine(alice)).Exits(0)
	failing, _ := startOnFullPipe(t, alice, "concordat node --config missing.json")
	up, _ := startOnFullPipe(t, alice, "concordat up")
	alice.WaitFollowing()
	stopsCleanly(t, alice, up)
	fixture.Equal(t, failing.WaitExit(), exitError)
}

func TestUpStartsNothingWithABadFlag(t *testing.T) {
	t.Parallel()
	alice := initMembers(t, "alice")[0]
	alice.Run(foundLine(alice)).Exits(0)
	taken := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer taken.Close()
	for flag, code := range map[string]int{
		"--listen 8500": exitUsage, "--listen 0.0.0.0:8500": exitUsage,
		"--listen 127.0.0.1:85000": exitUsage, "--listen " + taken.Addr().String(): exitError,
		"--passphrase-file missing": exitUsage, "--passphrase-file node": exitUsage,
	} {
		alice.Run("concordat up " + flag + " -- touch started").Exits(code).
			PrintsStderr(strings.Fields(flag)[0])
	}
	alice.Run("concordat recover start missing --listen 8500").Exits(exitUsage).PrintsStderr("--listen")
	alice.Run("concordat follow --listen 8500").Exits(exitError).PrintsStderr("--listen")
	_, err := os.Stat(alice.Path("started"))
	fixture.Equal(t, errors.Is(err, os.ErrNotExist), true, "no node has started")
}
