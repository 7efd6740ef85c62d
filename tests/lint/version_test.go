package lint

import (
	goversion "go/version"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// firstMatch returns the first group of a pattern in a file of the repository.
func firstMatch(t *testing.T, name, pattern string) string {
	t.Helper()
	match := regexp.MustCompile("(?m)" + pattern).FindSubmatch(fixture.File(t, fixture.Root(t), name))
	if match == nil {
		t.Fatalf("%s has no line like %s", name, pattern)
	}
	return string(match[1])
}

func TestAllPartsHaveOneVersion(t *testing.T) {
	version := firstMatch(t, "node/host/run/run.go", `^const Version = "(\d+\.\d+\.\d+(?:-dev)?)"$`)
	for _, place := range []struct{ file, pattern, want string }{
		{"package.json", `^  "version": "(.*)"`, version},
		{"node/client/typescript/package.json", `^  "version": "(.*)"`, version},
		{"node/client/typescript/package-lock.json", `^  "version": "(.*)"`, version},
		{"node/client/typescript/package-lock.json", `^      "version": "(.*)"`, version},
		{"node/client/python/pyproject.toml", `^version = "(.*)"`, strings.Replace(version, "-dev", ".dev0", 1)},
		{"CHANGELOG.md", `^## (.*)`, version},
		{"node/deploy/chart/Chart.yaml", `^version: (.*)`, version},
		{"node/deploy/chart/Chart.yaml", `^appVersion: "(.*)"`, version},
	} {
		fixture.Equal(t, firstMatch(t, place.file, place.pattern), place.want, place.file)
	}
	packages := exec.Command("bash", "-c", `. node/deploy/source; echo "${version%+*} ${package_version%+*}"`)
	packages.Dir = fixture.Root(t)
	fixture.Equal(t, string(fixture.Must(packages.Output())(t)),
		version+" "+strings.Replace(version, "-", "~", 1)+"\n")
}

// EGo builds the node with its own Go, and fetches no other.
func TestTheManualNamesAnEGoThatCanBuildTheNode(t *testing.T) {
	ego := firstMatch(t, "tests/run/ego-version", `^ego_version=(.*)`)
	fixture.Equal(t, firstMatch(t, "docs/ENCLAVES.md", `DEB package of \[EGo\]\S* \*\*(.*?)\*\*`), ego)
	has := firstMatch(t, "tests/run/ego-version", `^ego_go=(.*)`)
	if needs := "go" + firstMatch(t, "go.mod", `^go (.*)`); goversion.Compare(has, needs) < 0 {
		t.Errorf("go.mod requires %s, but EGo %s has %s", needs, ego, has)
	}
}

func TestBuildsRefuseAnEngineThatTheyCannotShip(t *testing.T) {
	for line, want := range map[string]string{
		"ENGINE=fast js-apps/runtime/engineflags":   "want rewritten, masked or plain",
		"ENGINE=plain bash tests/run/enclave small": "cannot stop every script",
		"ENGINE=plain node/deploy/machine-image":    "which is unconfined",
	} {
		build := exec.Command("bash", "-c", line)
		build.Dir = fixture.Root(t)
		out, err := build.CombinedOutput()
		fixture.Fails(t, err, "exit status 2")
		fixture.Contains(t, out, want)
	}
}
