package history_test

import (
	"crypto/elliptic"
	"crypto/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// renewalFixture is a service with two nodes, whose certificates end at the end of the year.
type renewalFixture struct {
	*world
	ids    []string
	issuer keys.Issuer
}

// soon is a time at which 22 days are left.
var soon = time.Date(2026, 12, 10, 0, 0, 0, 0, time.UTC)

func newRenewalFixture(t *testing.T, rule string) *renewalFixture {
	t.Helper()
	e := &renewalFixture{world: newWorld(t)}
	e.open()
	e.issuer = keys.Issuer{
		Key:  e.engine.Node.ServiceKey,
		Cert: fixture.Must(keys.ParseCertPEM([]byte(e.cert)))(t),
	}
	for range 2 {
		id := e.pending(fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t))
		e.decide(`{"actions":[{"name":"transition_node_to_trusted","args":{"node_id":"` + id +
			`","valid_from":"20260101000000Z"}}]}`)
		e.ids = append(e.ids, id)
	}
	slices.Sort(e.ids)
	if rule != "" {
		e.decide(`{"actions":[{"name":"set_certificate_renewal","args":` + rule + `}]}`)
	}
	return e
}

// renew does what the primary does.
func (e *renewalFixture) renew(now time.Time) {
	e.t.Helper()
	e.commit(func(tx *kv.Tx) error {
		done, err := certs.Renew(tx, e.issuer, rand.Reader, now)
		if err == nil && done == nil {
			e.t.Fatal("nothing is renewed")
		}
		return err
	})
}

// TestARenewalByTheRule needs no proposal, and neither does the next one.
func TestARenewalByTheRule(t *testing.T) {
	e := newRenewalFixture(t, `{}`)
	e.renew(soon)
	e.renew(soon.AddDate(0, 0, 80))
	e.renew(soon.AddDate(1, 0, 0))
	e.checkNoDiscrepancies()
	events := fixture.Must(e.history(nil))(t)
	if got := strings.Join(events[len(events)-1].Effects, "\n"); !strings.Contains(got,
		"certificates renewed by the rule of ") || !strings.Contains(got, "valid to 2028-") {
		t.Errorf("people read %q", got)
	}
}

// editJSONRow changes one row of JSON in an entry.
func editJSONRow[V any](t *testing.T, ws ledger.WriteSet, table string,
	f func(*V)) ledger.WriteSet {
	t.Helper()
	b, ok := ws.Single(table)
	if !ok {
		t.Fatalf("the entry does not write %s", table)
	}
	var v V
	if err := jsondoc.Unmarshal(b, &v); err != nil {
		t.Fatal(err)
	}
	f(&v)
	return set(ws, table, ledger.SingleKey, fixture.Must(jsondoc.Marshal(v))(t))
}

