package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"concordat/tests/fixture"
)

// An unset variable of the shell gives a flag an empty value.
func TestAnEmptyFlagSkipsNoCheck(t *testing.T) {
	t.Chdir(t.TempDir())
	for command, flags := range map[string]string{
		"join invitation":    "fingerprint",
		"receipt verify r":   "claims-digest claims-file transaction",
		"ledger verify l":    "at-least floor report",
		"recover plan l":     "at-least",
		"model replay m q a": "pin",
		"gov diff 1":         "against",
	} {
		for flag := range strings.FieldsSeq(flags) {
			t.Run(command+" "+flag, func(t *testing.T) {
				runCLI(t, append(strings.Fields(command), "--"+flag, "")...).
					Exits(exitUsage).PrintsStderr("--" + flag + " is empty")
			})
		}
	}
}

func TestEachSafeguardIsAFlag(t *testing.T) {
	root := Commands()
	for _, name := range safeguardFlags {
		found := false
		visitCommands(root, func(c *cobra.Command) { found = found || c.Flag(name) != nil })
		fixture.Equal(t, found, true, name)
	}
}
