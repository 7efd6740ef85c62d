package membership

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/pki"
)

var now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// testEnv has a service's tables, but no running service.
type testEnv struct {
	t        testing.TB
	store    *kv.Store
	give     *Service
	cert     *x509.Certificate // the service's
	joins    *JoinHandler
	identity *pki.Identity
}

// trustedHost is the host data that members of this world trust.
const trustedHost = "1912f82646eab5660fb154262516f4f4f0f9d2dc5444196e481229241f6615c3"

func newTestEnv(t testing.TB, status tables.ServiceStatus) *testEnv {
	t.Helper()
	s := pki.Service(t, keys.ValidForDays(now, 90))
	w := &testEnv{t: t, store: memory.Store(t), cert: s.Cert, identity: s}
	w.give = &Service{
		Key: s.Key, Secrets: &secret.Chain{}, COSE: &COSESignatures{"join.example.com", "join"},
	}
	w.addSecret(1, nil)
	w.joins = &JoinHandler{
		Evidence: attest.Registry{attest.FormatVirtual: virtual.Verifier{}}, Rand: rand.Reader,
	}
	w.put(func(tx *kv.Tx) {
		fixture.Check(t, tables.Service.Put(tx,
			tables.ServiceInfo{Cert: string(s.PEM), Status: status}))
		fixture.Check(t, tables.VirtualMeasure.Put(tx, tables.VirtualMeasurement,
			tables.AllowedToJoin))
		tables.VirtualHosts.Put(tx, trustedHost, tables.Z8)
	})
	return w
}

func (w *testEnv) addSecret(start ledger.Seqno, stored *ledger.Seqno) {
	s := fixture.Must(secret.Generate(rand.Reader))(w.t)
	fixture.Check(w.t, w.give.Secrets.Add(start, s, stored))
}

// put applies the writes of f, if there are any.
func (w *testEnv) put(f func(tx *kv.Tx)) ledger.TxID { return memory.Write(w.store, f) }

func (w *testEnv) read(f func(tx *kv.Tx)) {
	tx := w.store.Begin()
	defer tx.Release()
	f(tx)
}

func (w *testEnv) row(id string) (row tables.NodeInfo, ok bool) {
	w.read(func(tx *kv.Tx) {
		var err error
		row, ok, err = tables.Nodes.Get(tx, id)
		fixture.Check(w.t, err)
	})
	return row, ok
}

// change edits a row, as a proposal would.
func (w *testEnv) change(id string, f func(row *tables.NodeInfo)) ledger.TxID {
	return w.put(func(tx *kv.Tx) {
		row, ok, err := tables.Nodes.Get(tx, id)
		fixture.Check(w.t, err)
		if !ok {
			w.t.Fatalf("no row of %s", id)
		}
		f(&row)
		fixture.Check(w.t, tables.Nodes.Put(tx, id, row))
	})
}

func (w *testEnv) set(n *node, status tables.NodeStatus) {
	w.change(n.id, func(row *tables.NodeInfo) { row.Status = status })
}

func (w *testEnv) trust(id string, upTo ledger.Seqno) {
	w.change(id, func(row *tables.NodeInfo) {
		row.Status, row.LedgerSecretSeqno = tables.NodeTrusted, &upTo
	})
}

// requestJoin runs one request, and keeps its writes if it was granted. Everything before is
// committed.
func (w *testEnv) requestJoin(req *Request, cert *x509.Certificate,
	primary bool) (response *Response, err error) {
	w.give.Committed = w.store.Head().Seqno
	return w.requestJoinUncommitted(req, cert, primary)
}

func (w *testEnv) requestJoinUncommitted(req *Request, cert *x509.Certificate,
	primary bool) (response *Response, err error) {
	w.put(func(tx *kv.Tx) {
		response, err = w.joins.Join(tx, w.give, req, Caller{Cert: cert, Primary: primary})
		if err != nil && tx.Wrote() {
			w.t.Errorf("a refused request wrote %v", tx.WriteSet())
		}
	})
	return response, err
}

func (w *testEnv) refused(err error, reason Reason, text string) {
	w.t.Helper()
	var r *Refusal
	if !errors.As(err, &r) || r.Reason != reason || text != "" && r.Text != text {
		w.t.Errorf("got %#v, want reason %d %q", err, reason, text)
	}
}

