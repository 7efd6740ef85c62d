package conformance

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/node/cluster/membership"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

// newcomer is a machine that asks to join and does nothing else.
type newcomer struct {
	id   string
	key  *keys.PrivateKey
	tls  tls.Certificate
	info tables.NodeInfo
}

var newcomers int

// newcomer makes one, with evidence like that of this test's nodes.
func (t *tester) newcomer() *newcomer {
	t.Helper()
	newcomers++
	key := pki.Key(t)
	san := []keys.SAN{keys.HostSAN("127.0.0.1")}
	cert := fixture.Must(keys.ParseCertPEM(fixture.Must(keys.NodeSelfCert(rand.Reader, key,
		"CN=Node", san, keys.Days(time.Now().Add(-time.Hour), 7)))(t)))(t)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, key, "CN=Node", san))(t)
	address := fmt.Sprintf("127.0.0.1:%d", newcomers) // nothing listens there
	n := &newcomer{
		id: key.ID(), key: key, tls: tls.Certificate{
			Certificate: [][]byte{cert.Raw}, PrivateKey: key.ECDSA(),
		},
	}
	n.info = tables.NodeInfo{
		CertificateSigningRequest: string(csr),
		EncryptionPubKey:          string(t.members[len(t.members)-1].encryptionKey(t)),
		NodeToNodeInterface: jsondoc.Opaque(`{"bind_address":"` + address +
			`","published_address":"` + address + `"}`),
		RPCInterfaces: map[string]jsondoc.Opaque{"main": jsondoc.Opaque(`{"bind_address":"` +
			address + `","published_address":"` + address + `"}`)},
	}
	n.attest(t, attest.BindKey(key.SPKI()))
	return n
}

// encryptionKey returns any RSA key, for nodes that never open anything.
func (m *member) encryptionKey(t *tester) []byte {
	if m.encPublic != nil {
		return m.encPublic
	}
	return recoverer(t, "key of a node").encPublic
}

func (n *newcomer) attest(t *tester, data attest.ReportData) {
	t.Helper()
	f := fixture.Must(os.Open(service.Binary(t)))(t)
	defer f.Close()
	e := fixture.Must(fixture.Must(virtual.New(f))(t).Attest(data))(t)
	n.info.QuoteInfo = tables.QuoteInfo{Format: tables.QuoteVirtual, Quote: e.Quote}
}

// replaceInQuote changes the claims of the evidence.
func (n *newcomer) replaceInQuote(from, to string) {
	n.info.QuoteInfo.Quote = []byte(strings.Replace(string(n.info.QuoteInfo.Quote), from, to, 1))
}

func (t *tester) join(n *newcomer, p *peer) *reply {
	t.Helper()
	body := fixture.Must(membership.Encode(&n.info, nil))(t)
	c := t.trusting(t, func(tr *http.Transport) {
		tr.TLSClientConfig.Certificates = []tls.Certificate{n.tls}
	})
	r := t.do(c, p, http.MethodPost, p.url+"/node/join",
		http.Header{"Content-Type": {"application/json"}}, body)
	t.remember(r)
	return r
}

// pending makes a newcomer Pending in the open service.
func (t *tester) pending() *newcomer {
	t.Helper()
	n := t.newcomer()
	t.join(n, t.primary()).Must(200).Is(fmt.Sprintf(`{"node_id":%q,"node_status":"Pending"}`, n.id))
	return n
}

func (t *tester) remove(id string) {
	t.Helper()
	t.pass(action{"remove_node", args{"node_id": id}})
}

// forget removes a node in any state, with all its rows.
func (t *tester) forget(id string) {
	t.Helper()
	t.remove(id)
	t.removable(id)
	t.delete(id).Must(200)
}

// removable waits until operators may remove a retired node.
func (t *tester) removable(id string) {
	t.Helper()
	service.Wait(t, "node "+id+" becomes removable", func() bool {
		return strings.Contains(t.get("/node/network/removable_nodes").Must(200).Body, id)
	})
}

func (t *tester) delete(id string) *reply {
	t.Helper()
	p := t.next()
	r := t.do(p.writes, p, http.MethodDelete, p.url+"/node/network/nodes/"+id, nil, nil)
	t.remember(r)
	return r
}
