package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

var recordingsPath = regexp.MustCompile(`shared(/|", *")fixtures|Root\(\w\)\)?, "(\.\./)?shared"`)

// A test that looks for recordings by itself leaves no mark, so CI would never run it with them.
func TestOnlyFixtureFindsRecordings(t *testing.T) {
	for name, text := range repositoryFiles(t, "*_test.go", ":!tests/lint/recordings_test.go") {
		if recordingsPath.MatchString(text) {
			t.Errorf("%s has a path to the recordings: use fixture.Dir or fixture.Optional", name)
		}
	}
	for _, text := range []string{
		`"../shared/fixtures/a"`, `"..", "shared", "fixtures"`, `Dir(fixture.Root(t)), "shared")`,
	} {
		fixture.Equal(t, recordingsPath.MatchString(text), true, text)
	}
}

// sampleTargets stand in for the Makefile under .ci/run. Each fails if FAIL names it.
const sampleTargets = `
test:
	@mkdir -p .cache/skipped/a.TestA
	@echo "ran test beside:" $$(ls .. | grep -x shared). && [ "$$FAIL" != test ]
skipped:
	@echo "ran skipped for" $$(ls .cache/skipped). && [ "$$FAIL" != skipped ]
test-checks:
	@echo "ran test-checks." && [ "$$FAIL" != test-checks ]
test-gate:
	@echo "ran test-gate." && [ "$$FAIL" != test-gate ]
test-until:
	@echo "ran test-until beside:" $$(ls .. | grep -x shared). && [ "$$FAIL" != test-until ]
`

// sampleGo notes how it is called. It fails for the package FAIL, and finds no test in EMPTY.
const sampleGo = `#!/usr/bin/env bash
echo "ran go ${*: -2}"
[ "${*: -1}" != "./$EMPTY" ] || echo "ok [no tests to run]"
[ "${*: -1}" != "./$FAIL" ]
`

const commitSample = "git init -q && git add . && git -c user.name=a " +
	"-c user.email=a@example.com -c commit.gpgsign=false commit -qm sample"

// sampleRepository has the real scripts, and stand-ins for the Makefile and for Go.
func sampleRepository(t *testing.T, hasRecordings bool, marks ...string) string {
	files := map[string]string{
		"Makefile": sampleTargets, "bin/go": sampleGo, "tests/run/times.txt": "skipped 2:00\n",
		"js-apps/runtime/engineflags": "",
	}
	for _, name := range []string{
		".ci/run", "tests/run/stages", "tests/run/skipped", "tests/run/schedule", "tests/run/gotest",
		"tests/run/tagged-tests", "tests/run/goflags",
	} {
		files[name] = string(fixture.File(t, fixture.Root(t), name))
	}
	if hasRecordings {
		files["../shared/fixtures/recording"] = ""
	}
	dir := fixture.Tree(t, filepath.Join(t.TempDir(), "main"), files)
	fixture.Check(t, os.Chmod(filepath.Join(dir, "bin/go"), 0o700))
	_, err := runIn(t, dir, commitSample)
	fixture.Check(t, err)
	for _, mark := range marks {
		fixture.Check(t, os.MkdirAll(filepath.Join(dir, ".cache/skipped", mark), 0o755))
	}
	return dir
}

// runIn runs a command line in a sample repository. It returns what the stand-ins ran, and what
// tests/run/skipped refused.
func runIn(t *testing.T, dir, command string) (lines []string, err error) {
	cmd := exec.CommandContext(t.Context(), "bash", "-c", command)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + dir + "/bin:" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	t.Logf("%s:\n%s", command, out)
	return regexp.MustCompile(`(?m)^(ran|skipped:) .*`).FindAllString(string(out), -1), err
}

func TestCIRunsMakeTestWithoutRecordings(t *testing.T) {
	want := []string{
		"ran test beside: .", "ran skipped for a.TestA.", "ran test-checks.", "ran test-gate.",
		"ran test-until beside: shared.",
	}
	dir := sampleRepository(t, true, "stale.TestB")
	fixture.SlicesEqual(t, fixture.Must(runIn(t, dir, "bash .ci/run"))(t), want)
	for _, target := range []string{"test", "test-checks", "skipped", "test-gate", "test-until"} {
		ran, err := runIn(t, dir, "FAIL="+target+" bash .ci/run")
		fixture.Fails(t, err, "exit status 1", target)
		fixture.SlicesEqual(t, ran, want, "after a failure of", target)
	}
	fixture.SlicesEqual(t, fixture.Must(runIn(t, sampleRepository(t, false), "bash .ci/run"))(t),
		[]string{
			"ran test beside: .", "ran test-checks.", "ran test-gate.", "ran test-until beside: .",
		})
}

func TestSkippedTestsRunWithRecordings(t *testing.T) {
	dir := sampleRepository(t, true, "ledger:audit.TestA:one.json", "ledger:audit.TestA:b:c_'d",
		"ledger:audit.FuzzB", "node:cluster:transfer.TestC")
	want := []string{
		"ran go ^(FuzzB|TestA)$ ./ledger/audit", "ran go ^(TestC)$ ./node/cluster/transfer",
	}
	for _, fault := range []string{"", "FAIL=ledger/audit", "FAIL=node/cluster/transfer"} {
		ran, err := runIn(t, dir, fault+" bash tests/run/skipped")
		fixture.Equal(t, err != nil, fault != "", fault, err)
		fixture.SlicesEqual(t, slices.Sorted(slices.Values(ran)), want, fault)
	}
}

func TestSkippedTestsDoNotPassWithoutRunning(t *testing.T) {
	for reason, dir := range map[string]string{
		"there are no recordings": sampleRepository(t, false, "a.TestA"),
		".cache/skipped is empty": sampleRepository(t, true),
		"gone has no test":        sampleRepository(t, true, "gone.TestA"),
	} {
		lines, err := runIn(t, dir, "EMPTY=gone bash tests/run/skipped")
		fixture.Fails(t, err, "exit status", reason)
		fixture.Contains(t, strings.Join(lines, "\n"), "skipped: "+reason)
	}
}
