package cmdutil

import (
	"errors"
	"testing"

	"concordat/node/tools/operate/supervise"
	"concordat/tests/fixture"
)

func TestUpEndsWithTheExitCodeOfItsNode(t *testing.T) {
	failed := errors.Join(&supervise.FailedError{Process: "node", Code: 7}, errors.New("follower"))
	fixture.Equal(t, ExitCode(WithSiteExitCode(failed)), 7)
	_, err := supervise.Open(t.TempDir(), supervise.Options{})
	fixture.Equal(t, ExitCode(WithSiteExitCode(err)), ExitUsage)
	fixture.Check(t, WithSiteExitCode(nil))
}
