//go:build integration

package scripts

import (
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestTheWorkflowsPassActionlint(t *testing.T) {
	needTools(t)
	root := fixture.Root(t)
	check := command("actionlint", "-shellcheck", filepath.Join(*tools, "shellcheck"))
	workflows := fixture.Find(t, filepath.Join(root, ".github/workflows/*"))
	fixture.Equal(t, check(t, root, workflows), "")

	misspelt := strings.Replace(string(fixture.File(t, workflows[0])), "runs-on", "run-on", 1)
	fixture.Contains(t, check(t, root, []string{fixture.Save(t, "test.yml", misspelt)}), "run-on")
}
