//go:build integration

package lint

import (
	"flag"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/revision"
)

var freeze = flag.Bool("freeze", false, "add the exported names of the newest release to the list")

func TestTheNewestReleasesNamesAreListed(t *testing.T) {
	names := releasedExports(t, revision.Newest().Commit, accessors)
	listed := strings.Split(strings.TrimSpace(string(fixture.File(t, apiFile))), "\n")
	if *freeze {
		listed = slices.AppendSeq(listed, maps.Keys(names))
		slices.Sort(listed)
		listed = slices.Compact(listed)
		fixture.Write(t, apiFile, strings.Join(listed, "\n")+"\n")
	}
	for name := range names {
		if !slices.Contains(listed, name) {
			t.Errorf("%s lacks %s: run this test with -freeze", apiFile, name)
		}
	}
}

func releasedExports(t *testing.T, release string, opaque []string) map[string]bool {
	t.Helper()
	dir := t.TempDir()
	archive := filepath.Join(t.TempDir(), "source.tar")
	for _, args := range [][]string{{
		"git", "-C", fixture.Root(t), "archive", "-o", archive, release,
	}, {"tar", "-xf", archive, "-C", dir}} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", args[0], err, out)
		}
	}
	return exports(t, dir, opaque)
}
