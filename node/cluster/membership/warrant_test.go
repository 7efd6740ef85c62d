package membership

import (
	"crypto/elliptic"
	"crypto/rand"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func newOperator(t *testing.T, name string) *Operator {
	t.Helper()
	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), name,
		keys.ValidForDays(now, 1))
	fixture.Check(t, err)
	pem := fixture.Must(key.PEM())(t)
	return fixture.Must(ParseOperator(cert, pem))(t)
}

// The row names the operator only if that one signed for this node, at this host, of this service.
func TestWarrantNamesTheOperator(t *testing.T) {
	o := newOperator(t, "operator")
	for name, c := range map[string]struct {
		sign func(w *testEnv, n *node) (*Warrant, error)
		ok   bool
	}{
		"signed": {func(w *testEnv, n *node) (*Warrant, error) {
			return o.Sign(rand.Reader, w.give.Key.ID(), n.id, &n.info)
		}, true},
		"for another service": {func(w *testEnv, n *node) (*Warrant, error) {
			return o.Sign(rand.Reader, n.id, n.id, &n.info)
		}, false},
		"for another node": {func(w *testEnv, n *node) (*Warrant, error) {
			return o.Sign(rand.Reader, w.give.Key.ID(), w.give.Key.ID(), &n.info)
		}, false},
		"for another host": {func(w *testEnv, n *node) (*Warrant, error) {
			return o.Sign(rand.Reader, w.give.Key.ID(), n.id, &newNode(t, "10.0.0.2:1").info)
		}, false},
		"by another operator": {func(w *testEnv, n *node) (*Warrant, error) {
			s, err := newOperator(t, "other").Sign(rand.Reader, w.give.Key.ID(),
				n.id, &n.info)
			s.Certificate = o.certificate
			return s, err
		}, false},
		"with no certificate": {func(*testEnv, *node) (*Warrant, error) { return &Warrant{"x", []byte{1}}, nil }, false},
	} {
		w, n := newTestEnv(t, tables.ServiceOpen), newNode(t, here)
		s := fixture.Must(c.sign(w, n))(t)
		req := fixture.Must(ParseRequest(fixture.Must(encodeRequest(&n.info, nil, nil, s))(t)))(t)
		_, err := w.requestJoin(req, n.cert, true)
		if !c.ok {
			w.refused(err, BadWarrant, "")
			continue
		}
		fixture.Check(t, err)
		if row, _ := w.row(n.id); row.Operator != o.ID {
			t.Errorf("%s: the row names %q", name, row.Operator)
		}
	}
}

func TestOperatorsWithoutFittingFiles(t *testing.T) {
	o, other := newOperator(t, "operator"), newOperator(t, "other")
	key := fixture.Must(other.key.PEM())(t)
	for name, files := range map[string][2][]byte{
		"another key": {[]byte(o.certificate), key}, "no certificate": {key, key},
		"no key": {[]byte(o.certificate), []byte(o.certificate)},
	} {
		if _, err := ParseOperator(files[0], files[1]); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// The seat is of a node that may be found dead in a moment.
func TestAddressConflictIsRetryableUnderTheRule(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	w.joins.IsRunning = func(string) bool { return true }
	first, second := newNode(t, here), newNode(t, here)
	w.joined(first, true)
	w.put(func(tx *kv.Tx) {
		fixture.Check(t, tables.ReplacingNodes.Put(tx, tables.ReplacementRule{Uses: 1}))
	})
	w.refuses(second, NotYet, "")
}

// Anybody with the right code can ask to join at any address. That must not keep out the node
// that answers there.
func TestForeignOperatorAtADeadNodesAddress(t *testing.T) {
	o, other := newOperator(t, "operator"), newOperator(t, "other")
	for name, c := range map[string]struct {
		stranger, next *Operator
		answers        bool
	}{
		"a node of nobody":           {nil, o, true},
		"a node of another operator": {other, o, true},
		"a copy of the machine":      {o, o, true},
		"the copy comes second":      {o, o, false},
		"the stranger comes second":  {o, nil, false},
		"another operator":           {nil, other, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestEnv(t, tables.ServiceOpen)
			w.joins.IsRunning = func(string) bool { return true }
			w.put(func(tx *kv.Tx) {
				fixture.Check(t, tables.ReplacingNodes.Put(tx, tables.ReplacementRule{
					Uses: 1, Operators: []string{o.ID, other.ID},
				}))
				dead := newNode(t, "10.0.0.3:6")
				dead.info.Status, dead.info.Operator = tables.NodeTrusted, o.ID
				fixture.Check(t, tables.Nodes.Put(tx, dead.key.ID(), dead.info))
			})
			fixture.Check(t, w.requestJoinFor(c.stranger))
			w.joins.Reach = func(string, string) bool { return c.answers }
			if err := w.requestJoinFor(c.next); !c.answers {
				w.refused(err, NotYet, "")
			} else {
				fixture.Check(t, err)
			}
		})
	}
}

// requestJoinFor asks for a new node of an operator, always at the same address.
func (w *testEnv) requestJoinFor(o *Operator) error {
	n := newNode(w.t, "10.0.0.3:7")
	s := fixture.Must(o.Sign(rand.Reader, w.give.Key.ID(), n.id, &n.info))(w.t)
	req := fixture.Must(ParseRequest(fixture.Must(encodeRequest(&n.info, nil, nil, s))(w.t)))(w.t)
	_, err := w.requestJoin(req, n.cert, true)
	return err
}
