package cli

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/node/host/outputs"
	"concordat/tests/fixture"
)

func TestEnclaveStopRemovesOnlyThePIDFileOfARunningNode(t *testing.T) {
	name := filepath.Join(t.TempDir(), "node.pid")
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	fixture.NoError(t, stopByPIDFile(expired, name), "without a file")

	fixture.Check(t, os.WriteFile(name, []byte("12"), 0o644))
	fixture.NoError(t, stopByPIDFile(expired, name), "the file of a node that has ended")

	fixture.Check(t, os.WriteFile(name, []byte("ledger"), 0o644))
	other := fixture.Must(os.Open(name))(t)
	outputs.TryLock(other)
	fixture.Fails(t, stopByPIDFile(expired, name), "is no PID file")
	fixture.Check(t, other.Close())
	fixture.NoError(t, os.Remove(name), "the other file is still there")

	pid := fixture.Must(outputs.WritePID(name))(t)
	defer func() { _ = pid.Remove() }()
	fixture.Fails(t, stopByPIDFile(expired, name), "has not stopped")
	fixture.Fails(t, fixture.Err(os.Stat(name)), os.ErrNotExist)
}

// The chart of 0.7.0 has --wait, and today's has --timeout.
func TestEnclaveStopTakesTheTimeoutOfEitherChart(t *testing.T) {
	for _, flag := range []string{"--wait=1ms", "--timeout=1ms"} {
		name, began := filepath.Join(t.TempDir(), "node.pid"), time.Now()
		pid := fixture.Must(outputs.WritePID(name))(t)
		t.Cleanup(func() { _ = pid.Remove() })
		runCLI(t, "enclave", "stop", name, flag).Exits(exitError).PrintsStderr("has not stopped")
		fixture.Equal(t, time.Since(began) < 20*time.Second, true, flag, "replaces the default")
	}
}
