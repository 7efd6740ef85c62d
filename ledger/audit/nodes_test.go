package audit

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// TestNodeCertRenewalsAreBounded: members may renew a node's certificate any number of times. The
// newest one is always known, and the number kept stays bounded.
func TestNodeCertRenewalsAreBounded(t *testing.T) {
	generate := func() *keys.PrivateKey {
		k, err := keys.Generate(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	service, node := generate(), generate()
	from := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	pem, err := keys.ServiceCert(rand.Reader, service, "CN=Service", keys.ValidForDays(from, 1))
	if err != nil {
		t.Fatal(err)
	}
	issuer := keys.Issuer{Key: service}
	if issuer.Cert, err = keys.ParseCertPEM(pem); err != nil {
		t.Fatal(err)
	}
	csr, err := keys.NodeCSR(rand.Reader, node, "CN=Node", nil)
	if err != nil {
		t.Fatal(err)
	}
	c := &checker{report: &Report{}, nodes: map[string]*nodeState{}}
	c.service.cert = issuer.Cert
	c.lastSignature = &verifiedSignature{id: ledger.TxID{View: 2, Seqno: 1}}
	c.report.Last = c.lastSignature.id
	c.lastSignature.treeBefore.Append(ledger.Digest{})
	state := c.ensureNode(node.ID())
	var at *Point
	var before []byte
	for i := range maxCertsPerNode + 2 {
		if i == maxCertsPerNode {
			at = c.resumePoint()
			before = fixture.Must(at.MarshalJSON())(t)
		}
		cert, err := keys.EndorseNode(rand.Reader, csr, issuer,
			keys.ValidForDays(from.AddDate(0, 0, i), 30))
		if err != nil {
			t.Fatal(err)
		}
		c.applyNodeCert(node.ID(), trimPEM(string(cert)))
		if !state.hasCert(string(cert)) {
			t.Fatalf("certificate %d of the node is not known", i+1)
		}
	}
	if !bytes.Equal(fixture.Must(at.MarshalJSON())(t), before) {
		t.Error("later entries have changed a point")
	}
	if len(state.certs) != maxCertsPerNode || len(c.report.Findings) != 0 {
		t.Errorf("%d certificates are kept, want %d; %v", len(state.certs),
			maxCertsPerNode, c.report.Findings)
	}
}
