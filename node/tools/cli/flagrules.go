// flagrules.go keeps the commands that give verdicts from ignoring a flag.

package cli

import (
	"fmt"

	"github.com/spf13/cobra"
)

// flagRule says with which other flags a flag has an effect.
type flagRule struct {
	flag, needs string
	excludes    []string
	// warnOnly: without the flag that it needs the result is still right, so scripts go on working.
	warnOnly bool
}

var showRules = []flagRule{
	{flag: "node-evidence", excludes: []string{
		"governance", "from", "to", "transaction", "member", "table", "values", "recovery-key",
	}},
	{flag: "governance", excludes: []string{"values", "recovery-key"}},
	{flag: "transaction", excludes: []string{"from", "to"}},
	{flag: "untrusted", excludes: []string{"service-cert"}},
	{flag: "replay", needs: "governance"},
	{flag: "receipt", needs: "service-cert"},
	{flag: "at", needs: "node-evidence"},
	{flag: "allow", needs: "node-evidence", warnOnly: true},
	{flag: "allow-unproven", needs: "replay", warnOnly: true},
	{flag: "accept-node-signatures", needs: "service-cert", warnOnly: true},
}

var verifyRules = []flagRule{
	{flag: "report", excludes: []string{"partial"}},
	{flag: "untrusted", excludes: []string{
		"service-cert", "report", "at", "allow", "allow-unproven",
	}},
	{flag: "accept-node-signatures", needs: "service-cert", warnOnly: true},
}

var receiptRules = []flagRule{{flag: "anchors", needs: "require", warnOnly: true}}

// checkFlagRules refuses each flag that would have no effect, or warns of it.
func (a *app) checkFlagRules(c *cobra.Command, rules []flagRule) error {
	isGiven := func(name string) bool {
		f := c.Flag(name)
		return f.Changed && f.Value.String() != "" &&
			(f.Value.Type() != "bool" || f.Value.String() == "true")
	}
	for _, rule := range rules {
		if !isGiven(rule.flag) {
			continue
		}
		for _, other := range rule.excludes {
			if isGiven(other) {
				return usage("--%s excludes --%s", rule.flag, other)
			}
		}
		switch {
		case rule.needs == "" || isGiven(rule.needs):
		case rule.warnOnly:
			a.Warn(fmt.Sprintf("--%s has no effect without --%s", rule.flag, rule.needs))
		default:
			return usage("--%s needs --%s", rule.flag, rule.needs)
		}
	}
	return nil
}
