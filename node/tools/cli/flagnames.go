// flagnames.go keeps the flags of earlier releases working under the names that they had there.

package cli

import (
	"cmp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// renamedFlags has, for a command, the present name of a flag by its earlier name. Help shows only
// the present one, so that a name has one meaning in all commands.
var renamedFlags = map[string]map[string]string{
	"bench":                       {"user-cert": "cert", "user-key": "key", "wait": "wait-for"},
	"call":                        {"receipt": "save-receipt"},
	"enclave stop":                {"wait": "timeout"},
	"follow":                      {"to": "into"},
	"image build":                 {"memory": "ram"},
	"image check":                 {"memory": "ram"},
	"image disk":                  {"address": "ip"},
	"image run":                   {"memory": "ram"},
	"kubernetes prepare client":   {"from": "secret-dir"},
	"kubernetes prepare follower": {"from": "secret-dir"},
	"kubernetes prepare node":     {"from": "secret-dir"},
	"ledger show":                 {"nodes": "node-evidence"},
	"model replay": {
		"claims-file": "save-claims", "memory": "max-memory", "receipt-file": "save-receipt",
	},
	"model run":        {"memory": "max-memory"},
	"node move":        {"from": "old-address"},
	"node replace":     {"submit": "vote"},
	"recover rehearse": {"sandbox": "staging"},
}

// EarlierFlagNames returns the present names of a command's renamed flags, by their earlier names.
func EarlierFlagNames(c *cobra.Command) map[string]string {
	return renamedFlags[pathBelowRoot(c)]
}

// acceptEarlierNames makes each earlier name a second spelling of its flag, in c and all commands
// below it. Nothing is printed about it, so that the output of scripts stays the same.
func acceptEarlierNames(c *cobra.Command) {
	if present := EarlierFlagNames(c); present != nil {
		c.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
			return pflag.NormalizedName(cmp.Or(present[name], name))
		})
	}
	for _, sub := range c.Commands() {
		acceptEarlierNames(sub)
	}
}
