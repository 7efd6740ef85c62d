package lint

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// sampleClock stands in for date. Only the sample's stages advance it.
const sampleClock = `#!/bin/sh
awk '{ sum += $1 } END { printf "%d\n", 1000000 + sum }' "$CLOCK"
`

// timedStages take their reference time, times SLOWNESS. The stage FAIL fails.
const timedStages = `
%:
	@echo "ran $@"
	@awk '$$1 == "$@" { print 60 * $$2 * ENVIRON["SLOWNESS"] }' tests/run/times.txt >>"$$CLOCK"
	@[ "$$FAIL" != $@ ]
Makefile: ;
`

const sampleTimes = `# A comment.
first              10:00
long               20:00
short               1:00
cases               5:00
user                2:00 cases
`

// timedFolder has the real scripts, with stages and a clock that are stand-ins.
func timedFolder(t *testing.T) string {
	files := map[string]string{
		"Makefile": timedStages, "tests/run/times.txt": sampleTimes, "bin/date": sampleClock, "clock": "",
	}
	for _, name := range []string{"tests/run/stages", "tests/run/schedule", ".ci/run"} {
		files[name] = string(fixture.File(t, fixture.Root(t), name))
	}
	dir := fixture.Tree(t, filepath.Join(t.TempDir(), "main"), files)
	fixture.Check(t, os.Chmod(filepath.Join(dir, "bin/date"), 0o700))
	return dir
}

// timedRun is what a command line did in a timedFolder.
type timedRun struct {
	output string // with single spaces
	ran    string // the stages, in the order in which they printed
	code   int
}

func runTimed(t *testing.T, dir, line string) timedRun {
	cmd := exec.CommandContext(t.Context(), "bash", "-c", line)
	cmd.Dir = dir
	cmd.Env = []string{
		"PATH=" + dir + "/bin:" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir(), "SLOWNESS=1",
		"CLOCK=" + filepath.Join(dir, "clock"),
	}
	out, err := cmd.CombinedOutput()
	t.Logf("%s: %v\n%s", line, err, out)
	var ran []string
	for _, m := range regexp.MustCompile(`(?m)^ran (.*)`).FindAllSubmatch(out, -1) {
		ran = append(ran, string(m[1]))
	}
	output := regexp.MustCompile(` +`).ReplaceAllString(string(out), " ")
	return timedRun{output, strings.Join(ran, " "), cmd.ProcessState.ExitCode()}
}

// stagesUntil is the command that runs stages until a minute of the sample's clock.
func stagesUntil(minute int, stages string) string {
	return fmt.Sprintf("bash tests/run/stages --deadline %d %s", 1000000+60*minute, stages)
}

func TestNoStageStartsThatWouldEndAfterTheDeadline(t *testing.T) {
	for _, c := range []struct {
		what, variables string
		minute          int
		stages, ran     string
		omitted         string
	}{
		{"all fit", "", 31, "first long short", "first long short", ""},
		{"a later, shorter one fits", "", 29, "first long short", "first short", "long"},
		{"none fits", "", 0, "first short", "", "first short"},
		{"a slow machine", "SLOWNESS=3", 89, "first long short", "first short", "long"},
		{"a slow machine with time", "SLOWNESS=3", 90, "first long short", "first long", "short"},
		{"warm caches promise nothing", "SLOWNESS=0.1", 20, "first long", "first", "long"},
		{"the background", "", 9, "--background 'first short'", "short", "first"},
		{"the second lane", "", 9, "--beside 'first short'", "short", "first"},
		{
			"the background tells no speed", "SLOWNESS=3", 50, "--background first --wait long",
			"first long", "",
		},
		{"a stage brings what it follows", "", 7, "user cases", "cases user", ""},
		{"both must fit", "", 6, "user cases", "cases", "user"},
		{"it follows one that did not run", "", 4, "cases user", "", "cases user"},
	} {
		r := runTimed(t, timedFolder(t), c.variables+" "+stagesUntil(c.minute, c.stages))
		fixture.Equal(t, r.code, 0, c.what)
		fixture.Equal(t, r.ran, c.ran, c.what)
		last := "this run took .*\n"
		for stage := range strings.FieldsSeq(c.omitted) {
			last += stage + " did not run: it (needs about|follows) .*\n"
		}
		last += fmt.Sprintf("stages: %d passed, 0 failed", len(strings.Fields(c.ran)))
		if n := len(strings.Fields(c.omitted)); n > 0 {
			last += fmt.Sprintf(", %d skipped", n)
		}
		if !regexp.MustCompile(last + "\n$").MatchString(r.output) {
			t.Errorf("%s: the last lines do not match %q", c.what, last)
		}
	}
}

