package membership

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// ruleFixture has two living nodes, a dead one, and a node that waits in its seat.
type ruleFixture struct {
	t     *testing.T
	store *kv.Store
	sight Observation
	rule  tables.ReplacementRule
	ids   map[string]string // by name
	rows  map[string]*tables.NodeInfo
	// status of the service
	status tables.ServiceStatus
	last   *tables.Replacement
}

func newRuleFixture(t *testing.T) *ruleFixture {
	w := &ruleFixture{
		t: t, store: memory.Store(t), status: tables.ServiceOpen,
		ids: map[string]string{}, rows: map[string]*tables.NodeInfo{},
		rule: tables.ReplacementRule{
			SilentSeconds: 60, Uses: 5, SettleSeconds: 60, CertificateDays: 9,
		},
	}
	for name, status := range map[string]tables.NodeStatus{
		"primary": tables.NodeTrusted, "backup": tables.NodeTrusted, "dead": tables.NodeTrusted,
		"new": tables.NodePending,
	} {
		w.node(name, status)
	}
	registry := attest.Registry{attest.FormatVirtual: virtual.Verifier{}}
	w.sight = Observation{
		Silent: map[string]time.Duration{
			w.ids["primary"]: 0, w.ids["backup"]: time.Second, w.ids["dead"]: time.Minute,
		},
		Ready: func(id string) bool { return id == w.ids["new"] }, ElectionTimeout: 5 * time.Second,
		Age: time.Hour, JoinVerifier: registry, PeerVerifier: registry,
	}
	return w
}

func (w *ruleFixture) node(name string, status tables.NodeStatus) {
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(w.t)
	w.ids[name] = key.ID()
	place := "10.0.0.3:7"
	if name == "primary" || name == "backup" {
		place = name + ":7"
	}
	w.rows[name] = &tables.NodeInfo{
		Status: status, PublicKey: string(key.PublicPEM()),
		NodeToNodeInterface: jsondoc.Opaque(`{"bind_address":"0.0.0.0:1","published_address":"` +
			place + `"}`),
	}
	w.code(name, tables.VirtualMeasurement, key.SPKI())
}

// code gives a node evidence of some code.
func (w *ruleFixture) code(name, measurement string, spki []byte) {
	data := attest.BindKey(spki)
	q := fixture.Must(jsondoc.Marshal(tables.VirtualQuote{
		HostData: trustedHost, Measurement: measurement, ReportData: data[:],
	}))(w.t)
	row := w.rows[name]
	row.QuoteInfo = tables.QuoteInfo{Format: tables.QuoteVirtual, Quote: q}
	row.CodeDigest = CodeDigest(&attest.Claims{
		Format: attest.FormatVirtual, Measurement: measurement,
	})
}

// settle writes everything into the tables, and commits it.
func (w *ruleFixture) settle() {
	w.t.Helper()
	tx := w.store.Begin()
	defer tx.Release()
	errs := []error{
		tables.Service.Put(tx, tables.ServiceInfo{Status: w.status}),
		tables.ReplacingNodes.Put(tx, w.rule),
		tables.VirtualMeasure.Put(tx, tables.VirtualMeasurement, tables.AllowedToJoin),
	}
	tables.VirtualHosts.Put(tx, trustedHost, tables.Z8)
	for name, row := range w.rows {
		errs = append(errs, tables.Nodes.Put(tx, w.ids[name], *row))
	}
	if w.last != nil {
		errs = append(errs, tables.Replaced.Put(tx, *w.last))
	}
	fixture.Check(w.t, errors.Join(errs...))
	w.sight.Committed = memory.Append(w.store, tx).Seqno
}

func (w *ruleFixture) choose() (*seatChange, string) {
	w.t.Helper()
	tx := w.store.Begin()
	defer tx.Release()
	c, why, err := w.sight.chooseReplacement(tx)
	fixture.Check(w.t, err)
	return c, why
}

