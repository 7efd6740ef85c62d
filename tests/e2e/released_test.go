//go:build integration

package e2e

import (
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

// What people have copied from the previous release's first pages works with today's program.

func TestReadmeOfThePreviousRelease(t *testing.T) {
	t.Parallel()
	runReadme(t, manual.ReadReleased(t, "../README.md"))
}

func TestTutorialOfThePreviousRelease(t *testing.T) {
	t.Parallel()
	runTutorial(t, manual.ReadReleased(t, "TUTORIAL.md"))
}

func TestDeployManualOfThePreviousRelease(t *testing.T) {
	t.Parallel()
	list, page := orgs.New(t, "alice", "bob", "carol"), manual.ReadReleased(t, "DEPLOY.md")
	for _, o := range list {
		o.UsesUp = true
	}
	// The reader cuts the power between these two parts.
	before, after, ok := strings.Cut(page.Text, "\n## Survive a power cut\n")
	fixture.Equal(t, ok, true, "the page has the power cut")
	orgs.RunPage(t, list, manual.Page{Text: before})
	orgs.CutPower(list)
	orgs.RunPage(t, list, manual.Page{Text: after})
}
