//go:build integration

// Package apps checks the checklist of CCF's JavaScript interface, number by number, on a live
// service of two nodes, and what hostile applications can do to it. The nodes are processes of
// their own with real TLS, and applications are deployed by vote.
//
// The list knownDifferences has the checks that expect another response than CCF's, and
// partialChecks those that cannot be checked completely yet. tests/compat/DIFFERENCES.md gives the
// reasons, and tests compare the lists.
package apps

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"concordat/tests/e2e/checklist"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// check is one line of the checklist.
type check struct {
	no   int
	name string
	run  func(t *tester)
}

// checklistSize is the number of lines of the checklist.
const checklistSize = 76

// knownDifferences are the checks whose responses here differ from the checklist's, as corrected by
// recordings. The reasons are in tests/compat/DIFFERENCES.md.
var knownDifferences = []int{12, 16, 25, 27, 28, 41, 45, 56, 62, 65, 68, 72}

// partialChecks are checks that cannot be done completely yet, with the missing part.
var partialChecks = map[int]string{
	76: "CCF's own test applications, which are not ours to copy; recorded probes and the packages of make npm stand for them",
}

// checks are in an order that needs few deployments.
var checks = slices.Concat(requestChecks, responseChecks, tableChecks, globalChecks, cryptoChecks,
	historyChecks, moduleChecks, routingChecks,
	limitChecks, reuseChecks, deployChecks)

func TestChecklist(t *testing.T) {
	for no, what := range partialChecks {
		t.Logf("later: part of %d: needs %s", no, what)
	}
	s := sharedService(t)
	for _, c := range checks {
		t.Run(fmt.Sprintf("%02d_%s", c.no, c.name), func(t *testing.T) { c.run(&tester{t, s}) })
	}
}

// Each number of the checklist occurs once.
func TestChecklistIsComplete(t *testing.T) {
	var numbers []int
	for _, c := range checks {
		numbers = append(numbers, c.no)
	}
	checklist.CheckComplete(t, "js", checklistSize, numbers)
}

// The document lists the same differences and missing parts as this suite.
func TestDifferencesAreDocumented(t *testing.T) {
	var want []string
	for _, no := range slices.AppendSeq(slices.Clone(knownDifferences), maps.Keys(partialChecks)) {
		want = append(want, fmt.Sprint("js ", no))
	}
	checklist.CheckDocumented(t, "js", want)
}
