//go:build integration

package conformance

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"concordat/tests/e2e/checklist"
	"concordat/tests/fixture"
)

// Sizes of the checklists.
const (
	governanceChecks = 110
	httpChecks       = 85
)

// unimplementedChecks are checks of features that do not exist yet, with what is missing.
var unimplementedChecks = map[string]map[int]string{
	"governance": {95: "an AMD SEV-SNP machine to seal on"},
}

// externalChecks are checks in other tests, as FOLDER.TEST. They need a service that recovers or a
// single node, or are about the HTTP interface and concern neither governance nor several nodes.
var externalChecks = map[string]map[int]string{
	"governance": {
		73: "node/cluster/membership.TestStartupSeqnoComesFirst",
		82: "tests/e2e/badinput.TestNodeRefusesToStart", 83: "tests/e2e/recovery.TestTheChecklist",
		84: "tests/e2e/recovery.TestTheChecklist", 85: "tests/e2e/recovery.TestTheChecklist",
		88: "tests/e2e/recovery.TestTheChecklist",
		89: "tests/e2e/recovery.TestTheChecklist", 90: "tests/e2e/recovery.TestAnOwnerAlone",
		91:  "tests/e2e/recovery.TestTheChecklist",
		92:  "tests/e2e/recovery.TestNodesJoinWhileItIsRecovered",
		93:  "tests/e2e/recovery.TestTheChecklist",
		94:  "tests/e2e/recovery.TestARecoveryThatIsGivenUp",
		106: "governance/recoverytx.TestCreateAsRecorded",
		107: "governance/recoverytx.TestFinishAsRecorded",
	},
	"http": {
		45: "tests/e2e/snapshots.TestInterfacesWithoutFeatures",
		64: "node/serve/auth/policy.TestCertificates", 65: "node/serve/auth/jwt.TestGoldenProbes",
		66: "node/serve/auth/jwt.TestConstraints",
		67: "tests/e2e/apps.TestChecklist", 68: "node/serve/auth/policy.TestAllOf",
		71: "node/serve/http/server.TestLimits", 72: "node/serve/http/server.TestMalformed",
		73: "node/serve/http/server.TestSessionCaps", 74: "node/serve/http/server.TestIdleTimeout",
		84: "tests/e2e/openapi.TestDocuments", 85: "tests/e2e/cli.TestScripts",
	},
}

func reportUnimplemented(t *testing.T, list string) {
	for no := 1; no <= governanceChecks; no++ {
		if what, ok := unimplementedChecks[list][no]; ok {
			t.Logf("later: %s %d: needs %s", list, no, what)
		}
	}
}

// Each number of a checklist is in exactly one place.
func TestChecklistsAreComplete(t *testing.T) {
	for list, want := range map[string]struct {
		groups []group
		count  int
	}{"governance": {governanceGroups, governanceChecks}, "http": {httpGroups, httpChecks}} {
		var numbers []int
		for _, g := range want.groups {
			for _, c := range g.checks {
				numbers = append(numbers, c.no)
			}
		}
		numbers = slices.AppendSeq(numbers, maps.Keys(unimplementedChecks[list]))
		numbers = slices.AppendSeq(numbers, maps.Keys(externalChecks[list]))
		checklist.CheckComplete(t, list, want.count, numbers)
	}
}

// The tests with the other checks exist.
func TestExternalChecksExist(t *testing.T) {
	for list, checks := range externalChecks {
		for no, where := range checks {
			folder, test, _ := strings.Cut(where, ".")
			files := fixture.Find(t, "..", "..", "..", folder, "*_test.go")
			found := slices.ContainsFunc(files, func(file string) bool {
				text, err := os.ReadFile(file)
				return err == nil && strings.Contains(string(text), "\nfunc "+test+"(t")
			})
			if !found {
				t.Errorf("%s %d: there is no %s in %s", list, no, test, folder)
			}
		}
	}
}

// The document lists the same differences as this suite.
func TestDifferencesAreDocumented(t *testing.T) {
	checklist.CheckDocumented(t, "governance|http", slices.Clone(knownDifferences))
}

// governanceGroups are the checks of the list about governance, by its headings. Checks of the
// ledger come last, because they check the results of all others.
var governanceGroups = []group{
	{standard, signingChecks},
	{standard, proposalChecks},
	{standard, peopleChecks},
	{standard, nodeChecks},
	{standard, appChecks},
	{scripted, scriptedChecks},
	{founding, foundingChecks},
	{anyRules, auditChecks},
}
