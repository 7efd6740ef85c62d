//go:build integration

package spin

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// verifier is the program that Spin generates. Compiling takes longer than most searches, so one
// program has the settings of all, and its environment chooses.
type verifier struct {
	dir      string
	settings []string
}

const settingsFile = `hidden byte chosen;
inline configure() {
  c_code { chosen = atoi(getenv("SEARCH")); };
  if %s fi
}
`

func buildVerifier(t *testing.T, settings []string) *verifier {
	for _, tool := range []string{"spin", "gcc"} {
		if _, err := exec.LookPath(tool); err != nil {
			fixture.Missing(t, tool)
		}
	}
	v := &verifier{t.TempDir(), settings}
	for _, name := range fixture.Find(t, "*.pml") {
		fixture.Write(t, filepath.Join(v.dir, name), fixture.File(t, name))
	}
	var choices strings.Builder
	for i, s := range settings {
		fmt.Fprintf(&choices, ":: chosen == %d -> %s\n", i, s)
	}
	fixture.Write(t, filepath.Join(v.dir, "settings.pml"), fmt.Sprintf(settingsFile, &choices))
	v.run(t, "", "spin", "-o2", "-a", "recovery.pml")
	// The actors share all variables, so partial order reduction would find nothing.
	v.run(t, "", "gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DNOCOMP",
		"-DNOBOUNDCHECK", "-DMEMLIM=2048", "-o", "pan", "pan.c")
	return v
}

func (v *verifier) run(t *testing.T, settings, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = v.dir
	cmd.Env = append(os.Environ(), fmt.Sprint("SEARCH=", slices.Index(v.settings, settings)))
	out, err := cmd.CombinedOutput()
	fixture.Check(t, err, program, string(out))
	return string(out)
}

var (
	violation = regexp.MustCompile(`assertion violated (\w+)`)
	states    = regexp.MustCompile(`\S+ states, stored`)
	cutShort  = regexp.MustCompile(`max search depth too small|Search not completed|MEMLIM|out of memory`)
	storyLine = regexp.MustCompile(`(?m)^> .*$`)

	errIncomplete = errors.New("the search was not exhaustive")
)

// search returns the first property that is violated, or "" if all hold in every state.
func (v *verifier) search(t *testing.T, settings string, flags ...string) (string, error) {
	out := v.run(t, settings, "./pan", append([]string{"-n", "-w20"}, flags...)...)
	t.Log(settings+":", states.FindString(out))
	return parseVerdict(out)
}

func parseVerdict(out string) (violated string, err error) {
	if match := violation.FindStringSubmatch(out); match != nil {
		return match[1], nil
	}
	if cutShort.MatchString(out) || !strings.Contains(out, "errors: 0\n") {
		return "", fmt.Errorf("%w:\n%s", errIncomplete, out)
	}
	return "", nil
}

// story returns the steps that led to the last violation.
func (v *verifier) story(t *testing.T, settings string) string {
	return strings.Join(storyLine.FindAllString(v.run(t, settings, "./pan", "-S"), -1), "\n")
}
