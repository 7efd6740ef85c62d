package membership

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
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

func TestTheTrialBeginsWhenTheLastSeatHasMoved(t *testing.T) {
	vacate := func(seat tables.VacantSeat) func(*ruleFixture) {
		return func(w *ruleFixture) {
			w.commitWrite(func(tx *kv.Tx) error { return tables.VacantSeats.Put(tx, "s", seat) })
		}
	}
	for name, c := range map[string]struct {
		change func(w *ruleFixture)
		begins bool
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
		w := newMovedFixture(t, new(time.Time))
		w.advance(stepBegun)
		c.change(w)
		fixture.Equal(t, w.nextStep() == stepTrial, c.begins, name)
	}
}

const oldHost = "0000000000000000000000000000000000000000000000000000000000000000"

// newMovedFixture has an upgrade whose seats all run the new code, and a majority with this time.
func newMovedFixture(t *testing.T, now *time.Time) *ruleFixture {
	w := newRuleFixture(t)
	w.sight.Silent[w.ids["dead"]] = 0
	w.sight.Acked = map[string]ledger.Seqno{w.ids["primary"]: 99, w.ids["backup"]: 99, w.ids["dead"]: 99}
	w.sight.Releases = &features.Releases{}
	w.sight.AgreedNow = func() (time.Time, error) { return *now, nil }
	w.settle()
	w.commitWrite(func(tx *kv.Tx) error { tables.VirtualHosts.Put(tx, oldHost, nil); return nil })
	w.voteUpgrade(trustedHost, oldHost)
	return w
}

func (w *ruleFixture) nextStep() string {
	tx := w.store.Begin()
	defer tx.Release()
	return fixture.Must(w.sight.advanceUpgrade(tx))(w.t)
}

// advance demands and commits these steps.
func (w *ruleFixture) advance(steps ...string) {
	w.t.Helper()
	for _, want := range steps {
		w.commitWrite(func(tx *kv.Tx) error {
			step, err := w.sight.advanceUpgrade(tx)
			fixture.Equal(w.t, step, want)
			return err
		})
	}
}

func (w *ruleFixture) listsOldCode() bool {
	tx := w.store.Begin()
	defer tx.Release()
	return tables.VirtualHosts.Has(tx, oldHost)
}

func (w *ruleFixture) deploy(endpoint string) {
	w.commitWrite(func(tx *kv.Tx) error { return tables.Endpoints.Put(tx, "GET /", []byte(endpoint)) })
}

const week = 7 * 24 * time.Hour

func TestTheOldCodeStaysListedDuringTheTrial(t *testing.T) {
	now := time.Unix(1e9, 0)
	w := newMovedFixture(t, &now)
	w.advance(stepBegun, stepTrial)
	now = now.Add(week - time.Second)
	fixture.Equal(t, w.nextStep(), "")

	w.runOtherCode("backup")
	w.advance(stepWentBack)
	now = now.Add(week)
	fixture.Equal(t, w.nextStep(), "")
	q := &w.rows["backup"].QuoteInfo
	q.Quote = bytes.ReplaceAll(q.Quote, []byte(oldHost), []byte(trustedHost))
	w.settle()
	w.advance(stepTrial)
	fixture.Equal(t, w.nextStep(), "")
	fixture.Equal(t, w.listsOldCode(), true)

	now = now.Add(week)
	agreedNow := w.sight.AgreedNow
	w.sight.AgreedNow = func() (time.Time, error) { return now, errors.New("no majority") }
	tx := w.store.Begin()
	fixture.Fails(t, fixture.Err(w.sight.advanceUpgrade(tx)), "no majority")
	tx.Release()
	w.sight.AgreedNow = agreedNow
	w.advance(stepComplete, stepForget)
	fixture.Equal(t, w.listsOldCode(), false)
	fixture.Equal(t, w.nextStep(), "")
}

func TestMembersCanVoteForNoTrial(t *testing.T) {
	w := newMovedFixture(t, new(time.Time))
	w.advance(stepBegun, stepTrial)
	w.commitWrite(func(tx *kv.Tx) error {
		u, _ := tables.ReadUpgrade(tx)
		u.TrialDays = new(uint16)
		return tables.Upgrading.Put(tx, *u)
	})
	w.advance(stepBegun, stepComplete)
	fixture.Equal(t, w.listsOldCode(), false)
}

func TestAFeatureThatTheOldCodeLacksEndsTheTrial(t *testing.T) {
	now := time.Unix(1e9, 0)
	w := newMovedFixture(t, &now)
	w.advance(stepBegun, stepTrial)
	w.deploy(`{"provable":true}`)
	fixture.Equal(t, w.nextStep(), "")
	w.deploy(`{"signed_target":true}`)
	w.sight.Silent[w.ids["dead"]] = time.Minute
	w.advance(stepOutgrown)
	fixture.Equal(t, w.listsOldCode(), false)

	w = newMovedFixture(t, &now) // the old code has run with it
	w.deploy(`{"signed_target":true}`)
	w.advance(stepBegun, stepTrial)
	fixture.Equal(t, w.nextStep(), "")

	w = newMovedFixture(t, &now) // the old code is older
	w.rows["new"].Status = tables.NodeRetired
	w.runOtherCode("new")
	w.sight.Releases.Learn(w.rows["new"], features.Release3)
	w.advance(stepBegun, stepTrial)
	w.deploy(`{"provable":true}`)
	w.advance(stepOutgrown)
}

func TestTheRuleSeatsNoNodeThatLacksAFeatureInUse(t *testing.T) {
	w := newRuleFixture(t)
	w.sight.Releases = &features.Releases{}
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, key, "CN=Node", nil))(t)
	for _, row := range w.rows {
		row.CertificateSigningRequest = features.Own("9").Declare(csr)
	}
	w.rows["new"].CertificateSigningRequest = string(csr)
	w.settle()
	w.sight.Releases.Learn(w.rows["new"], features.Release4)
	w.deploy(`{"provable":true}`)
	got, _ := w.choose()
	fixture.Equal(t, got != nil, true)
	w.deploy(`{"signed_target":true}`)
	got, _ = w.choose()
	fixture.Equal(t, got != nil, false)
	fixture.Contains(t, w.sight.ineligible[w.ids["new"]], "0.4.0", "lacks signed_target")
}
