package orgcert

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"net/url"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func withURI(text string) pki.Change {
	return func(c *x509.Certificate) {
		uri, _ := url.Parse(text)
		c.URIs = append(c.URIs, uri)
	}
}

func withHosts(hosts ...string) pki.Change {
	return func(c *x509.Certificate) { c.DNSNames = hosts }
}

func ofSPIRE(c *x509.Certificate) {
	c.Subject = pkix.Name{Country: []string{"US"}, Organization: []string{"SPIRE"}}
}

func TestAlternativeNamesNameAHolderWithoutACommonName(t *testing.T) {
	w := newWorld(t)
	holder := func(name string, changes ...pki.Change) *Caller {
		return w.admits(pki.Client(t, name, w.north, changes...))
	}
	pay := withURI("spiffe://north/pay")
	// The digest is that of "3:URI,18:spiffe://north/pay,", from sha256sum.
	fixture.Equal(t, holder("", pay).Account, "org:north:c2aa9a52ec4db62175f2876ee4a23a13bffaae6a305ec93fa74651290900b26b")
	accounts := map[string]bool{}
	for subject, same := range map[string][]*Caller{
		"URI=spiffe://north/pay":              {holder("", pay), holder("", pay, withHosts("a"))},
		"URI=spiffe://north/pay,O=SPIRE,C=US": {holder("", ofSPIRE, pay)},
		"URI=spiffe://north/eat,O=SPIRE,C=US": {holder("", ofSPIRE, withURI("spiffe://north/eat"))},
		"O=SPIRE,C=US":                        {holder("", ofSPIRE)},
		"CN=pay":                              {holder("pay"), holder("pay", pay)},
		"DNS=b,DNS=a":                         {holder("", withHosts("a", "b")), holder("", withHosts("B", "a", "b"))},
		"DNS=a":                               {holder("", withHosts("a"))},
		`URI=urn:a\2CCN\3Db,DNS=a`:            {holder("", withURI("urn:a,CN=b"), withHosts("a"))},
		"email=a@north,IP=10.0.0.1": {holder("", func(c *x509.Certificate) {
			c.EmailAddresses, c.IPAddresses = []string{"a@north"}, []net.IP{{10, 0, 0, 1}}
		})},
	} {
		fixture.Equal(t, accounts[same[0].Account], false, subject)
		accounts[same[0].Account] = true
		for _, c := range same {
			fixture.Equal(t, [2]string{c.Subject, c.Account}, [2]string{subject, same[0].Account})
		}
	}
	w.refuses("at most", pki.Client(t, "", w.north, withURI("urn:"+strings.Repeat("a", maxSubjectBytes))))
}

func TestAccountsOfAnEarlierAuthorityNeverChange(t *testing.T) {
	for what, vote := range map[string]func(*kv.Tx){
		"a primary of 0.5.0": func(*kv.Tx) {},
		"a later one beside a node of 0.5.0": func(tx *kv.Tx) {
			tables.OrgNaming.Put(tx, "east", []byte(tables.NamingBySubject))
		},
	} {
		for _, isRemoved := range []bool{false, true} {
			w, root := newWorld(t), pki.CA(t, "east", nil)
			fixture.Check(t, w.update(func(tx *kv.Tx) error {
				defer vote(tx)
				return tables.OrgAuthorities.Put(tx, "east", string(root.PEM))
			}))
			workload := pki.Client(t, "", root, ofSPIRE, withURI("spiffe://east/pay"))
			want := Account("east", workload.Cert.Subject)
			fixture.Equal(t, w.admits(workload).Account, want, what)
			if isRemoved {
				fixture.Check(t, w.update(func(tx *kv.Tx) error {
					tables.OrgAuthorities.Delete(tx, "east")
					RecordNaming(tx)
					return nil
				}))
			}
			fixture.Check(t, w.vote("east", root, pki.CA(t, "next", nil)))
			fixture.Equal(t, w.admits(workload).Account, want, what)
			fixture.Equal(t, w.admits(workload).Subject, "O=SPIRE,C=US", what)
			fixture.Equal(t, w.admits(pki.Client(t, "", root, withHosts("a"))).Subject, "DNS=a", what)
		}
	}
}

func TestAVoteDropsNoRoot(t *testing.T) {
	w, damaged := newWorld(t), *pki.CA(t, "next", nil)
	damaged.PEM = damaged.PEM[1:]
	fixture.Fails(t, w.vote("north", w.north, &damaged), "BEGIN line")
}