// TestRenewalsAgainstTheRule: each of these entries is like an honest one but for one thing.
func TestRenewalsAgainstTheRule(t *testing.T) {
	record := func(f func(*renewalFixture, *tables.Renewal)) func(*renewalFixture,
		ledger.WriteSet) ledger.WriteSet {
		return func(e *renewalFixture, ws ledger.WriteSet) ledger.WriteSet {
			return editJSONRow(e.t.(*testing.T), ws, tables.RenewalTable,
				func(r *tables.Renewal) { f(e, r) })
		}
	}
	service := func(f func(*tables.ServiceInfo)) func(*renewalFixture,
		ledger.WriteSet) ledger.WriteSet {
		return func(e *renewalFixture, ws ledger.WriteSet) ledger.WriteSet {
			return editJSONRow(e.t.(*testing.T), ws, tables.ServiceInfoTable, f)
		}
	}
	cert := func(from time.Time, days int) func(*renewalFixture, ledger.WriteSet) ledger.WriteSet {
		return func(e *renewalFixture, ws ledger.WriteSet) ledger.WriteSet {
			row := fixture.Must(e.row(e.ids[0]))(e.t)
			pem := fixture.Must(keys.EndorseNode(rand.Reader, []byte(row.CertificateSigningRequest),
				e.issuer, keys.ValidForDays(from, days)))(e.t)
			return set(ws, tables.NodesEndorsedCerts, e.ids[0], pem)
		}
	}
	for name, l := range map[string]struct {
		tamper func(*renewalFixture, ledger.WriteSet) ledger.WriteSet
		want   string
	}{
		"another rule": {record(func(_ *renewalFixture, r *tables.Renewal) { r.Rule-- }), "the rule in force is of"},
		"a node fewer": {record(func(_ *renewalFixture, r *tables.Renewal) { r.Nodes = r.Nodes[1:] }), "these are not the nodes"},
		"a node more":  {record(func(_ *renewalFixture, r *tables.Renewal) { r.Nodes = append(r.Nodes, "a") }), "these are not the nodes"},
		"not of the service": {record(func(_ *renewalFixture, r *tables.Renewal) {
			r.Service = false
		}),
			"does not say whether that of the service"},
		"no record": {func(_ *renewalFixture, ws ledger.WriteSet) ledger.WriteSet {
			return drop(ws, tables.RenewalTable)
		}, "is given a certificate of the service"},
		"the record alone": {func(_ *renewalFixture, ws ledger.WriteSet) ledger.WriteSet {
			return drop(drop(ws, tables.NodesEndorsedCerts), tables.ServiceInfoTable)
		}, "these are not the nodes"},
		"another table": {func(e *renewalFixture, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.UsersCerts, e.people["alice"].id, e.people["alice"].cert)
		}, "the entry also writes public:ccf.gov.users.certs"},
		"another status": {service(func(s *tables.ServiceInfo) { s.Status = tables.ServiceOpening }), "changes in more than that"},
		"another service": {service(func(s *tables.ServiceInfo) {
			s.Cert = string(newWorld(t).cert)
		}),
			"that of the service is wrong: not only its dates differ"},
		"too long":  {cert(soon, 91), "it is valid for more than 90 days"},
		"too early": {cert(soon.AddDate(0, 0, -24), 90), "the one before had more than 30 days left"},
		"two certificates": {func(e *renewalFixture, ws ledger.WriteSet) ledger.WriteSet {
			m, _ := ws.Map(tables.NodesEndorsedCerts)
			w := m.Writes[0]
			return set(ws, m.Name, string(w.Key), append(slices.Clip(w.Value), e.cert...))
		}, "it cannot be read, or is not alone"},
		"a certificate that is gone": {func(e *renewalFixture, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.NodesEndorsedCerts, e.ids[0], nil)
		}, "it cannot be read, or is not alone"},
		"of a node without one": {func(e *renewalFixture, ws ledger.WriteSet) ledger.WriteSet {
			m, _ := ws.Map(tables.NodesEndorsedCerts)
			return set(ws, m.Name, strings.Repeat("a", 64), m.Writes[0].Value)
		}, "there was none before"},
		"of a node that nobody trusts": {func(e *renewalFixture,
			ws ledger.WriteSet) ledger.WriteSet {
			m, _ := ws.Map(tables.NodesEndorsedCerts)
			return set(ws, m.Name, strings.Repeat("0", 64), m.Writes[0].Value)
		}, "members do not trust the node"},
	} {
		t.Run(name, func(t *testing.T) {
			e := newRenewalFixture(t, `{}`)
			e.tamper = func(ws ledger.WriteSet) ledger.WriteSet { return l.tamper(e, ws) }
			e.renew(soon)
			e.checkDiscrepancy(l.want)
		})
	}
}

// TestNoRuleForARenewal: members voted none, or took it back.
func TestNoRuleForARenewal(t *testing.T) {
	e := newRenewalFixture(t, `{}`)
	tx := e.store.Begin()
	defer tx.Release()
	if done, err := certs.Renew(tx, e.issuer, rand.Reader, soon); done == nil || err != nil {
		t.Fatal(done, err)
	}
	ws := tx.WriteSet()
	e.decide(`{"actions":[{"name":"remove_certificate_renewal"}]}`)
	e.append(ws)
	e.checkDiscrepancy("no rule is in force")
}

// TestWhatIsNoRenewal: an entry that does something else cannot change the record.
func TestWhatIsNoRenewal(t *testing.T) {
	e := newRenewalFixture(t, `{}`)
	e.renew(soon)
	e.append(set(nil, tables.RenewalTable, ledger.SingleKey, nil))
	const want = "the newest renewal of certificates changes in an entry that is none"
	e.checkDiscrepancy(want)
	id := e.propose("alice", `{"actions":[{"name":"trigger_snapshot"}]}`)
	e.vote("alice", id, yes)
	e.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
		return set(ws, tables.RenewalTable, ledger.SingleKey, []byte(`{"rule":1}`))
	}
	e.vote("bob", id, yes)
	e.checkDiscrepancy(want)
}

// checkDiscrepancy checks that the last entry has a discrepancy.
func (e *renewalFixture) checkDiscrepancy(want string) {
	e.t.Helper()
	if events := fixture.Must(e.history(nil))(e.t); !hasDiscrepancy(events, len(e.entries), want) {
		e.t.Errorf("want %q, got %q", want, discrepancies(events))
	}
}

func (e *renewalFixture) row(id string) (tables.NodeInfo, error) {
	tx := e.store.Begin()
	defer tx.Release()
	row, _, err := tables.Nodes.Get(tx, id)
	return row, err
}
