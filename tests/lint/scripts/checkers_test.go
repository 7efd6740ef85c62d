//go:build integration

package scripts

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

type language string

const (
	python     language = "Python"
	shell      language = "shell"
	javaScript language = "JavaScript"
)

var (
	byExtension = map[string]language{
		".py": python, ".sh": shell, ".bash": shell,
		".js": javaScript, ".mjs": javaScript, ".cjs": javaScript,
	}
	byFirstLine = map[language]*regexp.Regexp{
		python:     regexp.MustCompile(`^#!.*\bpython`),
		shell:      regexp.MustCompile(`^(#!.*\b(ba|da)?sh\b|# shellcheck shell=)`),
		javaScript: regexp.MustCompile(`^#!.*\bnode\b`),
	}
)

// languageOf returns "" for a file in any other language.
func languageOf(t *testing.T, path string) language {
	if extension := filepath.Ext(path); extension != "" {
		return byExtension[extension]
	}
	text := fixture.File(t, path)
	for l, firstLine := range byFirstLine {
		if firstLine.Match(text) {
			return l
		}
	}
	return ""
}

// pythonLibrary gets mypy from tests/run/library-python, with the types of its dependencies.
const pythonLibrary = "node/client/python/"

// checkers are the linters and type checkers. check returns "" if the files are good.
var checkers = []struct {
	name        string
	language    language
	sourcesOnly bool
	check       func(t *testing.T, root string, files []string) string
}{
	{"ruff", python, false, command("python/bin/ruff", "check", "--isolated", "--no-cache",
		"--config", `per-file-target-version = {"`+pythonLibrary+`**" = "py314"}`)},
	{"mypy", python, true, mypy},
	{"shellcheck", shell, false, command("shellcheck", "--external-sources")},
	{"eslint", javaScript, false, eslint},
	{"tsc", javaScript, true, tsc},
}

// command returns a check that runs one of the tools, with the files as its last arguments.
func command(program string, args ...string) func(*testing.T, string, []string) string {
	return func(t *testing.T, root string, files []string) string {
		cmd := exec.CommandContext(t.Context(), filepath.Join(*tools, program),
			slices.Concat(args, files)...)
		cmd.Dir = root
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Sprintf("%s%v", out, err)
		}
		return ""
	}
}

// mypy checks one file at a time, since scripts in different folders may have the same name.
func mypy(t *testing.T, root string, files []string) (output string) {
	check := command("python/bin/mypy", "--strict", "--allow-untyped-calls", "--follow-imports=silent",
		"--ignore-missing-imports", "--cache-dir", filepath.Join(*tools, "mypy-cache"))
	for _, name := range files {
		if !strings.HasPrefix(name, pythonLibrary) {
			output += check(t, root, []string{name})
		}
	}
	return output
}

func eslint(t *testing.T, root string, files []string) string {
	return command("node_modules/.bin/eslint", "--max-warnings=0",
		"--config", filepath.Join(*tools, "eslint.config.mjs"))(t, root, files)
}

// tsc has the settings of the pages, and knows the globals of Node.js and of applications too.
func tsc(t *testing.T, root string, files []string) string {
	own, modules := fixture.Root(t), filepath.Join(*tools, "node_modules")
	paths := []string{
		own + "/js-apps/concordat.d.ts", own + "/js-apps/types/ccf.d.ts",
		own + "/js-apps/types/test.d.ts",
	}
	for _, name := range files {
		paths = append(paths, filepath.Join(root, name))
	}
	config := fixture.Save(t, "tsconfig.json", fixture.Encode(t, map[string]any{
		"extends": own + "/tests/browser/tsconfig.json", "files": paths, "include": []string{},
		"compilerOptions": map[string]any{
			"checkJs": true, "types": []string{"node"}, "typeRoots": []string{modules + "/@types"},
			"rootDirs": mergedFolders(t),
			"paths": map[string]any{
				"*":                 []string{modules + "/*"},
				"concordat/*":       []string{modules + "/concordat/dist/src/*"},
				"typescript/ast":    []string{modules + "/typescript/dist/ast/index.d.ts"},
				"typescript/sync":   []string{modules + "/typescript/dist/api/sync/api.d.ts"},
				"concordat:harness": []string{own + "/node/tools/develop/testrun/js/harness.js"},
			},
		},
	}))
	output := command("node_modules/.bin/tsc", "--pretty", "false", "-p", config)(t, root, nil)
	return withoutExemptFiles(t, output)
}

// mergedFolders returns the folders whose files import each other as if they were in one: those of
// the pages, and the library with the samples that have no copy of it.
func mergedFolders(t *testing.T) []string {
	own := fixture.Root(t)
	var pages struct{ CompilerOptions struct{ RootDirs []string } }
	fixture.Decode(t, fixture.File(t, own, "tests/browser/tsconfig.json"), &pages)
	folders := []string{
		own + "/js-apps/library", own + "/js-apps/invoices/src", own + "/js-apps/clean-room/src",
	}
	for _, dir := range pages.CompilerOptions.RootDirs {
		folders = append(folders, filepath.Join(own, "tests/browser", dir))
	}
	return folders
}

var tscError = regexp.MustCompile(`(?m)^(?:(.+)\(\d+,\d+\): )?error TS.*\n(?: .*\n)*`)

// withoutExemptFiles drops what tsc says about exempt files, which it checks if others import them.
func withoutExemptFiles(t *testing.T, output string) string {
	errors := tscError.FindAllStringSubmatch(output, -1)
	if len(errors) == 0 {
		return output
	}
	var kept strings.Builder
	exempt := exemptFiles(t)
	for _, e := range errors {
		if !slices.Contains(exempt, e[1]) {
			kept.WriteString(e[0])
		}
	}
	return kept.String()
}
