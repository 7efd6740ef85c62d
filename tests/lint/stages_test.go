package lint

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// makeRule is what the Makefile says about a target.
type makeRule struct {
	prerequisites []string
	recipe        string
}

var (
	ruleText  = regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*):([^#\n]*).*\n((?:\t.*\n)*)`)
	stageName = regexp.MustCompile(`[\s"]([a-z][a-z0-9-]*)`)
	comment   = regexp.MustCompile(`(?m)(^|\s)#.*`)
)

func makeRules(t *testing.T) map[string]makeRule {
	rules := map[string]makeRule{}
	makefile := string(fixture.File(t, fixture.Root(t), "Makefile"))
	for _, m := range ruleText.FindAllStringSubmatch(makefile, -1) {
		rules[m[1]] = makeRule{strings.Fields(m[2]), m[3]}
	}
	return rules
}

// stagesOf returns the stages that a target gives to tests/run/stages.
func stagesOf(t *testing.T, target string, variables ...string) (stages []string) {
	for _, line := range outputLines(t, "make", append(variables, "--dry-run", target)...) {
		if _, args, ok := strings.Cut(line, "tests/run/stages"); ok {
			for _, m := range stageName.FindAllStringSubmatch(args, -1) {
				stages = append(stages, m[1])
			}
		}
	}
	return stages
}

// reached returns the targets and scripts that these targets run, with their commands.
func reached(t *testing.T, targets ...string) map[string]string {
	rules, all, found := makeRules(t), scripts(t), map[string]string{}
	var visit func(name, commands string)
	visit = func(name, commands string) {
		if _, ok := found[name]; ok {
			return
		}
		found[name] = comment.ReplaceAllString(commands, "")
		for _, target := range rules[name].prerequisites {
			visit(target, rules[target].recipe)
		}
		for _, word := range strings.FieldsFunc(found[name], endsPath) {
			if text, ok := all[word]; ok {
				visit(word, text)
			}
		}
	}
	for _, target := range targets {
		visit(target, rules[target].recipe)
	}
	return found
}

func endsPath(r rune) bool { return strings.ContainsRune(" \t\n\"'()@;|&", r) }

func TestEachStageRunsOnce(t *testing.T) {
	all, rules := stagesOf(t, "test-all"), makeRules(t)
	fixture.SlicesEqual(t, all, append(stagesOf(t, "test"), stagesOf(t, "test-rest")...))
	for i, stage := range all {
		if rules[stage].recipe == "" {
			t.Errorf("the stage %s is no target with a recipe", stage)
		}
		if slices.Contains(all[:i], stage) {
			t.Errorf("the stage %s runs twice", stage)
		}
	}
}

func TestMakeTestNeedsOnlyGo(t *testing.T) {
	forbidden := regexp.MustCompile(`STATICCHECK|\) vet|-race|CGO_ENABLED=1|run/needs|\bgit `)
	for name, commands := range reached(t, stagesOf(t, "test")...) {
		if found := forbidden.FindString(commands); found != "" {
			t.Errorf("make test runs %s, which has %q", name, found)
		}
	}
}

func TestTheGateIsFixed(t *testing.T) {
	for _, turn := range []string{"TURN=0", "TURN=7"} {
		fixture.SlicesEqual(t, stagesOf(t, "test-checks", turn),
			[]string{"needs-checks", "lint", "unit-long", "manuals", "race-quick"})
		fixture.SlicesEqual(t, stagesOf(t, "test-gate", turn),
			[]string{"needs", "releases", "robustness", "slow", "e2e"})
	}
}

func TestOnlyCIStopsTheGateAndOnlyInItsLastStage(t *testing.T) {
	plan := func(args ...string) string {
		// CI runs this test under make test-gate too, whose variables make would inherit.
		command := append([]string{"MAKEFLAGS=", "STOP_AT=", "make", "--dry-run"}, args...)
		return strings.Join(outputLines(t, "env", command...), "\n") + "\n"
	}
	fixture.Contains(t, plan("test-gate", "STOP_AT=7"), " slow --stop-at 7 e2e\n")
	for _, args := range [][]string{{"test-gate"}, {"test-all", "STOP_AT=7"}} {
		fixture.Equal(t, strings.Contains(plan(args...), "--stop-at"), false, args)
	}
}

func TestMakeDevBuildsOneProgramAndSaysSo(t *testing.T) {
	plan := strings.Join(outputLines(t, "make", "--dry-run", "dev"), "\n")
	fixture.Contains(t, plan, "Building bin/concordat", "takes some minutes", "engineflags")
	fixture.Equal(t, regexp.MustCompile(`explorer|concordat-node`).FindString(plan), "")
}

// A bare go test links the plain engine.
func TestStagesRunTestsThroughOneScript(t *testing.T) {
	mayBeBare := []string{
		"tests/run/gotest",
		"tests/run/confinement", // it gives each form's flag
		// These tests run no script in their own process.
		"tests/run/alerts", "tests/run/oracle", "tests/run/onnx-bits", "node/deploy/check",
	}
	bare := regexp.MustCompile(`(?m)^.*(\bgo"?|\(GO\)|go}") test .*`)
	for name, commands := range reached(t, append(stagesOf(t, "test-all"), "skipped", "soak")...) {
		for _, line := range bare.FindAllString(commands, -1) {
			if !slices.Contains(mayBeBare, name) && !strings.Contains(line, "GOARCH=wasm") {
				t.Errorf("%s does not use tests/run/gotest: %s", name, line)
			}
		}
	}
}

func TestEveryTestPackageIsInAStage(t *testing.T) {
	stageOf, stages := map[string]string{}, stagesOf(t, "test-all")
	for _, line := range outputLines(t, "bash", "tests/run/test-packages") {
		stage, dir, _ := strings.Cut(line, " ")
		stageOf[dir] = stage
	}
	dirs := map[string]bool{}
	for name := range repositoryFiles(t, "*_test.go", ":!*/testdata/*") {
		dirs[path.Dir(name)] = true
	}
	commands := map[string]string{}
	for _, stage := range stages {
		run := reached(t, stage)
		delete(run, "tests/run/test-packages") // it names them all
		commands[stage] = strings.Join(slices.Collect(maps.Values(run)), "\n")
	}
	for dir := range dirs {
		stage := stageOf[dir]
		if !strings.Contains(commands[stage], "test-packages "+stage+")") &&
			!strings.Contains(commands[stage], dir) {
			t.Errorf("%s belongs to the stage %q, which does not run it", dir, stage)
		}
	}
}

// outsideTheStages has the targets and scripts that no stage names, by the reason.
var outsideTheStages = map[string][]string{
	"they run the stages": {
		".ci/run", "tests/run/stages", "tests/run/schedule", "test", "test-checks", "test-rest",
		"test-gate", "test-all", "test-some", "test-until", "recorded", "tests/run/record",
	},
	".ci/run runs them, after make test without recordings": {"skipped", "tests/run/skipped"},
	"stages run the same, in parts or shorter": {
		"unit", "race", "mutations", "fuzz", "flip", "storms", "powercuts", "damage", "soak",
	},
	"the end-to-end tests run the same command":  {"dev"},
	"tests/run/confinement runs it through make": {"verify-engine"},
	"the tests of node/deploy run their scripts": {
		"image", "packages", "install", "node/deploy/images",
	},
	"tests/run/browser runs its script": {"site"},
	"tests/release runs them":           {"release", "node/deploy/release"},
	"tests/kubernetes runs it":          {"tests/kubernetes/cluster"},
	"tests/vectors/stored runs it":      {"tests/vectors/stored/record"},
	"tests/systemd runs them": {
		"tests/systemd/boot", "node/deploy/package/installed", "node/deploy/package/removing",
		"node/deploy/package/removed",
	},
	"tests/e2e/enclave runs their scripts, as far as it can without EGo": {
		"enclave", "dev-enclave", "image-sgx", "tests/run/enclave", "tests/run/dev-enclave",
		"node/deploy/image-sgx",
	},
	"tests/run/machine runs them, through make and in its tests": {
		"machine-image", "node/deploy/machine-check",
		"firmware", "node/deploy/firmware/with-tools",
	},
	"they measure, which needs a quiet machine": {
		"figures", "bench", "bench-apps", "bench-builtins", "bench-etcd", "bench-gate",
		"bench-sections", "bench-situations", "bench-peers", "bench-join", "bench-follow",
		"bench-onnx", "bench-archive", "bench-large", "bench-growth", "tests/run/peers",
	},
	"they change the working copy": {"clean", "generate", "times"},
	"a test here runs it":          {"help"},
}

func TestEveryTargetAndScriptIsRun(t *testing.T) {
	run := reached(t, stagesOf(t, "test-all")...)
	excused := slices.Concat(slices.Collect(maps.Values(outsideTheStages))...)
	all := slices.AppendSeq(slices.Collect(maps.Keys(makeRules(t))), maps.Keys(scripts(t)))
	for _, name := range all {
		if _, ok := run[name]; !ok && !slices.Contains(excused, name) {
			t.Errorf("no stage runs %s, and outsideTheStages gives no reason", name)
		}
	}
	for _, name := range excused {
		if _, ok := run[name]; ok || !slices.Contains(all, name) {
			t.Errorf("outsideTheStages has %s, which is gone or in a stage", name)
		}
	}
}

func TestHelpListsTargets(t *testing.T) {
	help := strings.Join(outputLines(t, "make", "help"), "\n")
	fixture.Contains(t, help, " test ", " test-all ", " e2e-quick ")
}

// With other flags than the programs have, tests would compile each dependency once more.
func TestMakeAndGotestPutTheSameFlagsBeforeTheUsers(t *testing.T) {
	own := outputLines(t, "env", "GOFLAGS=", "tests/run/goflags")[0]
	fixture.Contains(t, own, "-trimpath ")
	fakeGo := fixture.Save(t, "go", "#!/bin/sh\n[ $1 != test ] || printenv GOFLAGS\n")
	fixture.Check(t, os.Chmod(fakeGo, 0o755))
	for given, want := range map[string]string{
		"":                       own,
		"-buildvcs=false":        own + " -buildvcs=false",
		own + " -buildvcs=false": own + " -buildvcs=false", // as in a nested make
		"-trimpath=false":        own + " -trimpath=false",
		"'-tags=a b'":            own + " '-tags=a b'",
	} {
		variable := "GOFLAGS=" + given
		show := []string{"--silent", "--eval=goflags: ; @printenv GOFLAGS", "goflags"}
		for _, command := range [][]string{
			append([]string{variable, "make"}, show...), append([]string{"make", variable}, show...),
			{variable, "GO=" + fakeGo, "tests/run/gotest"},
		} {
			lines := outputLines(t, "env", append([]string{"MAKEFLAGS="}, command...)...)
			fixture.Equal(t, strings.Join(lines, "\n"), want, command)
		}
	}
}
