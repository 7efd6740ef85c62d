package cmdutil

import (
	"os/exec"
	"testing"

	"concordat/tests/fixture"
)

// A shell reads the original text.
func TestShellQuote(t *testing.T) {
	for _, text := range []string{
		"workspace/sandbox_common", "Jürgens Dienst/a", "it's $HOME `id` \\ \"x\"",
		"*", "~", "", "a\nb",
	} {
		out, err := exec.Command("sh", "-c", "printf %s "+ShellQuote(text)).Output()
		if err != nil || string(out) != text {
			t.Errorf("%q: %v, the shell reads %q from %s", text, err, out, ShellQuote(text))
		}
	}
	fixture.Equal(t, ShellQuote("workspace/sandbox_common"), "workspace/sandbox_common",
		"a plain path is written as")
}
