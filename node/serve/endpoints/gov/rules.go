package gov

import (
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/node/serve/http/frontend"
)

// getRules is Concordat's own. It has each rule in force, under the action that sets it.
func getRules(c *frontend.Context) error {
	rules := map[string]any{}
	for name, table := range tables.Rules {
		if row, ok := c.Tx().Map(table).Get(tables.Z8); ok {
			rules[name] = jsondoc.Opaque(row)
		}
	}
	if config, _, err := tables.Config.Get(c.Tx()); err == nil && config.Erasure != nil {
		rules["set_erasure"] = tables.ErasureRule{GraceSeconds: config.Erasure.GraceSeconds}
	}
	return respondJSON(c, rules)
}
