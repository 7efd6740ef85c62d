//go:build integration

// Package scripts gives files in Python, shell and JavaScript to their linters and type checkers.
// tests/run/lint-scripts installs those, and runs these tests.
package scripts

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

var tools = flag.String("tools", "", "the folder in which tests/run/lint-scripts has the checkers")

func needTools(t *testing.T) {
	t.Helper()
	if *tools == "" {
		fixture.Missing(t, "the tools of `make lint-scripts`")
	}
}

// Checks every file of the repository that exempt.txt does not list.
func TestScriptsPassTheirCheckers(t *testing.T) {
	needTools(t)
	root := fixture.Root(t)
	if got := languageOf(t, filepath.Join(root, "tests/run/lint-scripts")); got != shell {
		t.Fatalf("a shell script is taken for %q", got)
	}
	for name, output := range findings(t, root) {
		t.Errorf("%s:\n%s", name, output)
	}
}

func TestANewBadFileIsRefused(t *testing.T) {
	needTools(t)
	root := fixture.Tree(t, t.TempDir(), map[string]string{
		"good.py":  "def twice(n: int) -> int:\n    return 2 * n\n",
		"good.sh":  "#!/bin/sh\necho \"$1\"\n",
		"good.mjs": "import { sep } from 'node:path';\nconsole.log(sep);\n",
		// It is in the list, and stays unchecked also where a new file imports it.
		"tests/npm/tools/build.mjs": "const unused = 1;\nunused2.call();\n",
		"importer.mjs":              "import './tests/npm/tools/build.mjs';\n",
	})
	fixture.Check(t, exec.Command("git", "init", "--quiet", root).Run())
	fixture.DeepEqual(t, findings(t, root), map[string]string{})

	fixture.Tree(t, root, map[string]string{
		"unused.py": "import os\n",
		"typed.py":  "count: int = 'one'\n",
		"unquoted":  "#!/usr/bin/env bash\nrm $1\n",
		"unused.js": "const unused = 1;\n",
		"typed.js":  "export const n = 'one'.toFixed(2);\n",
	})
	found := findings(t, root)
	fixture.Contains(t, found["ruff"], "unused.py", "F401")
	fixture.Contains(t, found["mypy"], "typed.py", "[assignment]")
	fixture.Contains(t, found["shellcheck"], "unquoted", "SC2086")
	fixture.Contains(t, found["eslint"], "unused.js", "no-unused-vars")
	fixture.Contains(t, found["tsc"], "typed.js", "toFixed")
}

// findings returns what each checker that is not content says about a repository.
func findings(t *testing.T, root string) map[string]string {
	files, found := checkedFiles(t, root), map[string]string{}
	for _, c := range checkers {
		own := slices.Clone(files[c.language])
		if c.sourcesOnly {
			own = slices.DeleteFunc(own, isTestData)
		}
		if len(own) == 0 {
			continue
		}
		if output := c.check(t, root, own); output != "" {
			found[c.name] = output
		}
	}
	return found
}

func isTestData(name string) bool { return strings.Contains(name, "/testdata/") }

// checkedFiles returns the files that git has or would add, by language, without the exempt ones.
func checkedFiles(t *testing.T, root string) map[language][]string {
	list := fixture.Must(exec.Command("git", "-C", root, "ls-files", "-z", "--cached", "--others",
		"--exclude-standard").Output())(t, "git ls-files")
	exempt, files := exemptFiles(t), map[language][]string{}
	for name := range strings.SplitSeq(string(list), "\x00") {
		path := filepath.Join(root, name)
		if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
			continue // deleted in the working copy, or a link
		}
		if !slices.Contains(exempt, name) {
			l := languageOf(t, path)
			files[l] = append(files[l], name)
		}
	}
	return files
}

func exemptFiles(t *testing.T) []string {
	lines := strings.Split(strings.TrimSpace(string(fixture.File(t, "exempt.txt"))), "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "#") })
}
