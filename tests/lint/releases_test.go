package lint

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/revision"
)

// fileAt returns the lines of a file of the repository as a commit has it.
func fileAt(t *testing.T, commit, name string) []string {
	return outputLines(t, "git", "show", commit+":"+name)
}

func allMatches(t *testing.T, name, pattern string) [][]string {
	text := string(fixture.File(t, fixture.Root(t), name))
	found := regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(text, -1)
	fixture.Equal(t, len(found) > 0, true, name, "has a line like", pattern)
	return found
}

// ownVersion returns the version that the next release is going to have, or that this commit has.
func ownVersion(t *testing.T) string {
	return firstMatch(t, "node/host/run/run.go", `^const Version = "([\d.]+)`)
}

// The first heading is the version at hand, which cannot name its own commit.
func TestTheChangelogsReleasesAgreeWithTheTable(t *testing.T) {
	headings := allMatches(t, "CHANGELOG.md", "^## (.*)\n(?:\nCommit `(\\w+)`)?")[1:]
	releases := revision.Releases()
	slices.Reverse(releases)
	if len(headings) != len(releases) {
		t.Fatalf("the changelog has %d releases, and releases.txt %d: use make release",
			len(headings), len(releases))
	}
	for i, r := range releases {
		fixture.Equal(t, headings[i][1], r.Version)
		named := headings[i][2]
		fixture.Equal(t, len(named) >= 7 && strings.HasPrefix(r.Commit, named), true,
			"the changelog names the commit", r.Commit)
		fixture.Equal(t, ownVersion(t) == r.Version, false, "this version is released already")
		outputLines(t, "git", "merge-base", "--is-ancestor", r.Commit, "HEAD")
	}
	preface, _, _ := strings.Cut(string(fixture.File(t, fixture.Root(t), "CHANGELOG.md")), "\n## ")
	for _, notices := range allMatches(t, "CHANGELOG.md", `^### Security notices for (.*)`) {
		fixture.Contains(t, preface, "["+notices[1]+"](#security-notices-for-")
	}
}

// A feature with the version of a release that lacks it would be taken for supported there.
func TestTheVersionsOfFeaturesAgreeWithTheTable(t *testing.T) {
	const list, row = "governance/features/list.go", `^\t\{(\S+), "([\d.]+)",`
	released := strings.Join(fileAt(t, revision.Newest().Commit, list), "\n")
	table := strings.Join(fileAt(t, revision.Newest().Commit, "docs/spec/upgrade.md"), "\n")
	for _, feature := range allMatches(t, list, row) {
		// The release's code may have a constant for a name that its table spells out.
		_, names, _ := strings.Cut(table, "\n| "+feature[2]+" |")
		names, _, _ = strings.Cut(names, "\n")
		isReleased := strings.Contains(released, feature[0]) ||
			strings.Contains(names, "`"+strings.Trim(feature[1], `"`)+"`")
		if feature[2] != ownVersion(t) && !isReleased {
			t.Errorf("%s is in no release, so its version must be %s", feature[1], ownVersion(t))
		}
	}
	for _, line := range allMatches(t, "docs/spec/upgrade.md", `^\| (\d+\.\d+\.\d+) \|`) {
		if line[1] != ownVersion(t) && !slices.ContainsFunc(revision.Releases(),
			func(r revision.Release) bool { return r.Version == line[1] }) {
			t.Errorf("docs/spec/upgrade.md has features of %s, which is no release", line[1])
		}
	}
}

// releasableRepository has the real scripts, and nothing that a release could build.
func releasableRepository(t *testing.T) string {
	files := map[string]string{".gitignore": ".cache\n", "tests/revision/releases.txt": "0.9.0 abc\n"}
	for _, name := range []string{"node/deploy/release", "tests/run/record"} {
		files[name] = string(fixture.File(t, fixture.Root(t), name))
	}
	dir := fixture.Tree(t, t.TempDir(), files)
	fixture.Must(runIn(t, dir, commitSample))(t)
	return dir
}

func TestMakeReleaseRefuses(t *testing.T) {
	const (
		pass      = `bash tests/run/record sh -c 'echo ok > "$STAGE_TABLE"; eval "$DURING"'; `
		notPassed = "has not passed make test-all"
	)
	for _, c := range []struct{ before, version, want string }{
		{pass, "", "name the version"},
		{pass, "0.10.0-dev", "name the version"},
		{pass, "0.9.0", "0.9.0 is released"},
		{pass, "0.8.9", "0.9.0 is released"},
		{pass + "git tag v0.10.0", "0.10.0", "the tag v0.10.0 exists"},
		{pass + "touch new", "0.10.0", "has changes"},
		{pass + "echo >> .gitignore; git add .", "0.10.0", "has changes"},
		{pass + "git checkout -q --detach", "0.10.0", "no branch"},
		{pass + "export ENGINE=plain", "0.10.0", "confined engine"},
		{":", "0.10.0", notPassed},
		{pass + "touch new; " + commitSample, "0.10.0", notPassed},
		{pass + "DURING=false " + pass + ":", "0.10.0", notPassed},
		{"touch new; " + pass + "rm new", "0.10.0", notPassed},
		{"DURING='touch new' " + pass + "rm new", "0.10.0", notPassed},
		{"ALLOW_SKIP=1 " + pass + ":", "0.10.0", notPassed},
		{"GOFLAGS=-run=None " + pass + ":", "0.10.0", notPassed},
		{"TEST_ENGINE=plain " + pass + ":", "0.10.0", notPassed},
	} {
		printed, err := runIn(t, releasableRepository(t), c.before+
			"\nset -o pipefail; bash node/deploy/release '"+c.version+"' 2>&1 | sed 's/^/ran /'")
		fixture.Fails(t, err, "exit status 2", c.before)
		fixture.Contains(t, strings.Join(printed, "\n"), c.want, "Nothing was changed")
	}
}

func TestTheWorkflowRunsBothTargetsWithPinnedActions(t *testing.T) {
	const workflow = ".github/workflows/test.yml"
	for _, action := range allMatches(t, workflow, `uses: (\S+)`) {
		fixture.Equal(t, regexp.MustCompile(`@[0-9a-f]{40}$`).MatchString(action[1]), true, action[1])
	}
	fixture.Contains(t, fixture.File(t, fixture.Root(t), workflow),
		"run: make test\n", "run: make test-checks\n", "fetch-depth: 0")
}