func TestDeadNodeIsReplaced(t *testing.T) {
	w := newRuleFixture(t)
	w.settle()
	c, why := w.choose()
	if c == nil || why != "" {
		t.Fatalf("nobody is replaced: %s", why)
	}
	want := tables.Replacement{
		NodeID: w.ids["new"], Replaces: w.ids["dead"], Rule: 1, SilentSeconds: 60, Used: 1,
	}
	fixture.Equal(t, c.Replacement, want)
}

// TestEachLimitAloneRefuses: the world is like that of the test before, but for one thing.
func TestEachLimitAloneRefuses(t *testing.T) {
	operator, other := strings.Repeat("1", 64), strings.Repeat("2", 64)
	for name, c := range map[string]struct {
		change func(w *ruleFixture)
		why    string // what members read, "" if they need not do anything
	}{
		"it was silent for too short a time": {func(w *ruleFixture) { w.sight.Silent[w.ids["dead"]] = 59 * time.Second }, ""},
		"the service is recovered":           {func(w *ruleFixture) { w.status = tables.ServiceRecovering }, "not open"},
		"all uses are used up":               {func(w *ruleFixture) { w.rule.Uses = 0 }, "used up"},
		"half of the nodes are dead": {func(w *ruleFixture) {
			w.node("fourth", tables.NodeTrusted)
			w.sight.Silent[w.ids["fourth"]] = 10 * time.Second
		}, "half of the nodes"},
		"the new node lags or is dead": {func(w *ruleFixture) { w.sight.Ready = func(string) bool { return false } }, ""},
		"another host": {func(w *ruleFixture) {
			w.rows["new"].NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":"10.0.0.4:7"}`)
		}, ""},
		"no host": {func(w *ruleFixture) {
			w.rows["new"].NodeToNodeInterface, w.rows["dead"].NodeToNodeInterface = nil, nil
		}, ""},
		"another operator": {func(w *ruleFixture) {
			w.rule.Operators = []string{operator, other}
			w.rows["dead"].Operator, w.rows["new"].Operator = operator, other
		}, ""},
		"an operator whom the rule does not name": {func(w *ruleFixture) {
			w.rule.Operators = []string{operator}
			w.rows["dead"].Operator, w.rows["new"].Operator = other, other
		}, "not for the operator"},
		"a dead node that joined without an operator": {func(w *ruleFixture) {
			w.rule.Operators = []string{operator}
			w.rows["new"].Operator = operator
		}, "not for the operator"},
		"no operator on a platform that is not virtual": {func(w *ruleFixture) {
			w.rows["new"].QuoteInfo.Format = tables.QuoteSNP
		}, ""},
		"code that no living node runs": {func(w *ruleFixture) {
			for _, name := range []string{"primary", "backup"} {
				w.code(name, "older", nil)
			}
		}, ""},
		"evidence about another key": {func(w *ruleFixture) {
			w.rows["new"].PublicKey = w.rows["backup"].PublicKey
		}, ""},
		"it seals secrets":                      {func(w *ruleFixture) { w.rows["new"].WillLocallySealLedgerSecrets = true }, ""},
		"a machine that the rule does not name": {func(w *ruleFixture) { w.rule.Machines = []string{"ab"} }, ""},
		"the newest node has not settled": {func(w *ruleFixture) {
			w.last = &tables.Replacement{NodeID: w.ids["backup"], Used: 1}
			w.sight.Age = 30 * time.Second
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newRuleFixture(t)
			c.change(w)
			w.settle()
			got, why := w.choose()
			if got != nil || !strings.Contains(why, c.why) || c.why == "" && why != "" {
				t.Errorf("%+v, because of %q", got, why)
			}
		})
	}
}

