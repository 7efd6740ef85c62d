package lint

import (
	"maps"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

var (
	// rootedPath matches a path that begins with a top-level folder. One that is the end of another
	// path, or of a URL, does not count. It ends before a variable or a placeholder.
	rootedPath = regexp.MustCompile(`(?m)(?:^|[\s"'` + "`" + `(=|]|[\s"'(=]\./|\bconcordat/|\$(?:PWD|root)/)` +
		`((?:consensus|docs|governance|js-apps|ledger|node|tests|\.ci)/[\w./@*-]*)([$<{]?)`)
	relativeLink = regexp.MustCompile(`\B\[[^]]+\]\(([\w./-]+)[#)]`)
	makeCommand  = regexp.MustCompile("(?m)(?:`|^)make ([a-z][a-z0-9-]*)(?:`| +#| [A-Z]+=|$)")
	// goName is the end of a name such as ledger/kv.Store, or of the variable that the linker sets.
	goName = regexp.MustCompile(`\.([A-Z][\w.]*|commit)$`)
	// placeholder is the end of a path such as tests/e2e/FOLDER.
	placeholder = regexp.MustCompile(`/[A-Z]+$`)
	// nodeFile matches the files in a node's folder whose paths look like the repository's.
	nodeFile = regexp.MustCompile(`^ledger/ledger_|^node/(config\.json|join_proposal\.json|service_cert\.pem|operator_privk\.pem|ledger|snapshots(/.*)?|keyring|instruction)$|\.pid$`)
)

// Every path that a script, the Makefile, a lint rule or a manual names exists, and so does every
// make target. The changelog and the upgrade pages also tell of what is gone.
func TestNamedPathsExist(t *testing.T) {
	files := repositoryFiles(t, "Makefile", "*.md", "tests/lint/*_test.go", "tests/lint/*.txt",
		":!CHANGELOG.md", ":!docs/upgrade", ":!tests/lint/paths_test.go")
	maps.Copy(files, scripts(t))
	for name, text := range files {
		for _, missing := range missingPaths(t, name, text) {
			t.Errorf("%s names %s, which does not exist", name, missing)
		}
	}
}

func TestAStalePathIsFound(t *testing.T) {
	for text, want := range map[string][]string{
		"go vet ./node/gone ./node/...":              {"node/gone"},
		"manifest=node/gone/$size.json":              {"node/gone/"},
		"`tests/gone`, and `ledger/kv.Store`.":       {"tests/gone"},
		`{"node/gone", "concordat/ledger/gone"}`:     {"node/gone", "ledger/gone"},
		"[a page](GONE.md#a), [up](../README.md)":    {"docs/GONE.md"},
		"`make gone` or `make test`":                 {"make gone"},
		"ls tests/*.gone tests/*.md":                 {"tests/*.gone"},
		"GET /node/state, https://host/node/network": nil,
	} {
		fixture.SlicesEqual(t, missingPaths(t, "docs/PAGE.md", text), want, text)
	}
}

func missingPaths(t *testing.T, name, text string) (missing []string) {
	for _, p := range namedPaths(name, text) {
		if !pathExists(t, p) && !pathExists(t, path.Join(path.Dir(name), p)) {
			missing = append(missing, p)
		}
	}
	targets := makeRules(t)
	for _, m := range makeCommand.FindAllStringSubmatch(text, -1) {
		if _, ok := targets[m[1]]; !ok {
			missing = append(missing, "make "+m[1])
		}
	}
	return missing
}

func namedPaths(name, text string) (paths []string) {
	for _, m := range rootedPath.FindAllStringSubmatch(text, -1) {
		p := strings.TrimRight(m[1], ".")
		if m[2] != "" {
			p, _ = path.Split(p)
		}
		p = placeholder.ReplaceAllString(goName.ReplaceAllString(p, ""), "")
		if !nodeFile.MatchString(p) {
			paths = append(paths, p)
		}
	}
	if strings.HasSuffix(name, ".md") {
		for _, m := range relativeLink.FindAllStringSubmatch(text, -1) {
			paths = append(paths, path.Join(path.Dir(name), m[1]))
		}
	}
	return paths
}

// pathExists reports whether a pattern matches, or names what a build makes and git ignores.
func pathExists(t *testing.T, pattern string) bool {
	root := fixture.Root(t)
	return len(fixture.Find(t, filepath.Join(root, pattern))) > 0 ||
		exec.Command("git", "-C", root, "check-ignore", "--quiet", pattern+"/").Run() == nil
}