func TestAFailureFailsARunThatOmitsStages(t *testing.T) {
	r := runTimed(t, timedFolder(t), "FAIL=cases "+stagesUntil(8, "long user short"))
	fixture.Equal(t, r.code, 1)
	fixture.Equal(t, r.ran, "cases user short")
	fixture.Contains(t, r.output, "long did not run: it needs about 20:00, and 8:00 were left\n",
		"2 passed, 1 failed, 1 skipped")

	// A stage that hung until it failed says nothing about the machine's speed.
	r = runTimed(t, timedFolder(t), "FAIL=first SLOWNESS=3 "+stagesUntil(50, "first long"))
	fixture.Equal(t, r.code, 1)
	fixture.Equal(t, r.ran, "first long")
}

func TestTheDeadlineStopsAStageThatIsLate(t *testing.T) {
	for printed, want := range map[string]string{
		"ok":               "late did not run: the deadline stopped it",
		"--- FAIL: TestA":  "late FAILED",
		"FAILED test_a.py": "late FAILED",
	} {
		dir := fixture.Tree(t, timedFolder(t), map[string]string{
			"Makefile":            "late:\n\t@echo '" + printed + "'; sleep 100; echo ran late\n",
			"tests/run/times.txt": "late 0:01\n",
		})
		for _, option := range []string{"--deadline", "--stop-at"} {
			r := runTimed(t, dir, "bash tests/run/stages "+option+" 1000004 late")
			fixture.Equal(t, r.ran, "", option)
			fixture.Equal(t, r.code == 0, printed == "ok", option, printed)
			fixture.Contains(t, r.output, want)
		}
	}
}

// The time to stop has passed, and the stage takes longer than the second that is the least limit.
func TestAStageWithATimeToStopGetsItsReferenceTime(t *testing.T) {
	dir := fixture.Tree(t, timedFolder(t), map[string]string{
		"Makefile": "short:\n\t@sleep 2; echo ran short\n",
	})
	r := runTimed(t, dir, "bash tests/run/stages --stop-at 5 short")
	fixture.Equal(t, r.code, 0)
	fixture.Equal(t, r.ran, "short")
}

// The stage ends the process group of its runner. If it survived that, it would write to the pipe.
func TestACancelledRunEndsAStageWithADeadline(t *testing.T) {
	dir := fixture.Tree(t, timedFolder(t), map[string]string{
		"Makefile": "short:\n\t@sleep 1; kill -TERM -$$GROUP; sleep 30; echo ran on >&9\n",
	})
	r := runTimed(t, dir, "setsid -w bash -c 'GROUP=$$ "+stagesUntil(9, "short")+"' 9>&1")
	fixture.Equal(t, r.code != 0, true)
	fixture.Equal(t, r.ran, "")
}

func TestOnlyTheNamedStagesRunWithThoseThatTheyFollow(t *testing.T) {
	r := runTimed(t, timedFolder(t),
		"bash tests/run/stages --only 'user short' first --background 'long cases' --wait short user")
	fixture.Equal(t, r.code, 0)
	fixture.Equal(t, r.ran, "cases short user")
}

func TestTheRunnerRefusesWhatItCannotPlan(t *testing.T) {
	for line, want := range map[string]string{
		stagesUntil(99, "new"):                        "new has no reference time",
		stagesUntil(99, "--background new"):           "new has no reference time",
		"bash tests/run/stages --deadline '' short":   "needs a Unix time",
		"bash tests/run/stages --deadline 9:00 short": "needs a Unix time",
		"bash tests/run/stages --stop-at 9:00 short":  "needs a Unix time",
		"bash tests/run/stages --stop-at 5 new":       "new has no reference time",
		"bash tests/run/stages --only shor short":     "shor is no stage",
		"bash tests/run/stages --only '' short":       "needs the name of a stage",
		"bash tests/run/schedule learn missing":       "is no file",
		"bash tests/run/schedule learn Makefile":      "has no stage that passed",
	} {
		dir := timedFolder(t)
		r := runTimed(t, dir, line)
		fixture.Equal(t, r.code != 0 && r.ran == "", true, line)
		fixture.Contains(t, r.output, want)
		fixture.Equal(t, string(fixture.File(t, dir, "tests/run/times.txt")), sampleTimes, line)
	}
}

