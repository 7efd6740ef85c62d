package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"concordat/tests/fixture"
)

const sampleStages = `
good:
	@true
bad:
	@false
lacking:
	@bash -c '. "$$COMMON"; skip "no tool"'
waits:
	@read line <pipe
wakes:
	@echo >pipe
watched:
	@echo "a hang is $$HANG_TIMEOUT."
`

// runStages gives arguments to tests/run/stages, in a folder with the sample's targets.
func runStages(t *testing.T, allowSkip string, args ...string) (string, error) {
	run := filepath.Join(fixture.Root(t), "tests/run")
	dir := fixture.Tree(t, t.TempDir(), map[string]string{
		"Makefile": sampleStages, "tests/run/times.txt": "",
	})
	fixture.Check(t, exec.Command("mkfifo", filepath.Join(dir, "pipe")).Run())
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{run + "/stages"}, args...)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "COMMON="+run+"/common", "ALLOW_SKIP="+allowSkip,
		"STAGE_TABLE=", "MAKEFLAGS=", "HANG_TIMEOUT=")
	out, err := cmd.CombinedOutput()
	return regexp.MustCompile(` +`).ReplaceAllString(string(out), " "), err
}

func TestAFailedStageFailsTheRunAndHidesNoOther(t *testing.T) {
	for _, args := range [][]string{
		{"bad", "good"}, {"--background", "bad good"}, {"--beside", "bad", "good"},
	} {
		out, err := runStages(t, "", args...)
		fixture.Fails(t, err, "exit status 1", args)
		fixture.Contains(t, out, "\nbad FAILED ", "\ngood ok ", "1 passed, 1 failed")
	}
}

func TestBackgroundStagesRunBesideTheOthers(t *testing.T) {
	for _, how := range []string{"--background", "--beside"} {
		out, err := runStages(t, "", how, "waits", "wakes", "--wait", "good")
		fixture.Check(t, err, out)
		fixture.Contains(t, out, "3 passed, 0 failed")
	}
}

func TestASkippedStageFailsUnlessAllowed(t *testing.T) {
	out, err := runStages(t, "", "lacking")
	fixture.Fails(t, err, "exit status 1", out)
	out, err = runStages(t, "1", "lacking")
	fixture.Check(t, err, out)
	fixture.Contains(t, out, "CPU\nbash: skipped: no tool\n")
}

func TestStagesAreWatchedUnlessInTheBackground(t *testing.T) {
	for want, runs := range map[string][][]string{
		"5m": {{"watched"}, {"--beside", "watched"}, {"--background", "good", "watched"}},
		"0":  {{"--background", "watched"}},
	} {
		for _, args := range runs {
			out, err := runStages(t, "", args...)
			fixture.Check(t, err, out)
			fixture.Contains(t, out, "a hang is "+want+".")
		}
	}
}
