//go:build integration

package main

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestListsAreTimedAtANodeThatJoins(t *testing.T) {
	needNodes(t)
	var out strings.Builder
	fixture.Check(t, sectionRun{small: true}.printLists(&out))
	fixture.Contains(t, out.String(), "| all entries")
}

func TestEveryRatioOfTheBuiltinsIsMeasured(t *testing.T) {
	needNodes(t)
	list := fixture.Must(tinyRun().measureBuiltins())(t)
	fixture.Equal(t, len(list), 4)
	for _, g := range list {
		fixture.NoError(t, g.err, g.name)
		fixture.Equal(t, len(g.ratios) == 1 && g.ratios[0] > 0, true, g.name, g.ratios)
	}
}