// refuses expects that the primary refuses a node.
func (w *testEnv) refuses(n *node, reason Reason, text string) {
	w.t.Helper()
	w.refused(fixture.Err(w.requestJoin(n.request(w.t, nil), n.cert, true)), reason, text)
}

// here is the address of most nodes.
const here = "127.0.0.1:1"

// node is a machine that wants to join.
type node struct {
	id   string
	key  *keys.PrivateKey
	cert *x509.Certificate
	info tables.NodeInfo
}

func newNode(t testing.TB, address string) *node {
	t.Helper()
	n := &node{key: pki.Key(t)}
	n.id = n.key.ID()
	san := []keys.SAN{keys.HostSAN("127.0.0.1")}
	n.cert = pki.Parse(t,
		fixture.Must(keys.NodeSelfCert(rand.Reader, n.key, "CN=Node", san,
			keys.ValidForDays(now, 7)))(t))
	csr := fixture.Must(keys.NodeCSR(rand.Reader, n.key, "CN=Node", san))(t)
	n.info = tables.NodeInfo{
		CertificateSigningRequest: string(csr), EncryptionPubKey: encryptionKey(t),
		NodeData: jsondoc.Opaque(`{"n":1}`),
		NodeToNodeInterface: jsondoc.Opaque(`{"bind_address":"` + address +
			`","published_address":"` + address + `"}`),
		RPCInterfaces: map[string]jsondoc.Opaque{"main": jsondoc.Opaque(`{"bind_address":"10.0.0.1:443","published_address":"node.example:443"}`)},
	}
	n.quote(tables.VirtualMeasurement, trustedHost, attest.BindKey(n.key.SPKI()))
	return n
}

var encryption string

// encryptionKey returns one RSA key for all nodes of the tests, because making one takes long.
func encryptionKey(t testing.TB) string {
	t.Helper()
	if encryption == "" {
		key := fixture.Must(keys.GenerateEncryptionKey(rand.Reader))(t)
		encryption = string(fixture.Must(key.PublicPEM())(t))
	}
	return encryption
}

func (n *node) quote(measurement, host string, data attest.ReportData) {
	q, err := jsondoc.Marshal(tables.VirtualQuote{
		HostData: host, Measurement: measurement, ReportData: data[:],
	})
	if err != nil {
		panic(err)
	}
	n.info.QuoteInfo = tables.QuoteInfo{Format: tables.QuoteVirtual, Quote: q}
}

func (n *node) evidence() *attest.Evidence {
	return &attest.Evidence{
		Format: attest.Format(n.info.QuoteInfo.Format), Quote: n.info.QuoteInfo.Quote,
	}
}

func (n *node) request(t testing.TB, startup *ledger.Seqno) *Request {
	t.Helper()
	body := fixture.Must(Encode(&n.info, startup))(t)
	return fixture.Must(ParseRequest(body))(t)
}

// recorded is an exchange with a CCF node.
type recorded struct {
	Request struct {
		Body              json.RawMessage
		ClientCertificate bool `json:"client_certificate"`
	}
	Response struct {
		Status   int
		BodyText string `json:"body_text"`
	}
}

func exchange(t *testing.T, name string) (r recorded) {
	t.Helper()
	fixture.JSON(t, &r, "ccf-services", name)
	return r
}

func certificate(t *testing.T, name string) *x509.Certificate {
	t.Helper()
	return pki.Parse(t, fixture.Read(t, "ccf-services", name))
}

func (r *recorded) message(t *testing.T) string {
	t.Helper()
	var body struct{ Error struct{ Message string } }
	fixture.Decode(t, []byte(r.Response.BodyText), &body)
	if body.Error.Message == "" {
		t.Fatalf("the recording is no refusal: %.80s", r.Response.BodyText)
	}
	return body.Error.Message
}

// joined returns the response to a node that asks the primary, or a backup.
func (w *testEnv) joined(n *node, primary bool) *Response {
	w.t.Helper()
	return fixture.Must(w.requestJoin(n.request(w.t, nil), n.cert, primary))(w.t)
}
