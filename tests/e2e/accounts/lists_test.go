//go:build integration

package accounts

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"math/big"
	"net/url"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

func sendList(s *service.Service, node, name string, list []byte) *service.Reply {
	s.Helper()
	return service.Send(s, s.HTTP(""), "POST", node+"/gov/service/authorities/"+name+":revoke", nil,
		string(list))
}

func (b bank) signList(entries ...x509.RevocationListEntry) []byte {
	return append(b.issuer.SignList(b.s, entries...), b.issuer.PEM...)
}

// newWorkload has a certificate as SPIRE issues it.
func (b bank) newWorkload(name string) caller {
	return b.connect(pki.Client(b.s, "", b.issuer, func(c *x509.Certificate) {
		c.Subject = pkix.Name{Country: []string{"US"}, Organization: []string{"SPIRE"}}
		c.URIs = []*url.URL{{Scheme: "spiffe", Host: "bank", Path: "/" + name}}
	}))
}

func (c caller) fetchAccount(node string) string {
	var who struct{ Account string }
	body := c.post(node+"/js/org/pay", "[]").Must(200).Body
	fixture.Check(c.t, json.Unmarshal([]byte(body), &who))
	return who.Account
}

func testAlternativeNames(s *service.Service, _, south bank) {
	node := s.Backups()[0].URL
	pay := south.newWorkload("pay").fetchAccount(node)
	fixture.Equal(s, south.newWorkload("canteen").fetchAccount(node) != pay, true)
	who := south.newWorkload("pay").prove("POST", node+"/go/org/pay", "[]", s.Cert()).Claims.Caller[0]
	fixture.Equal(s, who.Account+" "+who.Subject, pay+" URI=spiffe://bank/pay,O=SPIRE,C=US")
}

func testAHoldIsReleased(s *service.Service, _, south bank) {
	const certificateHold = 6
	node, id := s.Backups()[0].URL, pki.Client(s, "pay", south.issuer)
	hold := x509.RevocationListEntry{
		SerialNumber: id.Cert.SerialNumber, ReasonCode: certificateHold,
	}
	pay, first := south.connect(id), south.signList(hold)
	sendList(s, node, "south", first).Must(200).IsJSON(`{"revoked":1}`)
	pay.post(node+"/js/org/pay", "[]").Must(401).Contains("on hold")
	sendList(s, node, "south", south.signList(hold)).Must(200).IsJSON(`{"revoked":0}`)
	sendList(s, node, "south", south.signList()).Must(200).IsJSON(`{"released":1,"revoked":0}`)
	sendList(s, node, "south", first).Refused(400, "InvalidInput", "superseded")
	pay.post(node+"/js/org/pay", "[]").Must(200)
}

// The entries have what a public authority writes: a long serial number, a reason and a date.
func TestAFullListFits(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 2, App: service.WriteApp(t, orgMetadata, orgModule), Bare: true,
		ElectionTimeout: 30 * time.Second, // an election would lose the answer
	})
	north, node := newBank(s, "north"), s.Backups()[0].URL
	stolen := pki.Client(s, "pay", north.issuer)
	invalidSince := []pkix.Extension{{Id: []int{2, 5, 29, 24}, Value: []byte("\x18\x0f20260101000000Z")}}
	entries := []x509.RevocationListEntry{{SerialNumber: stolen.Cert.SerialNumber}}
	for i := range 100_000 - 1 {
		digest := sha256.Sum256(fmt.Append(nil, i))
		entries = append(entries, x509.RevocationListEntry{
			SerialNumber: new(big.Int).SetBytes(digest[:20]), ReasonCode: 1,
			ExtraExtensions: invalidSince,
		})
	}
	sendList(s, node, "north", north.signList(entries...)).Must(200).IsJSON(`{"revoked":100000}`)
	north.connect(stolen).post(node+"/js/org/pay", "[]").Must(401).Contains("is revoked")
	for _, n := range s.Nodes() {
		s.Kill(n) // a primary that stops would wait for a whole election timeout
	}
}
