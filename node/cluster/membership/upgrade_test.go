package membership

import (
	"bytes"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

func (w *ruleFixture) commitWrite(f func(tx *kv.Tx) error) {
	w.sight.Committed = memory.Write(w.store, func(tx *kv.Tx) { fixture.Check(w.t, f(tx)) }).Seqno
}

func (w *ruleFixture) voteUpgrade(to, from string) {
	w.commitWrite(func(tx *kv.Tx) error {
		return tables.Upgrading.Put(tx, tables.CodeUpgrade{
			Format: tables.QuoteVirtual, HostData: to, OldHostData: []string{from},
		})
	})
}

func (w *ruleFixture) unlistCode() {
	w.commitWrite(func(tx *kv.Tx) error { tables.VirtualHosts.Delete(tx, trustedHost); return nil })
}

func (w *ruleFixture) runOtherCode(names ...string) {
	for _, name := range names {
		q := &w.rows[name].QuoteInfo
		q.Quote = bytes.ReplaceAll(q.Quote, []byte(trustedHost), bytes.Repeat([]byte("0"), 64))
	}
	w.settle()
}

func TestAnUpgradeSeatsCodeThatNoLivingNodeRuns(t *testing.T) {
	for name, c := range map[string]struct {
		change func(w *ruleFixture)
		seated bool
	}{
		"new code":      {func(w *ruleFixture) { w.voteUpgrade(trustedHost, "00") }, true},
		"old code":      {func(w *ruleFixture) { w.voteUpgrade("00", trustedHost) }, true},
		"other code":    {func(w *ruleFixture) { w.voteUpgrade("00", "01") }, false},
		"no upgrade":    {func(*ruleFixture) {}, false},
		"not committed": {func(w *ruleFixture) { w.voteUpgrade(trustedHost, "00"); w.sight.Committed-- }, false},
		"not listed":    {func(w *ruleFixture) { w.voteUpgrade(trustedHost, "00"); w.unlistCode() }, false},
	} {
		w := newRuleFixture(t)
		w.runOtherCode("primary", "backup", "dead")
		c.change(w)
		got, _ := w.choose()
		fixture.Equal(t, got != nil, c.seated, name)
	}
}

func TestAnUpgradeEndsWhenTheLastSeatHasMoved(t *testing.T) {
	vacate := func(seat tables.VacantSeat) func(*ruleFixture) {
		return func(w *ruleFixture) {
			w.commitWrite(func(tx *kv.Tx) error { return tables.VacantSeats.Put(tx, "s", seat) })
		}
	}
	for name, c := range map[string]struct {
		change func(w *ruleFixture)
		ends   bool
	}{
		"all have moved":           {func(*ruleFixture) {}, true},
		"old code asks to join":    {func(w *ruleFixture) { w.runOtherCode("new") }, true},
		"a seat never started":     {vacate(tables.VacantSeat{Operator: "o"}), true},
		"a seat is down":           {vacate(tables.VacantSeat{Node: &tables.NodeInfo{}}), false},
		"a seat has old code":      {func(w *ruleFixture) { w.runOtherCode("backup") }, false},
		"a new node is silent":     {func(w *ruleFixture) { w.sight.Silent[w.ids["dead"]] = time.Minute }, false},
		"a new node has not begun": {func(w *ruleFixture) { w.sight.Acked[w.ids["dead"]] = 0 }, false},
		"a move is not committed":  {func(w *ruleFixture) { w.settle(); w.sight.Committed-- }, false},
		"the new code is unlisted": {(*ruleFixture).unlistCode, false},
		"during a recovery":        {func(w *ruleFixture) { w.status = tables.ServiceRecovering; w.settle() }, false},
	} {
		w := newRuleFixture(t)
		w.sight.Silent[w.ids["dead"]] = 0
		w.sight.Acked = map[string]ledger.Seqno{w.ids["primary"]: 9, w.ids["backup"]: 9, w.ids["dead"]: 9}
		w.settle()
		w.voteUpgrade(trustedHost, "00")
		c.change(w)
		tx := w.store.Begin()
		fixture.Equal(t, w.sight.completedUpgrade(tx) != nil, c.ends, name)
		tx.Release()
	}
}
