package gov

import (
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/node/http/frontend"
)

// getRules is Concordat's own. It has each rule in force, under the action that sets it.
func getRules(c *frontend.Context) error {
	rules := map[string]any{}
	for name, table := range tables.Rules {
		if row, ok := c.Tx().Map(table).Get(tables.Z8); ok {
			rules[name] = jsondoc.Opaque(row)
		}
	}
	return respondJSON(c, rules)
}