// TestIneligibleReasons its node waits, although another one is dead.
func TestIneligibleReasons(t *testing.T) {
	for want, change := range map[string]func(w *ruleFixture, k *Replacer){
		"used up": func(w *ruleFixture, _ *Replacer) { w.rule.Uses = 0 },
		"has the host": func(w *ruleFixture, _ *Replacer) {
			w.rows["new"].NodeToNodeInterface = nil
		},
		"its operator": func(w *ruleFixture, _ *Replacer) { w.rows["new"].Operator = "other" },
		"differs from the dead node in node_data": func(w *ruleFixture, _ *Replacer) {
			w.rows["new"].NodeData = jsondoc.Opaque(`{"role":"admin"}`)
		},
		"its code": func(w *ruleFixture, _ *Replacer) { w.code("new", "newer", nil) },
		"long enough": func(w *ruleFixture, k *Replacer) {
			w.last, k.since = &tables.Replacement{NodeID: w.ids["backup"], Used: 1}, k.Now()
		},
		"does not reach it": func(_ *ruleFixture, k *Replacer) {
			k.Probe = func(context.Context, string, string) error { return errors.New("no route") }
		},
	} {
		w := newRuleFixture(t)
		k := w.newReplacer()
		change(w, k)
		w.settle()
		for look := range 3 {
			_ = k.replaceOne(t.Context()) // a node that is not reached is an error
			if got := k.IneligibleReason(w.ids["new"]); !strings.Contains(got, want) {
				t.Errorf("look %d: %q, want %q", look, got, want)
			}
		}
		w.sight.Silent[w.ids["dead"]] = 0
		if err := k.replaceOne(t.Context()); err != nil || k.IneligibleReason(w.ids["new"]) != "" {
			t.Errorf("no node is dead: %q, %v", k.IneligibleReason(w.ids["new"]), err)
		}
	}
}

// TestCodeThatMembersTookBack: living nodes still run it, but no new one may.
func TestCodeThatMembersTookBack(t *testing.T) {
	w := newRuleFixture(t)
	w.settle()
	memory.Write(w.store,
		func(tx *kv.Tx) { tables.VirtualMeasure.Delete(tx, tables.VirtualMeasurement) })
	w.sight.Committed = 2
	if c, _ := w.choose(); c != nil {
		t.Errorf("%+v", c)
	}
}

// An election may undo what is not committed.
func TestOneChangeAtATime(t *testing.T) {
	w := newRuleFixture(t)
	w.settle()
	memory.Write(w.store, func(tx *kv.Tx) {
		fixture.Check(t, tables.Nodes.Put(tx, w.ids["backup"], *w.rows["backup"]))
	})
	if c, _ := w.choose(); c != nil {
		t.Errorf("%+v", c)
	}
}

// TestWithoutOperators the rule is for the virtual platform only.
func TestWithoutOperators(t *testing.T) {
	for _, format := range []tables.QuoteFormat{
		tables.QuoteVirtual, tables.QuoteSNP, tables.QuoteTDX, tables.QuoteSGX,
	} {
		w := newRuleFixture(t)
		for _, name := range []string{"dead", "new"} {
			w.rows[name].QuoteInfo.Format = format
		}
		x := &replacementSearch{rows: map[string]tables.NodeInfo{
			"dead": *w.rows["dead"], "new": *w.rows["new"],
		}}
		fixture.Equal(t, x.matchesSeat("dead", "new"), format == tables.QuoteVirtual, format)
	}
}

// TestSeatBackoff waits twice as long each time, up to an hour.
func TestSeatBackoff(t *testing.T) {
	for again, wait := range map[uint64]time.Duration{
		0: 2 * time.Minute, 1: 4 * time.Minute, 3: 16 * time.Minute, 5: time.Hour,
		1 << 60: time.Hour,
	} {
		for _, silent := range []time.Duration{wait - time.Second, wait} {
			w := newRuleFixture(t)
			w.last = &tables.Replacement{NodeID: w.ids["dead"], Used: 1, UnsettledDeaths: again}
			w.sight.Silent[w.ids["dead"]], w.sight.Age = silent, silent+time.Second
			w.settle()
			c, _ := w.choose()
			fixture.Equal(t, c != nil, silent == wait, "after", again, "deaths and", silent, c)
			if c != nil && c.UnsettledDeaths != again+1 {
				t.Errorf("it counts %d deaths", c.UnsettledDeaths)
			}
		}
	}
}

