package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// conflictingFixes gets min in place of the condition, and any inside that.
const conflictingFixes = `package p

func f(limit int) int {
	n := len([]interface{}{})
	if n > limit {
		n = limit
	}
	return n
}
`

func TestGoFixRefusesOnlyNewFiles(t *testing.T) {
	outdated := func(name string) string { return "package p\n\nvar " + name + " interface{}\n" }
	dir := fixture.Tree(t, t.TempDir(), map[string]string{
		"go.mod": "module sample\n\ngo 1.27.0\n", "a/old.go": outdated("Old"),
	})
	run := func(name string, args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	git := func(args ...string) string {
		out, err := run("git", append([]string{"-c", "user.name=t", "-c", "user.email=t@example.com",
			"-c", "commit.gpgsign=false"}, args...)...)
		fixture.Check(t, err, out)
		return strings.TrimSpace(out)
	}
	commit := func() string {
		git("add", ".")
		git("commit", "--quiet", "--message", "step")
		return git("rev-parse", "HEAD")
	}
	git("init", "--quiet")
	since := commit()
	check := func() (string, error) {
		return run("bash", filepath.Join(fixture.Root(t), "tests/run/go-fix"), since)
	}

	// The old file is moved, and then rewritten. It gets a new neighbour, which is clean.
	fixture.Check(t, os.Rename(filepath.Join(dir, "a"), filepath.Join(dir, "b")))
	commit()
	fixture.Tree(t, dir, map[string]string{
		"b/old.go": outdated(strings.Repeat("Old", 50)), "b/clean.go": "package p\n",
	})
	commit()
	out, err := check()
	fixture.Check(t, err, out)
	fixture.Equal(t, out, "")

	fixture.Tree(t, dir, map[string]string{"b/committed.go": outdated("Committed")})
	commit()
	fixture.Tree(t, dir, map[string]string{
		"b/untracked_test.go": "//go:build integration\n\n" + outdated("Untracked"),
	})
	out, err = check()
	fixture.Fails(t, err, "exit status 1", out)
	fixture.Contains(t, out, "+var Committed any", "+var Untracked any")
	fixture.Equal(t, strings.Contains(out, "old.go"), false, out)

	// Proposals that conflict in the old file hide nothing, and are no failure by themselves.
	fixture.Tree(t, dir, map[string]string{"b/old.go": conflictingFixes})
	out, err = check()
	fixture.Fails(t, err, "exit status 1", out)
	fixture.Contains(t, out, "committed.go:3:", "untracked_test.go:5:")
	git("rm", "--quiet", "b/committed.go")
	git("clean", "--quiet", "--force")
	out, err = check()
	fixture.Check(t, err, out)

	fixture.Tree(t, dir, map[string]string{"b/broken.go": "package p\n\nvar _ = missing\n"})
	out, err = check()
	fixture.Fails(t, err, "exit status 1", out)
	fixture.Contains(t, out, "undefined: missing")
}
