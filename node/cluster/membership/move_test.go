package membership

import (
	"crypto/rand"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/pki"
)

// placeAt puts a node of bob on a host, with further names in its certificate.
func (w *ruleFixture) placeAt(name string, hosts ...string) {
	var names []keys.SAN
	for _, host := range hosts {
		names = append(names, keys.HostSAN(host))
	}
	row, at := w.rows[name], `{"bind_address":"`+hosts[0]
	row.Operator, row.NodeToNodeInterface = "bob", jsondoc.Opaque(at+`:2"}`)
	row.RPCInterfaces = map[string]jsondoc.Opaque{"a": jsondoc.Opaque(at + `:1"}`)}
	csr := fixture.Must(keys.NodeCSR(rand.Reader, pki.Key(w.t), "CN=node", names))(w.t)
	row.CertificateSigningRequest = string(csr)
}

func TestAMoveChangesOnlyTheAddress(t *testing.T) {
	const host = "10.0.0.9"
	for want, spoil := range map[string]func(*ruleFixture){
		"":                             func(*ruleFixture) {},
		"no dead node has the host":    func(w *ruleFixture) { w.placeAt("new", "third") },
		"no dead node has the host of": func(w *ruleFixture) { w.rows["new"].Operator = "eve" },
		"no dead node has":             func(w *ruleFixture) { w.rows["dead"].Operator = "eve" },
		"certificate_signing_request":  func(w *ruleFixture) { w.placeAt("new", host, "bank") },
		"node_data":                    func(w *ruleFixture) { w.rows["new"].NodeData = []byte("1") },
		"does not name its operator":   func(w *ruleFixture) { w.rule.Operators = []string{"eve"} },
		"runs its code":                func(w *ruleFixture) { w.code("new", "other", nil) },
		"rpc_interfaces": func(w *ruleFixture) {
			w.rows["new"].RPCInterfaces["b"] = w.rows["new"].NodeToNodeInterface
		},
		"still has the seat": func(w *ruleFixture) {
			w.sight.Silent[w.ids["dead"]], w.sight.Stopped = 0, []string{w.ids["backup"]}
		},
	} {
		w := newRuleFixture(t)
		w.placeAt("dead", "old")
		w.placeAt("new", host)
		spoil(w)
		tx := w.store.Begin()
		fixture.Check(t, tables.Moves.Put(tx, "bob",
			tables.Move{From: "old:1", Address: host + ":1", PeerAddress: host + ":2"}))
		memory.Append(w.store, tx)
		tx.Release()
		w.settle()
		c, _ := w.choose()
		fixture.Equal(t, c != nil, want == "", want)
		fixture.Contains(t, w.sight.ineligible[w.ids["new"]], want)
		if c != nil && (!c.Moved || c.Replaces != w.ids["dead"]) {
			t.Errorf("the change is %+v", c.Replacement)
		}
	}
}
