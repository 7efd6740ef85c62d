package membership

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// newDeclaringNode returns a node that declares its program, as each does that offers a key.
func newDeclaringNode(t *testing.T, address string) *node {
	n := newNode(t, address)
	csr := &n.info.CertificateSigningRequest
	*csr = features.OfOldestPeer().Declare([]byte(*csr))
	return n
}

// handedOver sends the request of a node that offers a key, and returns the response's bytes.
func (w *testEnv) handedOver(n *node, h *Handover) []byte {
	w.t.Helper()
	req := fixture.Must(ParseRequest(fixture.Must(h.Encode(&n.info, nil, nil))(w.t)))(w.t)
	a := fixture.Must(w.requestJoin(req, n.cert, true))(w.t)
	return fixture.Must(a.EncodeFor(req, n.cert))(w.t)
}

func TestSecretsAreSealedForTheNodeThatAsks(t *testing.T) {
	w, n := newTestEnv(t, tables.ServiceOpening), newDeclaringNode(t, here)
	h := fixture.Must(NewHandover(rand.Reader, n.key))(t)
	service, id := w.give.Key.ID(), n.id
	body := w.handedOver(n, h)
	links := w.give.Secrets.Links()
	secret := links[0].Secret.Bytes()
	if bytes.Contains(body, []byte("network_info\":{")) ||
		bytes.Contains(body, []byte(base64.StdEncoding.EncodeToString(secret))) {
		t.Fatal("a ledger secret is in the answer as it is")
	}
	a := fixture.Must(h.ParseResponse(body, service, id))(t)
	if a.Status != tables.NodeTrusted || a.Network == nil ||
		!bytes.Equal(a.Network.Secrets[0].Secret.Bytes(), secret) ||
		!a.Network.ServiceKey.Equal(w.give.Key) {
		t.Error("what was sealed is not what came out")
	}
	other := fixture.Must(NewHandover(rand.Reader, n.key))(t)
	for what, open := range map[string]func() (*Response, error){
		"another key": func() (*Response, error) {
			return other.ParseResponse(body, service, id)
		},
		"another node": func() (*Response, error) {
			return h.ParseResponse(body, service, service)
		},
		"another service":   func() (*Response, error) { return h.ParseResponse(body, id, id) },
		"nobody that asked": func() (*Response, error) { return ParseResponse(body) },
	} {
		if _, err := open(); err == nil {
			t.Errorf("opened by or for %s", what)
		}
	}
	if text := fmt.Sprintf("%v %+v %#v", h, h, h); strings.Contains(text, "key") ||
		!strings.Contains(text, keys.Redacted) {
		t.Errorf("prints as %s", text)
	}
}

// TestServicesThatKnowNothingOfIt: CCF's answers are not sealed inside TLS.
func TestServicesThatKnowNothingOfIt(t *testing.T) {
	w, n := newTestEnv(t, tables.ServiceOpening), newDeclaringNode(t, here)
	h := fixture.Must(NewHandover(rand.Reader, n.key))(t)
	a := w.joined(n, true)
	got := fixture.Must(h.ParseResponse(fixture.Must(a.Encode())(t), w.give.Key.ID(), n.id))(t)
	if got.Network == nil || !got.Network.ServiceKey.Equal(w.give.Key) {
		t.Error("a plain answer is not taken")
	}
}

func TestAnOfferOfSomebodyElseIsRefused(t *testing.T) {
	w, n, thief := newTestEnv(t, tables.ServiceOpening), newDeclaringNode(t, here),
		newDeclaringNode(t, "127.0.0.1:2")
	h := fixture.Must(NewHandover(rand.Reader, thief.key))(t)
	req := fixture.Must(ParseRequest(fixture.Must(h.Encode(&n.info, nil, nil))(t)))(t)
	a := fixture.Must(w.requestJoin(req, n.cert, true))(t)
	_, err := a.EncodeFor(req, n.cert)
	w.refused(err, BadKey, "")
	for _, bad := range []string{
		`"x"`, `{}`, `{"key":"AA==","signature":1}`, `{"key":"?","signature":""}`,
		`{"key":"` + strings.Repeat("A", 8<<10) + `","signature":""}`,
	} {
		var body map[string]json.RawMessage
		fixture.Decode(t, fixture.Must(h.Encode(&n.info, nil, nil))(t), &body)
		body[offerName] = json.RawMessage(bad)
		if _, err := ParseRequest(fixture.Encode(t, body)); err == nil {
			t.Errorf("%.40s is taken as an offer", bad)
		}
	}
}

// The node waits for the members' vote, and asks again with the same key.
func TestAnOpenServiceSealsToo(t *testing.T) {
	w, n := newTestEnv(t, tables.ServiceOpen), newDeclaringNode(t, here)
	h := fixture.Must(NewHandover(rand.Reader, n.key))(t)
	service, id := w.give.Key.ID(), n.id
	if a := fixture.Must(h.ParseResponse(w.handedOver(n, h), service,
		id))(t); a.Status != tables.NodePending || a.Network != nil {
		t.Fatalf("%+v", a)
	}
	w.put(func(tx *kv.Tx) {
		row, _, err := tables.Nodes.Get(tx, id)
		fixture.Check(t, err)
		first := w.give.Secrets.Links()[0].Start
		row.Status, row.LedgerSecretSeqno = tables.NodeTrusted, &first
		fixture.Check(t, tables.Nodes.Put(tx, id, row))
	})
	if a := fixture.Must(h.ParseResponse(w.handedOver(n, h), service,
		id))(t); a.Status != tables.NodeTrusted || !a.Network.ServiceKey.Equal(w.give.Key) {
		t.Errorf("%+v", a)
	}
}
