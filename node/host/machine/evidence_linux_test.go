package machine

import (
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
)

func TestEvidenceThatStaysOpenIsAnError(t *testing.T) {
	closed := fixture.Must(checkClosed([]string{filepath.Join(t.TempDir(), "absent")}))(t)
	fixture.Equal(t, len(closed), 0)
	for _, open := range []string{t.TempDir(), fixture.Save(t, "device", "")} {
		fixture.Fails(t, fixture.Err(checkClosed([]string{open})), "could still make evidence")
	}
}