func TestReferenceTimesComeFromTheStagesThatPassed(t *testing.T) {
	dir := timedFolder(t)
	r := runTimed(t, dir, "FAIL=short SLOWNESS=1.5 bash tests/run/stages short --beside user >log; "+
		"make -f '"+fixture.Root(t)+"/Makefile' times LOG=log")
	fixture.Equal(t, r.code, 0)
	fixture.Equal(t, string(fixture.File(t, dir, "tests/run/times.txt")),
		strings.NewReplacer(" 5:00", " 7:30", " 2:00", " 3:00").Replace(sampleTimes))
}

// ciTargets give the stand-ins to the real runner, as the Makefile does.
const ciTargets = `
test:
	@bash tests/run/stages first
test-checks:
	@bash tests/run/stages cases
test-gate:
	@echo "stop at $(STOP_AT)."
	@bash tests/run/stages --stop-at $(STOP_AT) user
test-until:
	@echo "turn $(TURN)."
	@bash tests/run/stages --deadline $(DEADLINE) long short
`

func TestCIAlwaysRunsTheGateAndTheRestUntilMinute78(t *testing.T) {
	for slowness, want := range map[string]string{
		"2.05": "first cases user long short", // until minute 77.9
		"2.06": "first cases user long",       // short would end at minute 78.3
		"3":    "first cases user short",
		"9":    "first cases user",
	} {
		dir := timedFolder(t)
		fixture.Write(t, filepath.Join(dir, "Makefile"), ciTargets+timedStages)
		r := runTimed(t, dir, commitSample+" && SLOWNESS="+slowness+" bash .ci/run")
		fixture.Equal(t, r.code, 0, slowness)
		fixture.Equal(t, r.ran, want, slowness)
		fixture.Contains(t, r.output, fmt.Sprintf("stop at %d.", 1000000+85*60))
		commit := runTimed(t, dir, "git rev-parse HEAD").output
		turn := fixture.Must(strconv.ParseInt(commit[:7], 16, 64))(t)
		fixture.Contains(t, r.output, fmt.Sprintf("turn %d.", turn))
	}
}

// referenceTimes returns the stages of tests/run/times.txt, each with those that it follows.
func referenceTimes(t *testing.T) map[string][]string {
	follows := map[string][]string{}
	row := regexp.MustCompile(`(?m)^([a-z]\S*) +\d+:\d\d(.*)`)
	for _, m := range row.FindAllSubmatch(fixture.File(t, fixture.Root(t), "tests/run/times.txt"), -1) {
		follows[string(m[1])] = strings.Fields(string(m[2]))
	}
	return follows
}

func TestEachStageHasAReferenceTime(t *testing.T) {
	follows, stages := referenceTimes(t), append(stagesOf(t, "test-all"), "skipped")
	fixture.Equal(t, len(follows), len(stages), "rows of tests/run/times.txt")
	for i, stage := range stages {
		before, ok := follows[stage]
		fixture.Equal(t, ok, true, stage, "is in tests/run/times.txt")
		for _, earlier := range before {
			fixture.Equal(t, slices.Contains(stages[:i], earlier), true, stage, "follows", earlier)
			for _, first := range follows[earlier] {
				fixture.Equal(t, slices.Contains(before, first), true, stage, "follows", first)
			}
		}
	}
}

func TestEachTurnHasAllStagesInAnotherOrder(t *testing.T) {
	always := slices.Concat(stagesOf(t, "test"), stagesOf(t, "test-checks"), stagesOf(t, "test-gate"))
	all, orders := slices.Sorted(slices.Values(stagesOf(t, "test-all"))), map[string]bool{}
	turns := []int{0, 1, 2, 3, 4, 5, 1<<28 - 2}
	for _, turn := range turns {
		rest := stagesOf(t, "test-until", fmt.Sprint("TURN=", turn))
		fixture.Equal(t, rest[0], "build", turn)
		fixture.SlicesEqual(t, slices.Sorted(slices.Values(slices.Concat(always, rest))), all, turn)
		orders[strings.Join(rest, " ")] = true
	}
	fixture.Equal(t, len(orders), len(turns), "different orders")
}
