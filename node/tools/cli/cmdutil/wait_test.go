package cmdutil

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"concordat/tests/fixture"
)

// A short wait prints nothing, and a long one each reason once.
func TestWaitSaysWhatItWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cobra.Command
		var w WaitFlags
		var stderr strings.Builder
		w.AddFlags(&c, "all is well")
		c.SetErr(&stderr)
		fixture.Check(t, c.ParseFlags([]string{"--wait"}))
		began := time.Now()
		fixture.Check(t, w.Poll(t.Context(), func(context.Context) error {
			switch waited := time.Since(began); {
			case waited < time.Second:
				return NotReady(errors.New("no primary"))
			case waited < time.Minute:
				return NotReady(errors.New("2 nodes are silent"))
			case waited < 2*time.Minute:
				return NotReady(errors.New("node a\nb is silent"))
			}
			return nil
		}))
		fixture.Equal(t, stderr.String(), "waiting: 2 nodes are silent\nwaiting: node a\\nb is silent\n")
	})
}
