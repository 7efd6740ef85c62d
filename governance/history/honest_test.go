package history_test

import (
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/history"
	"concordat/governance/history/replay"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func (w *world) decide(text string) {
	w.t.Helper()
	id := w.propose("alice", text)
	w.vote("alice", id, yes)
	w.vote("bob", id, yes)
	w.sign()
}

func (w *world) pending(key *keys.PrivateKey) string {
	csr := fixture.Must(keys.NodeCSR(rand.Reader, key, "CN=node", nil))(w.t)
	w.commit(func(tx *kv.Tx) error {
		row, _, err := tables.Nodes.Get(tx, strings.Repeat("a", 64))
		if err != nil {
			return err
		}
		row.Status, row.CertificateSigningRequest = tables.NodePending, string(csr)
		return tables.Nodes.Put(tx, key.ID(), row)
	})
	return key.ID()
}

// checkNoDiscrepancies replays the ledger. No entry in it may have a discrepancy.
func (w *world) checkNoDiscrepancies() {
	w.t.Helper()
	r := replay.New()
	defer r.Close()
	events, err := w.history(r)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, ev := range events {
		for _, s := range ev.Discrepancies {
			w.t.Errorf("%v: %s", ev, s)
		}
	}
}

func (w *world) open() {
	w.t.Helper()
	w.foundService()
	w.decide(`{"actions":[{"name":"transition_service_to_open","args":{"next_service_identity":` +
		w.quote(w.cert) + `}}]}`)
}

func (w *world) quote(s string) string { return string(fixture.Must(jsondoc.Marshal(s))(w.t)) }

// TestOneNodeReplacesAnotherBehindARekey: in one proposal, each node has the number of its own
// time.
func TestOneNodeReplacesAnotherBehindARekey(t *testing.T) {
	w := newWorld(t)
	w.open()
	a, b := fixture.Must(keys.Generate(elliptic.P384(), rand.Reader))(t),
		fixture.Must(keys.Generate(elliptic.P384(), rand.Reader))(t)
	if a.ID() > b.ID() {
		a, b = b, a
	}
	trust := `{"name":"transition_node_to_trusted","args":{"node_id":"%s","valid_from":"260101000000Z"}}`
	old := w.pending(a)
	w.decide(fmt.Sprintf(`{"actions":[`+trust+`]}`, old))
	w.decide(`{"actions":[{"name":"trigger_ledger_rekey"}]}`)
	fresh := w.pending(b)
	w.decide(fmt.Sprintf(`{"actions":[`+trust+`,{"name":"remove_node","args":{"node_id":"%s"}}]}`,
		fresh, old))
	w.checkNoDiscrepancies()
}

// TestActionsOnApplicationTables: the library of roles clears a table that a reader of governance
// does not keep.
func TestActionsOnApplicationTables(t *testing.T) {
	w := newWorld(t)
	w.open()
	text := constitution.Default() + constitution.Roles().Text
	w.decide(`{"actions":[{"name":"set_constitution","args":{"constitution":` +
		w.quote(text) + `}}]}`)
	w.decide(`{"actions":[{"name":"set_role_definition","args":{"role":"auditor","actions":["/read","/list"]}}]}`)
	w.decide(`{"actions":[{"name":"set_role_definition","args":{"role":"auditor","actions":["/read"]}}]}`)
	w.decide(`{"actions":[{"name":"set_service_certificate_validity","args":{"valid_from":"260101000000Z","validity_period_days":5}},{"name":"set_recovery_threshold","args":{"recovery_threshold":1}}]}`)
	w.decide(`{"actions":[{"name":"set_user_data","args":{"user_id":"` + strings.Repeat("0", 64) +
		`","user_data":{"b":1,"a":1.50}}},{"name":"remove_user","args":{"user_id":"` +
		strings.Repeat("0", 64) + `"}}]}`)
	w.decide(`{"actions":[{"name":"remove_member","args":{"member_id":"` +
		w.people["bob"].id + `"}}]}`)
	w.checkNoDiscrepancies()
}

// TestOpenedByACertificateWithoutItsLastLineEnd: $(cat FILE) removes the line end.
func TestOpenedByACertificateWithoutItsLastLineEnd(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	w.decide(`{"actions":[{"name":"transition_service_to_open","args":{"next_service_identity":` +
		w.quote(strings.TrimSpace(w.cert)) + `}}]}`)
	w.checkNoDiscrepancies()
}

// TestDecidedWithAConfigurationThatCannotBeRead: an earlier release accepted such a row. The
// service then uses the defaults, and so does the check.
func TestDecidedWithAConfigurationThatCannotBeRead(t *testing.T) {
	w := newWorld(t)
	w.open()
	for range 3 {
		w.decide(`{"actions":[{"name":"trigger_snapshot"}]}`)
	}
	w.commit(func(tx *kv.Tx) error {
		tables.Bytes{Name: tables.ServiceConfigTable}.Put(tx, string(tables.Z8),
			[]byte(`{"maximum_node_certificate_validity_days":-1,"recent_cose_proposals_window_size":2,"recovery_threshold":1}`))
		return nil
	})
	w.decide(`{"actions":[{"name":"trigger_snapshot"}]}`)
	events, err := w.history(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, ev := range events {
		if ev.Kind != history.Service && len(ev.Discrepancies) > 0 {
			t.Errorf("%v: %q", ev, ev.Discrepancies)
		}
	}
}
