package briefing

import (
	"fmt"
	"strings"
	"testing"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/node/host/run"
	"concordat/tests/fixture"
)

var oldCode, newCode = strings.Repeat("0a", 32), strings.Repeat("1b", 32)

func proposalOf(actions ...string) []byte {
	return []byte(`{"actions":[` + strings.Join(actions, ",") + `]}`)
}

func listing(name, digest string) string {
	return fmt.Sprintf(`{"name":%q,"args":{"host_data":%q}}`, name, digest)
}

var (
	listNew = listing("add_virtual_host_data", newCode)
	moveNew = `{"name":"set_code_upgrade","args":{"platform":"virtual","host_data":"` + newCode + `"}}`
)

func TestEachVersionComesWithWhoseWordItIs(t *testing.T) {
	old, moved := program{oldCode + ":m", "0.4.0"}, program{newCode + ":m", "0.4.1"}
	for _, c := range []struct {
		programs               []program
		own, title, want, next string
	}{
		{[]program{old}, newCode, "to 9.9.9", "Upgrade from 0.4.0 to " + run.Version, "very program"},
		{[]program{old, moved}, "?", "to 9.9.9", "Upgrade from 0.4.0 to 0.4.1", "reported by a trusted node"},
		{[]program{old}, "?", "0.4.0 to 0.10.0 <b>checked</b>",
			"Upgrade from 0.4.0 to code 1b1b1b1b…, which the proposer calls 0.10.0", "Nothing checks that"},
		{[]program{old}, "?", "Back to 0.3.0",
			"Upgrade from 0.4.0 to code 1b1b1b1b…, which the proposer calls 0.3.0", "EARLIER"},
		{[]program{moved}, "?", "", "Set the terms of the upgrade to 0.4.1", "reported by a trusted node"},
		{[]program{{oldCode, ""}}, "?", "", "Upgrade to code 1b1b1b1b…", "unknown"},
	} {
		u := parseUpgrade(proposalOf(listNew, moveNew))
		u.isOpen = true
		u.describe(c.programs, c.own, c.title)
		fixture.Equal(t, u.Title(), c.want)
		fixture.Contains(t, u.Next, c.next)
		fixture.Equal(t, strings.Contains(u.Next, "EARLIER"), c.next == "EARLIER")
	}
}

func TestTheHeadingOfAnUpgradeHidesNoAction(t *testing.T) {
	files := constitution.Files()
	b := &Briefing{constitution: constitution.Join(files[:len(files)-1]), programs: []program{}}
	rules := func(text string) string {
		return `{"name":"set_constitution","args":{"constitution":` +
			string(fixture.Encode(t, text)) + `}}`
	}
	const upgrade = "Upgrade to code 1b1b1b1b…"
	genuine := rules(constitution.Default())
	for _, c := range []struct {
		actions []string
		want    string // "" for no upgrade
	}{
		{[]string{listNew, genuine, moveNew}, upgrade},
		{[]string{listNew, genuine}, upgrade},
		{[]string{listNew, moveNew, `{"name":"remove_js_app"}`}, upgrade + "; Remove the application"},
		{[]string{listNew, rules(constitution.Default() + "\nx();")},
			upgrade + "; Replace the constitution by one that is NOT its genuine update"},
		{[]string{listNew}, ""},
		{[]string{genuine}, ""},
		{[]string{listNew, moveNew, listing("add_virtual_host_data", oldCode)}, ""},
		{[]string{listNew, moveNew, listing("add_snp_host_data", newCode)}, ""},
		{[]string{moveNew, listing("add_virtual_host_data", "<b>")}, ""},
	} {
		text := proposalOf(c.actions...)
		u := b.Upgrade(t.Context(), text, "Open")
		if fixture.Equal(t, u != nil, c.want != "", c.want); u != nil {
			fixture.Equal(t, b.Summarize(t.Context(), text, action.Describe(text), u), c.want)
		}
	}
}
