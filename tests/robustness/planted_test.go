//go:build integration

package robustness

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/engine"
	"concordat/tests/fixture/soak"
)

// bug is a change of the node's source that a history must detect.
type bug struct {
	name, file, old, new, noticed string
	history                       []string // the arguments that select it
}

// A short history is enough for a bug that shows however the processes are timed.
var (
	manyFaults = []string{"-test.run", "TestHistories/6-"}
	oneCut     = []string{"-test.run", "TestHistories/6-", "-fault", string(isolateLeader)}
	onePause   = []string{"-test.run", "TestHistories/7-", "-fault", string(pauseBackup)}
)

// The short form of the test plants only the first of these.
var bugs = []bug{
	{"a wait covers only writes", "node/serve/http/frontend/confirm.go", " || c.waitsForCommit()", "",
		"a refusal fits no serial order", oneCut},
	{"linearizable reads ask nobody", "consensus/peers.go",
		"\tfor {\n\t\tresponse := make(chan readIndexResult, 1)",
		"\tif ctx.Err() == nil {\n\t\treturn r.Committed().Seqno, nil\n\t}\n\tfor {\n\t\tresponse := make(chan readIndexResult, 1)",
		"not linearizable", manyFaults},
	{"Committed once it is sequenced", "consensus/core/status.go", "\t\treturn StatusPending\n", "\t\treturn StatusCommitted\n", "reported (both )?Committed", manyFaults},
	{"Invalid because it is unknown", "consensus/core/status.go", "\treturn StatusUnknown\n", "\treturn StatusInvalid\n", "reported (both Committed and )?Invalid", manyFaults},
	{"a trace id is taken for a retry", "node/serve/http/frontend/idempotency.go",
		"name != headerAzureID ||", "true ||", "a write was dropped", onePause},
}

// TestHarnessFindsPlantedBugs shows that histories would detect these bugs.
func TestHarnessFindsPlantedBugs(t *testing.T) {
	for _, b := range soak.Sample(bugs, len(bugs)) {
		t.Run(b.name, func(t *testing.T) {
			node := engine.Build(t, "./node/cmd/concordat", "-overlay", b.overlay(t))
			self := fixture.Must(os.Executable())(t)
			run := exec.Command(self, b.history...)
			run.Args = append(run.Args, "-binary", node, "-keep", t.TempDir())
			out, err := run.CombinedOutput()
			if err == nil || !regexp.MustCompile(b.noticed).Match(out) {
				t.Errorf("want %q; %v:\n%s", b.noticed, err, out)
			}
		})
	}
}

// TestPlantedBugsFit fails if the source that a bug changes is different now.
func TestPlantedBugsFit(t *testing.T) {
	for _, b := range bugs {
		b.overlay(t)
	}
}

// overlay writes the changed file, and an overlay file for the go command.
func (b *bug) overlay(t *testing.T) string {
	t.Helper()
	file := filepath.Join(fixture.Root(t), b.file)
	text := fixture.File(t, file)
	if n := strings.Count(string(text), b.old); n != 1 {
		t.Fatalf("%s: what the bug %q changes is there %d times", b.file, b.name, n)
	}
	dir := t.TempDir()
	changed := filepath.Join(dir, "changed.go")
	fixture.Check(t, os.WriteFile(changed, []byte(strings.Replace(string(text), b.old, b.new, 1)),
		0o644))
	list := fixture.Encode(t, map[string]any{"Replace": map[string]string{file: changed}})
	overlay := filepath.Join(dir, "overlay.json")
	fixture.Check(t, os.WriteFile(overlay, list, 0o644))
	return overlay
}
