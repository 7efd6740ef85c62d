package founding

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/node/tools/founding"
	"concordat/node/tools/roster"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
	"concordat/tests/service"
)

// waitSeated waits until each organisation sees all of them active, each with one trusted node.
func waitSeated(t *testing.T, list ...*orgs.Org) {
	t.Helper()
	for _, o := range list {
		c := o.Client()
		service.RetryUntil(t, o.Name+" sees all in their seats", func() error {
			known, err := roster.Fetch(t.Context(), c)
			seated := 0
			for _, k := range known {
				for _, n := range k.Nodes {
					if k.Active && n.Status == "Trusted" {
						seated++
					}
				}
			}
			if err == nil && (seated != len(list) || len(known) != len(list)) {
				err = fmt.Errorf("%d of %d have a seat", seated, len(known))
			}
			return err
		})
	}
}

// runEvent runs a section of the manual, and waits after each proposal or vote until those who stay
// have it. It returns the output.
func runEvent(t *testing.T, all, staying []*orgs.Org, page manual.Page) (output string) {
	t.Helper()
	id, decided := "", regexp.MustCompile(`(?m)^([0-9a-f]{64}) (Open|Accepted)`)
	for _, step := range page.Steps() {
		step.Script = strings.ReplaceAll(step.Script, " ID\n", " "+id+"\n")
		_, out := orgs.RunStep(t, all, step)
		output += out
		found := decided.FindAllStringSubmatch(out, -1)
		if found == nil {
			continue
		}
		last := found[len(found)-1]
		id = last[1]
		for _, o := range staying {
			c := o.Client()
			service.Wait(t, o.Name+" has the proposal", func() bool {
				var p struct{ ProposalState string }
				err := c.GetJSON(t.Context(), "/gov/members/proposals/"+id+"?api-version=2024-07-01", &p)
				return err == nil && p.ProposalState == last[2]
			})
		}
	}
	return output
}

// The events of docs/GOVERN.md. The founder, whose node began as the primary, leaves last.
func TestOrganisationsComeAndGo(t *testing.T) {
	t.Parallel()
	all := orgs.New(t, "alice", "bob", "carol", "dave", "new-bob")
	alice, bob, carol, dave, newBob := all[0], all[1], all[2], all[3], all[4]
	orgs.RunPage(t, all[:3], manual.Read(t, "DEPLOY.md").Section(t, "## Found a service"))
	fingerprint := founding.KeyFingerprint(fixture.File(t, alice.Path("ca_cert.pem")))
	page := manual.Read(t, "GOVERN.md").Replace("127.0.0.1:8000", alice.Address,
		"127.0.0.1:8003", dave.Address, "FINGERPRINT", fingerprint)
	waitSeated(t, all[:3]...)
	checkRuleEdits(t, alice)
	checkRecordsComeBack(t, all[:3])

	out := runEvent(t, all, all[:3], page.Section(t, "## Admit an organisation"))
	card := fixture.Must(founding.ParseCard(fixture.File(t, dave.Path("dave.card"))))(t)
	fixture.Contains(t, strings.Join(strings.Fields(out), " "),
		"Admits dave, whose card has the fingerprint "+card.Fingerprint(), "one more yes, of bob (")
	waitSeated(t, all[:4]...)
	alice.Run("concordat gov admit ../dave/dave.card").Exits(4).PrintsStderr("in already")
	alice.Run("concordat gov admit ca_cert.pem").Fails()

	staying := []*orgs.Org{alice, carol, dave}
	runEvent(t, all, staying, page.Section(t, "## Replace lost or stolen keys"))
	bob.Run("concordat gov new trigger_snapshot --vote --url https://" + alice.Address).Fails()
	bob.Node.Kill()
	bob.Follower.Kill()
	newBob.Run("concordat join https://" + alice.Address + " --fingerprint " + fingerprint +
		" --address " + newBob.Address).Exits(0)
	newBob.StartUp()
	waitSeated(t, alice, carol, dave, newBob)

	staying = slices.Clone(all[2:])
	runEvent(t, all, staying, page.Section(t, "## Expel an organisation"))
	waitSeated(t, staying...)
	for _, o := range all {
		o.Follower.Kill()
		o.Node.Kill()
	}
	fixture.Check(t, service.AuditLedgers(carol.Path("node")))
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
		runEvent(t, list, list, manual.Page{Text: text})
	}
	pass("new set_member_data --member member_cert.pem --data name=alice")
	list[1].Run("concordat gov expel alice").Exits(4).PrintsStderr("has no record")
	pass("record")
	list[1].Run("concordat gov record").Exits(0).Prints("Every member has a record")
}