// fakeSequencer is a ledger of one node.
type fakeSequencer struct{ w *ruleFixture }

func (fakeSequencer) CanReplicate() bool       { return true }
func (f fakeSequencer) Committed() ledger.TxID { return f.w.store.Head() }
func (f fakeSequencer) Begin() *kv.Tx          { return f.w.store.Begin() }

func (f fakeSequencer) submit(tx *kv.Tx) (ledger.TxID, error) {
	defer tx.Release()
	return memory.Append(f.w.store, tx), nil
}

func (w *ruleFixture) newReplacer() *Replacer {
	l := fakeSequencer{w}
	return &Replacer{ReplacerConfig: ReplacerConfig{
		Ledger: l, Submit: l.submit, Observe: func() Observation { return w.sight },
		Probe: func(_ context.Context, id, address string) error {
			if id != w.ids["new"] || address != "10.0.0.3:7" {
				w.t.Errorf("it meets %s at %s", id, address)
			}
			return nil
		},
		Secret:  func(*kv.Tx) (ledger.Seqno, error) { return 7, nil },
		Endorse: func(csr string, days int) ([]byte, error) { return []byte(csr + " signed"), nil },
		Now:     func() time.Time { return time.Unix(9, 0).Add(w.sight.Age) },
		Log:     fixture.Quiet,
	}, since: time.Unix(9, 0)}
}

// All rows change together.
func TestReplacementEntry(t *testing.T) {
	w := newRuleFixture(t)
	w.rows["new"].CertificateSigningRequest, w.rows["dead"].CertificateSigningRequest = "CSR", "CSR"
	w.settle()
	fixture.Check(t, w.newReplacer().replaceOne(t.Context()))
	tx := w.store.Begin()
	defer tx.Release()
	in, _, _ := tables.Nodes.Get(tx, w.ids["new"])
	out, _, _ := tables.Nodes.Get(tx, w.ids["dead"])
	cert, _ := tables.EndorsedCerts.PEM(tx, w.ids["new"])
	use, _, _ := tables.Replaced.Get(tx)
	if in.Status != tables.NodeTrusted || in.LedgerSecretSeqno == nil ||
		*in.LedgerSecretSeqno != 7 ||
		out.Status != tables.NodeRetired || cert != "CSR signed" || use.Used != 1 {
		t.Errorf("%+v, %+v, %s, %+v", in, out, cert, use)
	}
	if w.store.Head().Seqno != 2 {
		t.Errorf("it took %d entries", w.store.Head().Seqno-1)
	}
}

// TestCandidateWithWrongAddress gets no seat. Its host may have copied the address of another one.
func TestCandidateWithWrongAddress(t *testing.T) {
	w := newRuleFixture(t)
	w.settle()
	k := w.newReplacer()
	k.Probe = func(context.Context, string, string) error {
		return errors.New("another node answers")
	}
	if err := k.replaceOne(t.Context()); err == nil || w.store.Head().Seqno != 1 {
		t.Errorf("%v; the ledger ends at %v", err, w.store.Head())
	}
}

// TestStalledNode keeps its seat for longer, whatever the rule says: its Silent stays at the
// election timeout for that time.
func TestStalledNode(t *testing.T) {
	w := newRuleFixture(t)
	w.rule.SilentSeconds = 1
	w.sight.Silent[w.ids["dead"]] = w.sight.ElectionTimeout
	w.settle()
	if c, _ := w.choose(); c != nil {
		t.Errorf("%+v", c.Replacement)
	}
	w.sight.Silent[w.ids["dead"]] += time.Second
	if c, _ := w.choose(); c == nil {
		t.Error("it keeps its place for ever")
	}
}

