package lint

import (
	"path"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// tagLine begins each file with the tag. tests/run/tagged-tests looks for it.
const tagLine = "//go:build integration"

// needsMoreThanGo matches what needs a tool, root, or the build of an earlier release.
var needsMoreThanGo = regexp.MustCompile(`fixture\.Missing\(|wantest\.|revision\.Build\(`)

// go test ./... must pass in a plain clone.
func TestWhatNeedsMoreThanGoHasTheTag(t *testing.T) {
	// The first needs only /proc, and the second lacks nothing without its flag. Other modules are
	// outside ./...
	exempt := []string{"js-apps/runtime/memimage/watch_linux_test.go", "tests/lint/program_test.go"}
	for name := range repositoryFiles(t, "*/go.mod") {
		exempt = append(exempt, path.Dir(name))
	}
	for name, text := range repositoryFiles(t, "*_test.go", ":!tests/lint/tag_test.go") {
		if found := needsMoreThanGo.FindString(text); found != "" && !inAny(name, exempt) &&
			!strings.Contains(text, tagLine) {
			t.Errorf("%s has %q, and lacks the line %q", name, found, tagLine)
		}
	}
}

func TestTheLintersSeeTheTag(t *testing.T) {
	fixture.Contains(t, makeRules(t)["lint"].recipe,
		"vet -tags integration ./...", "$(STATICCHECK) -tags integration ./...")
}

func TestOnlyTaggedTestsRunInTheLaterStage(t *testing.T) {
	dir := fixture.Tree(t, sampleRepository(t, false), map[string]string{
		"a/quick_test.go": "func TestQuick(t *testing.T) {}\n",
		"a/slow_test.go":  tagLine + "\nfunc TestSlow(t *testing.T) {}\nfunc FuzzSlow(f *testing.F) {}\n",
		"b/quick_test.go": "func TestQuick(t *testing.T) {}\n",
	})
	ran := fixture.Must(runIn(t, dir, "bash tests/run/tagged-tests ./a ./b"))(t)
	fixture.SlicesEqual(t, ran, []string{"ran go ^(TestSlow|FuzzSlow)$ ./a"})
	fixture.Fails(t, fixture.Err(runIn(t, dir, "bash tests/run/tagged-tests ./b")), "exit status 2")
}
