package governance_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/tests/fixture"
)

func TestGrantsThatNoVoteMakes(t *testing.T) {
	w := openThree(t, 2)
	cert := string(w.person("bob").cert)
	grantWith := func(field string, value any) object {
		args := object{
			"name": "audit", "reader": cert, "tables": []string{"a"}, "from": "2026-02-01T00:00:00Z",
			"to": "2026-04-01T00:00:00Z", "expires": "2200-01-01T00:00:00Z",
		}
		args[field] = value
		return args
	}
	framework := []string{"a", "ccf.internal.concordat.authority_key"}
	for _, c := range []struct {
		field   string
		value   any
		refusal string
	}{
		{"tables", framework, "tables of the framework cannot"},
		{"tables", []string{}, "must be a list"},
		{"tables", "a", "must be a list"},
		{"tables", []string{strings.Repeat("a", 800), "unseen"}, "at most 800 bytes"},
		{"Tables", framework, "no argument Tables"},
		{"reader", cert + cert, "must be one certificate"},
		{"name", "a/b", "name must be"},
		{"from", nil, "from must be a time"},
		{"to", "2026-02-01T01:00:00+01:00", "to must be after from"},
		{"expires", "2001-01-01T00:00:00Z", "the grant expired"},
	} {
		text := proposalJSON(actionJSON("set_disclosure", grantWith(c.field, c.value)))
		fixture.Contains(t, fmt.Sprint(w.previewText(text, preview.Nodes{Now: time.Now()})),
			c.refusal)
	}
	w.acceptActions(actionJSON("set_disclosure", grantWith("name", "audit")))

	// Another constitution cannot write such a row either.
	row := fixture.Must(json.Marshal(grantWith("tables", framework)))(t)
	fixture.Fails(t, tables.ValidateRow(tables.DisclosuresTable, row), "private table of the framework")
}
