package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// repositoryFiles returns the text of the files that git has or would add, by their paths. patterns
// select them as for git ls-files.
func repositoryFiles(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	args := []string{"ls-files", "--cached", "--others", "--exclude-standard", "--"}
	files := map[string]string{}
	for _, name := range outputLines(t, "git", append(args, patterns...)...) {
		text, err := os.ReadFile(filepath.Join(fixture.Root(t), name))
		if err == nil { // not deleted in the working copy
			files[name] = string(text)
		}
	}
	if len(files) == 0 {
		t.Fatalf("no file matches %q", patterns)
	}
	return files
}

// scripts returns the shell scripts of the repository, which have no extension or .sh.
func scripts(t *testing.T) map[string]string {
	t.Helper()
	files := repositoryFiles(t, ":!*.*", ":!*/testdata/*")
	for name, text := range repositoryFiles(t, "*.sh", ".ci") {
		files[name] = text
	}
	for name, text := range files {
		if name == "Makefile" || !strings.HasPrefix(text, "#") {
			delete(files, name)
		}
	}
	return files
}

// outputLines runs a program in the repository's folder, and returns the lines that it prints.
func outputLines(t *testing.T, program string, args ...string) []string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = fixture.Root(t), t.Output()
	out := fixture.Must(cmd.Output())(t, program, args)
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}
