//go:build integration

package conformance

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"concordat/governance/features"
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

// fakeJoiner is a machine that asks to join and does nothing else.
type fakeJoiner struct {
	id   string
	key  *keys.PrivateKey
	tls  tls.Certificate
	info tables.NodeInfo
}

var fakeJoiners int

// newFakeJoiner makes one, with evidence like that of this test's nodes.
func (t *tester) newFakeJoiner() *fakeJoiner {
	t.Helper()
	fakeJoiners++
	key := pki.Key(t)
	san := []keys.SAN{keys.HostSAN("127.0.0.1")}
	cert := fixture.Must(keys.ParseCertPEM(fixture.Must(keys.NodeSelfCert(rand.Reader, key,
		"CN=Node", san, keys.ValidForDays(time.Now().Add(-time.Hour), 7)))(t)))(t)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, key, "CN=Node", san))(t)
	address := fmt.Sprintf("127.0.0.1:%d", fakeJoiners) // nothing listens there
	n := &fakeJoiner{
		id: key.ID(), key: key, tls: tls.Certificate{
			Certificate: [][]byte{cert.Raw}, PrivateKey: key.ECDSA(),
		},
	}
	n.info = tables.NodeInfo{
		CertificateSigningRequest: features.Own("test").Declare(csr),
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
	return newRecoveryMember(t, "key of a node").encPublic
}

func (n *fakeJoiner) attest(t *tester, data attest.ReportData) {
	t.Helper()
	f := fixture.Must(os.Open(service.Binary(t)))(t)
	defer f.Close()
	e := fixture.Must(fixture.Must(virtual.New(f))(t).Attest(data))(t)
	n.info.QuoteInfo = tables.QuoteInfo{Format: tables.QuoteVirtual, Quote: e.Quote}
}

// replaceInQuote changes the claims of the evidence.
func (n *fakeJoiner) replaceInQuote(from, to string) {
	n.info.QuoteInfo.Quote = []byte(strings.Replace(string(n.info.QuoteInfo.Quote), from, to, 1))
}

func (t *tester) join(n *fakeJoiner, p *peer) *reply {
	t.Helper()
	body := fixture.Must(membership.Encode(&n.info, nil))(t)
	c := t.newCheckedClient(t, func(tr *http.Transport) {
		tr.TLSClientConfig.Certificates = []tls.Certificate{n.tls}
	})
	r := t.do(c, p, http.MethodPost, p.url+"/node/join",
		http.Header{"Content-Type": {"application/json"}}, body)
	t.recordWrite(r)
	return r
}

// addPendingNode makes a fakeJoiner Pending in the open service.
func (t *tester) addPendingNode() *fakeJoiner {
	t.Helper()
	n := t.newFakeJoiner()
	t.join(n, t.primary()).Must(200).IsJSON(fmt.Sprintf(`{"node_id":%q,"node_status":"Pending"}`,
		n.id))
	return n
}

func (t *tester) removeNode(id string) {
	t.Helper()
	t.passProposal(action{"remove_node", args{"node_id": id}})
}

// purgeNode removes a node in any state, with all its rows.
func (t *tester) purgeNode(id string) {
	t.Helper()
	t.removeNode(id)
	t.waitRemovable(id)
	t.deleteNode(id).Must(200)
}

// waitRemovable waits until operators may remove a retired node.
func (t *tester) waitRemovable(id string) {
	t.Helper()
	service.Wait(t, "node "+id+" becomes removable", func() bool {
		return strings.Contains(t.get("/node/network/removable_nodes").Must(200).Body, id)
	})
}

func (t *tester) deleteNode(id string) *reply {
	t.Helper()
	p := t.nextPeer()
	r := t.do(p.writes, p, http.MethodDelete, p.url+"/node/network/nodes/"+id, nil, nil)
	t.recordWrite(r)
	return r
}
