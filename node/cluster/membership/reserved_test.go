package membership

import (
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/tests/fixture"
)

var newcomer = strings.Repeat("1", 64)

// newReservedFixture has two living nodes, and a seat for the operator of the one that waits.
func newReservedFixture(t *testing.T, change func(*ruleFixture)) *ruleFixture {
	w := newRuleFixture(t)
	delete(w.rows, "dead")
	delete(w.sight.Silent, w.ids["dead"])
	w.rows["new"].Operator, w.rule.Operators = newcomer, []string{newcomer}
	tx := w.store.Begin()
	tables.ReservedSeats.Put(tx, newcomer, []byte("{}"))
	fixture.Check(t, tables.Members.Put(tx, "dave", tables.MemberInfo{
		MemberData: jsondoc.Opaque(`{"name":"dave","operator_id":"` + newcomer + `"}`),
	}))
	fixture.Must(fakeSequencer{w}.submit(tx))(t)
	change(w)
	w.settle()
	return w
}

func TestReservedSeatIsTakenOnce(t *testing.T) {
	w := newReservedFixture(t, func(*ruleFixture) {})
	fixture.Check(t, w.newReplacer().replaceOne(t.Context()))
	tx := w.store.Begin()
	defer tx.Release()
	in, _, _ := tables.Nodes.Get(tx, w.ids["new"])
	fixture.Equal(t, in.Status, tables.NodeTrusted)
	fixture.Equal(t, len(tables.ReservedSeats.Keys(tx)), 0)
	fixture.Equal(t, tx.Map(tables.NodesInfo).Size(), 3)
}

func TestReservedSeatKeepsTheOtherLimits(t *testing.T) {
	for want, change := range map[string]func(w *ruleFixture){
		"not open":       func(w *ruleFixture) { w.status = tables.ServiceWaiting },
		"used up":        func(w *ruleFixture) { w.rule.Uses = 0 },
		"does not name":  func(w *ruleFixture) { w.rule.Operators = []string{"other"} },
		"no vacant seat": func(w *ruleFixture) { w.rows["new"].Operator = "other" },
		"a seat already": func(w *ruleFixture) { w.rows["backup"].Operator = newcomer },
		"has the address": func(w *ruleFixture) {
			w.rows["new"].NodeToNodeInterface = w.rows["backup"].NodeToNodeInterface
		},
		"its code": func(w *ruleFixture) { w.code("new", "other", nil) },
		"no longer belongs": func(w *ruleFixture) {
			tx := w.store.Begin()
			tables.Members.Delete(tx, "dave")
			fixture.Must(fakeSequencer{w}.submit(tx))(t)
		},
	} {
		w := newReservedFixture(t, change)
		c, _ := w.choose()
		fixture.Equal(t, c, nil, want)
		fixture.Contains(t, w.sight.ineligible[w.ids["new"]], want)
	}
}
