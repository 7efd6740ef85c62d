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

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/revision"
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

// A node of 0.5.0 founds the service, and a new one takes over.
func TestWhatAReleasedNodeVotedInStays(t *testing.T) {
	released := fixture.Must(revision.Build(fixture.Root(t), revision.Fifth, "./node/cmd/concordat"))(t)
	s := service.Start(t, service.Options{
		Nodes: 1, App: service.WriteApp(t, orgMetadata, orgModule), Bare: true,
		Binary: released, JoinerBinary: service.Binary(t),
	})
	old, north := s.Leader(), newBank(s, "north")
	account, lost := north.newWorkload("pay").fetchAccount(old.URL), pki.Client(s, "a", north.issuer)
	earlier := north.signList(x509.RevocationListEntry{SerialNumber: big.NewInt(1)})
	expire := func(l *x509.RevocationList) { l.NextUpdate = time.Unix(1, 0) }
	expired := north.issuer.SignListWith(s, expire,
		x509.RevocationListEntry{SerialNumber: lost.Cert.SerialNumber})
	sendList(s, old.URL, "north", append(expired, north.issuer.PEM...)).Must(200)

	pass(s, "add_virtual_host_data", service.Args{
		"host_data": fmt.Sprintf("%x", sha256.Sum256(fixture.File(t, service.Binary(t)))),
	})
	next := s.AddPending()
	s.Pass(sandbox.ReplacementActions(next.ID, old.ID, time.Now())...)
	fixture.Check(t, s.WaitPartOfNetwork(t.Context(), next))
	service.Wait(t, "the old node's retirement", func() bool {
		var removable struct{ Nodes []struct{} }
		s.Get(next, "/node/network/removable_nodes", &removable)
		return len(removable.Nodes) == 1
	})
	s.Kill(old)

	pass(s, "set_organisation_authority", service.Args{"name": "north", "certs": string(north.root.PEM)})
	fixture.Equal(t, north.newWorkload("pay").fetchAccount(next.URL), account)
	north.connect(lost).post(next.URL+"/js/org/pay", "[]").Must(401).Contains("is revoked")
	sendList(s, next.URL, "north", earlier).Refused(400, "InvalidInput", "superseded")
	south := newBank(s, "south")
	fixture.Equal(t, south.newWorkload("pay").fetchAccount(next.URL) !=
		south.newWorkload("canteen").fetchAccount(next.URL), true)
}