// TestUnreachableCandidate does not keep the next node out, at the same host or at another one.
func TestUnreachableCandidate(t *testing.T) {
	w := newRuleFixture(t)
	for _, name := range []string{"a", "b", "c"} {
		w.node(name, tables.NodePending)
	}
	w.sight.Ready = func(string) bool { return true }
	w.settle()
	k := w.newReplacer()
	k.Probe = func(_ context.Context, id, _ string) error {
		if id != w.ids["new"] {
			return errors.New("it does not answer")
		}
		return nil
	}
	for range 4 {
		_ = k.replaceOne(t.Context()) // an error for each of those that cannot be reached
	}
	if w.store.Head().Seqno != 2 {
		t.Error("the place stays empty")
	}
}

// TestCandidateReachableLater gets its seat, because none is left out for ever.
func TestCandidateReachableLater(t *testing.T) {
	w := newRuleFixture(t)
	w.settle()
	k, attempts := w.newReplacer(), 0
	k.Probe = func(context.Context, string, string) error {
		if attempts++; attempts < 3 {
			return errors.New("it does not answer yet")
		}
		return nil
	}
	for range 6 {
		_ = k.replaceOne(t.Context()) // an error for the first attempts
	}
	if w.store.Head().Seqno != 2 {
		t.Errorf("after %d attempts the place stays empty", attempts)
	}
}

// TestUsesAreCounted until the members vote again.
func TestUsesAreCounted(t *testing.T) {
	w := newRuleFixture(t)
	w.rule.Uses = 3
	w.last = &tables.Replacement{NodeID: w.ids["dead"], Rule: 1, Used: 2}
	w.settle()
	c, _ := w.choose()
	if c == nil || c.Used != 3 {
		t.Fatalf("%+v", c)
	}
	w.last.Used = 3
	w.last.Rule = 2
	w.settle() // with a new rule, of seqno 2
	if c, why := w.choose(); c != nil || !strings.Contains(why, "used up") {
		t.Errorf("%+v %s", c, why)
	}
	w.settle()
	if c, _ := w.choose(); c == nil || c.Used != 1 {
		t.Errorf("after another vote: %+v", c)
	}
}

// A host starts many nodes with the right code. Without a dead node none of them gets a seat, and
// with one only one of them does.
func TestManyClones(t *testing.T) {
	for silent, want := range map[time.Duration]int{0: 0, time.Minute: 1} {
		w := newRuleFixture(t)
		w.sight.Silent[w.ids["dead"]] = silent
		w.sight.Ready = func(string) bool { return true }
		for _, name := range []string{"a", "b", "c", "d"} {
			w.node(name, tables.NodePending)
		}
		w.settle()
		k := w.newReplacer()
		k.Probe = func(context.Context, string, string) error { return nil }
		for range 3 {
			fixture.Check(t, k.replaceOne(t.Context()))
			w.sight.Committed = w.store.Head().Seqno
		}
		trusted := 0
		tx := w.store.Begin()
		tables.Nodes.EachReadable(tx, func(_ string, n tables.NodeInfo) {
			if n.Status == tables.NodeTrusted {
				trusted++
			}
		})
		tx.Release()
		if used := int(w.store.Head().Seqno) - 1; used != want || trusted != 3 {
			t.Errorf("silent for %s: %d changes, %d trusted nodes", silent, used, trusted)
		}
	}
}

func TestOneSeatsBackoffHoldsNoOtherSeat(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		w := newRuleFixture(t)
		w.last = &tables.Replacement{NodeID: "gone", Used: 1, UnsettledDeaths: 9}
		if w.sight.Age = time.Duration(w.rule.SettleSeconds) * time.Second; restarts {
			w.last.Cause, w.sight.Age = tables.CauseStopped, 0
		}
		w.sight.Silent["gone"] = w.sight.Age
		w.settle()
		got, _ := w.choose()
		fixture.Equal(t, got != nil && got.Replaces == w.ids["dead"], true, restarts)
	}
}
