//go:build integration

package founding

import (
	"fmt"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

// Package years has the events of docs/MEMBERS.md.
func TestRulesAndRecordsAreEdited(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	checkRuleEdits(t, list[0])
	checkRecordsComeBack(t, list)
	list[0].Run("concordat gov admit ca_cert.pem").Fails()
}

func checkRuleEdits(t *testing.T, o *orgs.Org) {
	t.Helper()
	other := strings.Repeat("1", 64)
	const edit = "new set_node_replacement "
	for line, want := range map[string][2]int{ // operators and uses
		edit + "--with " + other:             {4, 1000},
		edit + "--uses 7":                    {3, 7},
		edit + "--without operator_cert.pem": {2, 1000},
		edit + "--reset --operator " + other: {1, 0},
		"draft set_node_replacement uses=7":  {3, 7},
		"draft set_node_replacement --reset": {0, 0},
	} {
		var p struct {
			Actions [1]struct {
				Args struct {
					Operators []string
					Uses      int
				}
			}
		}
		o.Run("concordat gov " + line).Exits(0).Decode(&p)
		args := p.Actions[0].Args
		fixture.Equal(t, [2]int{len(args.Operators), args.Uses}, want, line)
	}
	o.Run("concordat gov " + edit + "--without " + other).Exits(2)
	o.Run("concordat gov " + edit + "--reset --operator " + other + " --without " + other).Exits(2)
	o.Run("concordat gov new set_certificate_renewal --days-left 20").Prints(`"service_days": 90`)
}

// checkRecordsComeBack gives alice the data that earlier releases wrote, and then her record.
func checkRecordsComeBack(t *testing.T, list []*orgs.Org) {
	t.Helper()
	pass := func(line string) {
		const block = "\n```sh\n# %s\nconcordat gov %s\n```\n"
		text := fmt.Sprintf(block+block, "alice", line+" --vote", "bob", "vote ID")
		orgs.RunPage(t, list, manual.Page{Text: text})
	}
	pass("new set_member_data --member member_cert.pem --data name=alice")
	list[1].Run("concordat gov expel alice").Exits(4).PrintsStderr("has no record")
	pass("record")
	list[1].Run("concordat gov record").Exits(0).Prints("Every member has a record")
}
