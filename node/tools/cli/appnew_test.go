package cli

import (
	"os"
	"testing"

	"concordat/tests/fixture"
)

// tests/e2e runs the commands that it prints.
func TestAppNew(t *testing.T) {
	t.Chdir(t.TempDir())
	for want, args := range map[string][]string{
		"lower-case letters":       {"My App"},
		"exclude each other":       {"notes", "--go", "--typescript"},
		"only for --go":            {"notes", "--source", "."},
		"want the folder of a clo": {"notes", "--go", "--source", "."},
	} {
		runCLI(t, append([]string{"app", "new"}, args...)...).Exits(exitUsage).PrintsStderr(want)
	}
	fixture.Equal(t, len(fixture.Must(os.ReadDir("."))(t)), 0, "files written")
	runCLI(t, "app", "new", "notes").Exits(exitOK).Prints("src/main.js", "  concordat dev .\n")
	runCLI(t, "app", "proposal", "notes").Exits(exitOK).Prints("set_js_app")
	runCLI(t, "app", "new", "notes", "--typescript").Exits(exitError).PrintsStderr("exists already")
}
