// Package service starts services for tests: real processes with real TLS and real files, over
// loopback. A process is the test's own executable, so that the tested code is the compiled one.
// Everything ends with the test. A package of tests needs one line for that:
//
//	func TestMain(m *testing.M) { service.Main(m) }
//
// A test then has a service, with a client for everybody:
//
//	s := service.Start(t, service.Options{Nodes: 3, App: service.Register})
//	s.Kill(s.Leader())
//	s.Put(s.Leader(), "key", "value")
package service

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/runtime/region"
	"concordat/node/app"
	"concordat/node/host/builtins"
	"concordat/node/tools/cli"
	"concordat/tests/fixture"
	"concordat/tests/fixture/engine"
	"concordat/tests/fixture/quickkeys"
	"concordat/tests/fixture/watchdog"
	"concordat/tests/revision"
)

// asProductEnv is the variable that makes a test's executable run as the product.
const asProductEnv = "BE_THE_PRODUCT"

// Main is the TestMain of a package. In the processes that its tests start, it runs the product, or
// one of other programs, which must not return if it is the one to run. A process with flags of
// go test runs tests.
func Main(m *testing.M, programs ...func()) {
	if os.Getenv(asProductEnv) != "" &&
		!strings.HasPrefix(strings.Join(os.Args[1:], " "), "-test.") {
		quickkeys.Join()
		for _, run := range programs {
			run()
		}
		app.Offer("concordat", builtins.All()...)
	}
	if err := engine.Check(string(region.LinkedForm())); err != nil {
		log.Fatal(err)
	}
	os.Setenv(asProductEnv, "yes") // for the children
	removeCounter, err := quickkeys.Share()
	if err != nil {
		log.Fatal(err)
	}
	// A place of an earlier test run, such as a bucket at the same port, must not count as gone.
	state, err := os.MkdirTemp("", "concordat-state-")
	if err != nil {
		log.Fatal(err)
	}
	os.Setenv("XDG_STATE_HOME", state)
	code := m.Run()
	if !runCleanups() {
		code = 1
	}
	removeCounter()
	os.RemoveAll(state)
	os.Exit(code)
}

// Stdio returns the streams of this process.
func Stdio() cli.Stdio { return cli.Stdio{In: os.Stdin, Out: os.Stdout, Err: os.Stderr} }

// Binary returns the path of the product: this executable. The ledgers that its nodes leave in the
// test's temporary folders are audited, replayed and followed when the test ends.
func Binary(t testing.TB) string {
	t.Helper()
	auditAtEnd(t)
	if os.Getenv(asProductEnv) == "" {
		t.Fatal("TestMain does not call service.Main: a process would run these tests again")
	}
	path, err := os.Executable()
	fixture.Check(t, err)
	return path
}

// ReleasedBinary returns the program of the previous release, which is the oldest that today's
// code works beside.
func ReleasedBinary(t testing.TB) string {
	t.Helper()
	commit := revision.Newest().Commit
	return fixture.Must(revision.Build(fixture.Root(t), commit, "./node/cmd/concordat"))(t)
}

// Command returns a command of the product that can be started. It ends with the test at the
// latest.
func Command(t testing.TB, args ...string) *exec.Cmd {
	t.Helper()
	return exec.CommandContext(t.Context(), Binary(t), args...)
}

// Run runs a command of the product, and returns its exit code and everything that it printed.
func Run(t testing.TB, args ...string) (code int, output string) {
	t.Helper()
	cmd := Command(t, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// Verify runs the auditor's command on ledger folders, which may be older than a backup.
func Verify(t testing.TB, serviceCert string, dirs ...string) {
	t.Helper()
	args := append([]string{"ledger", "verify", "--service-cert", serviceCert, "--at-least", "none"},
		dirs...)
	if code, out := Run(t, args...); code != 0 {
		t.Errorf("ledger verify %s: exit code %d\n%s", dirs, code, out)
	}
}

const (
	// Timeout bounds each wait, also on a busy machine.
	Timeout      = 90 * time.Second
	pollInterval = 20 * time.Millisecond
)

// RetryUntil repeats a step until it succeeds. The watchdog counts that success as progress.
func RetryUntil(t testing.TB, what string, step func() error) {
	t.Helper()
	for end := time.Now().Add(Timeout); ; time.Sleep(pollInterval) {
		err := step()
		if err == nil {
			watchdog.Progress()
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s: not in %s: %v", what, Timeout, err)
		}
	}
}

// Wait waits until something is so.
func Wait(t testing.TB, what string, is func() bool) {
	t.Helper()
	RetryUntil(t, what, func() error {
		if !is() {
			return fmt.Errorf("it is not so")
		}
		return nil
	})
}
