package membership

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"slices"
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

// compact is an endpoint that uses features.CompactResponses.
const compact = `{"confidential":{"stored_bytes":1024}}`

// lacking returns a program without a feature.
func lacking(feature string) features.Support {
	s := features.Own("9")
	s.Features = slices.DeleteFunc(s.Features, func(name string) bool { return name == feature })
	return s
}

// newRetiredFixture is newMovedFixture with a retired node, which ran the old code.
func newRetiredFixture(t *testing.T, old features.Support) *ruleFixture {
	w := newMovedFixture(t, new(time.Unix(1e9, 0)))
	w.rows["new"].Status = tables.NodeRetired
	w.rows["new"].CertificateSigningRequest = old.Declare([]byte("PEM\n"))
	w.runOtherCode("new")
	return w
}

func TestAFeatureThatTheOldCodeLacksEndsTheTrial(t *testing.T) {
	w := newRetiredFixture(t, lacking(features.CompactResponses))
	w.advance(stepBegun, stepTrial)
	w.deploy(`{"provable":true}`)
	fixture.Equal(t, w.nextStep(), "")
	w.deploy(compact)
	w.sight.Silent[w.ids["dead"]] = time.Minute
	w.advance(stepOutgrown)
	fixture.Equal(t, w.listsOldCode(), false)

	w = newRetiredFixture(t, lacking(features.CompactResponses)) // the old code has run with it
	w.deploy(compact)
	w.advance(stepBegun, stepTrial)
	fixture.Equal(t, w.nextStep(), "")
}

// The primary cannot tell whether the service uses such a feature.
func TestOldCodeThatLacksAnEarlyFeatureGetsNoTrial(t *testing.T) {
	w := newRetiredFixture(t, lacking("closed_service"))
	w.advance(stepBegun, stepOutgrown)
	fixture.Equal(t, w.listsOldCode(), false)

	w = newMovedFixture(t, new(time.Time)) // a recovery has left only its vacant seat
	w.runOtherCode("new")
	w.commitWrite(func(tx *kv.Tx) error {
		return tables.VacantSeats.Put(tx, "s", tables.VacantSeat{Node: &tables.NodeInfo{
			QuoteInfo: w.rows["new"].QuoteInfo,
		}})
	})
	w.advance(stepBegun)
	w.commitWrite(func(tx *kv.Tx) error { tx.Map(tables.VacantSeatsTable).Clear(); return nil })
	w.advance(stepOutgrown)
}

func TestTheRuleSeatsNoNodeThatLacksAFeatureInUseOrIsTooOld(t *testing.T) {
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, key, "CN=Node", nil))(t)
	for _, c := range []struct {
		program        features.Support
		endpoint, want string
	}{
		{lacking(features.CompactResponses), `{}`, ""},
		{lacking(features.CompactResponses), compact, "lacks compact_responses"},
		{features.Own("0.6.0"), `{}`, "before " + features.OldestPeer},
	} {
		w := newRuleFixture(t)
		for _, row := range w.rows {
			row.CertificateSigningRequest = features.Own("9").Declare(csr)
		}
		w.rows["new"].CertificateSigningRequest = c.program.Declare(csr)
		w.settle()
		w.deploy(c.endpoint)
		got, _ := w.choose()
		fixture.Equal(t, got != nil, c.want == "", c.want)
		fixture.Contains(t, w.sight.ineligible[w.ids["new"]], c.want)
	}
}

// A pending row does not help either: a primary of the previous release may have written it.
func TestANodeThatIsTooOldCannotJoin(t *testing.T) {
	for version, isRefused := range map[string]bool{
		"": true, "0.6.0": true, features.OldestPeer: false,
	} {
		w, n := newTestEnv(t, tables.ServiceOpen), newNode(t, here)
		fixture.Equal(t, w.joined(n, true).Status, tables.NodePending, "as CCF's node asks")
		if version != "" {
			csr := &n.info.CertificateSigningRequest
			*csr = features.Own(version).Declare([]byte(*csr))
		}
		handover := fixture.Must(NewHandover(rand.Reader, n.key))(t)
		req := fixture.Must(ParseRequest(fixture.Must(handover.Encode(&n.info, nil, nil))(t)))(t)
		_, err := w.requestJoin(req, n.cert, true)
		if !isRefused {
			fixture.Check(t, err)
			continue
		}
		w.refused(err, BadQuote, features.TooOldError{Subject: "The joining node"}.Error()+".")
	}
}
