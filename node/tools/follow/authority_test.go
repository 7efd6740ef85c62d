package follow

import (
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/tests/fixture"
)

func newAuthority(t *testing.T) (keys.Issuer, []byte) {
	key := fixture.Must(keys.Generate(elliptic.P384(), rand.Reader))(t)
	cert := fixture.Must(keys.AuthorityCert(rand.Reader, key, keys.ValidForDays(time.Now(), 9)))(t)
	return keys.Issuer{Key: key, Cert: fixture.Must(keys.ParseCertPEM(cert))(t)}, cert
}

// certify writes an authority's certificate for the service's key.
func (s *ruledService) certify(authority keys.Issuer, cert []byte) func(*kv.Tx) error {
	return func(tx *kv.Tx) error {
		endorsement := fixture.Must(keys.CertifyService(rand.Reader, s.Cert, authority))(s)
		return tables.Authority.Put(tx, tables.AuthorityCerts{
			Cert: string(cert), ServiceCert: string(endorsement),
		})
	}
}

func TestAnAuthorityNamesTheLedgerAndReplacesNoCheck(t *testing.T) {
	authority, cert := newAuthority(t)
	s := foundRuledService(t)
	o := s.followerOptions()
	o.ServiceCert = cert
	fixture.Equal(t, approveOnce(t, o, nil, s).Verified, "", "before it is certified")
	s.commit(s.certify(authority, cert))
	fixture.Equal(t, approveOnce(t, o, nil, s).Verified, s.last.String())

	unapproved := s.recovered().open()
	unapproved.commit(unapproved.certify(authority, cert))
	next := s.recovered().open(1, 2)
	for _, c := range []struct{ source, verified *ruledService }{{unapproved, s}, {next, next}} {
		again, fresh := s.followerOptions(), s.followerOptions()
		again.ServiceCert, fresh.ServiceCert = cert, cert
		fixture.Check(t, os.CopyFS(again.Dir, os.DirFS(o.Dir)))
		fixture.Equal(t, approveOnce(t, again, nil, c.source).Verified, c.verified.last.String())
		fixture.Equal(t, approveOnce(t, fresh, nil, c.source).Verified, c.verified.last.String())
	}
}

// serveCertified serves a node of a service that an authority has certified, and returns its URL.
func (s *ruledService) serveCertified(authority keys.Issuer) string {
	endorsement := fixture.Must(keys.CertifyService(rand.Reader, s.Cert, authority))(s)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, s.Node, "CN=Node", []keys.SAN{{IP: netip.MustParseAddr("127.0.0.1")}}))(s)
	node := fixture.Must(keys.EndorseNode(rand.Reader, csr,
		keys.Issuer{Key: s.Service, Cert: s.Cert}, keys.CertValidity(s.Cert)))(s)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter,
		_ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{ // each route finds its members
			"service_certificate": string(s.ServiceCert), "ca_endorsement": string(endorsement),
			"service_status": "Open", "primary_id": s.Node.ID(), "ready": true,
			"current_service_create_txid": s.began.String(), "transaction_id": s.last.String(),
		})
	}))
	server.EnableHTTP2, server.TLS = true, &tls.Config{Certificates: []tls.Certificate{
		fixture.Must(tls.X509KeyPair(slices.Concat(node, endorsement),
			fixture.Must(s.Node.PEM())(s)))(s),
	}}
	server.StartTLS()
	s.Cleanup(server.Close)
	return server.URL
}

func TestANodeUnderAnAuthoritySpeaksForItsService(t *testing.T) {
	authority, cert := newAuthority(t)
	s := foundRuledService(t)
	n := fixture.Must(NewNode(s.serveCertified(authority), cert))(t)
	defer n.Close()
	claim := fixture.Must(n.Claim(t.Context()))(t)
	fixture.Equal(t, keyID(claim.Service) == s.Service.ID() && claim.Open, true)

	status, speakers, err := n.fetchApprovals(t.Context(), s.Service.ID())
	fixture.Check(t, err)
	fixture.Equal(t, status.Ready && slices.Equal(speakers, []string{s.Node.ID()}), true, speakers)
	fixture.Equal(t, n.showsPrimary(t.Context(), s.Service.ID()), true)
	fixture.Equal(t, n.showsPrimary(t.Context(), keyID(cert)), false)
}

func TestADeadNodeIsNotCalledForeign(t *testing.T) {
	_, cert := newAuthority(t)
	for _, isForeign := range []bool{false, true} {
		respond := func(w http.ResponseWriter, _ *http.Request) {
			if !isForeign {
				panic(http.ErrAbortHandler)
			}
			_, _ = w.Write([]byte("{}"))
		}
		server := httptest.NewTLSServer(http.HandlerFunc(respond))
		defer server.Close()
		n := fixture.Must(NewNode(server.URL, cert))(t)
		defer n.Close()
		_, err := n.Claim(t.Context())
		if err == nil || strings.Contains(err.Error(), "no node of the service") != isForeign {
			t.Errorf("foreign %v: %v", isForeign, err)
		}
	}
}

func TestAMemberWhoTrustsTheAuthorityPassesTheGuard(t *testing.T) {
	authority, cert := newAuthority(t)
	s, o := followed(t)
	c := fixture.Must(client.New(client.Options{
		URL: s.serveCertified(authority), ServiceCert: cert, Expired: true,
	}))(t)
	defer c.Close()
	check := func(trusted []byte, shown *ruledService) error {
		g := &Guard{Memory: o.Dir, ServiceCert: trusted, Service: c}
		_, err := g.Check(t.Context(), &client.ServiceInfo{Status: "Open", Certificate: string(shown.ServiceCert)})
		return err
	}
	next := s.recovered()
	fixture.Check(t, check(cert, s))
	fixture.Fails(t, check(cert, next), witness.ErrUnproven)
	fixture.Fails(t, check(slices.Concat(cert, next.ServiceCert), s), "of several services")
}
