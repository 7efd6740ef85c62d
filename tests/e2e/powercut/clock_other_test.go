//go:build integration && (!linux || !amd64)

package powercut

import (
	"errors"
	"os/exec"
	"testing"
	"time"

	"concordat/tests/fixture"
)

func startWithClock(t *testing.T, _ *exec.Cmd, _ time.Duration) error {
	fixture.Missing(t, "Linux on amd64, for a wrong clock")
	return errors.ErrUnsupported
}
