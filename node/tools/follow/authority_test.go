package follow

import (
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/verified"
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
	_, stranger := newAuthority(t)
	otherService := foundRuledService(t).followerOptions().ServiceCert
	for _, before := range [][]byte{nil, stranger, slices.Concat(otherService, stranger)} {
		testAuthorityReplacesNoCheck(t, before)
	}
}

// testAuthorityReplacesNoCheck trusts a file that has other certificates before the authority's.
func testAuthorityReplacesNoCheck(t *testing.T, before []byte) {
	authority, cert := newAuthority(t)
	s := foundRuledService(t)
	o := s.followerOptions()
	o.ServiceCert = slices.Concat(before, cert)
	fixture.Equal(t, approveOnce(t, o, nil, s).Verified, "", "before it is certified")
	s.commit(s.certify(authority, cert))
	fixture.Equal(t, approveOnce(t, o, nil, s).Verified, s.last.String())

	unapproved := s.recovered().open()
	unapproved.commit(unapproved.certify(authority, cert))
	next := s.recovered().open(1, 2)
	for _, c := range []struct{ source, verified *ruledService }{{unapproved, s}, {next, next}} {
		again, fresh := s.followerOptions(), s.followerOptions()
		again.ServiceCert, fresh.ServiceCert = o.ServiceCert, o.ServiceCert
		fixture.Check(t, os.CopyFS(again.Dir, os.DirFS(o.Dir)))
		fixture.Equal(t, approveOnce(t, again, nil, c.source).Verified, c.verified.last.String())
		fixture.Equal(t, approveOnce(t, fresh, nil, c.source).Verified, c.verified.last.String())
	}
}

func TestAChangeOfTrustOutlastsACrashAndALostState(t *testing.T) {
	first, cert := newAuthority(t)
	s := foundRuledService(t)
	o := s.commit(s.certify(first, cert)).followerOptions()
	o.ServiceCert, o.Sources = cert, []Source{s}
	f := fixture.Must(Open(t.Context(), o))(t)
	for range 2 {
		fixture.Check(t, f.CatchUp(t.Context()))
		fixture.Check(t, f.verifier.awaitSave())
		fixture.Equal(t, f.savedHead.Load(), f.Head())
		s.commit(s.certify(newAuthority(t)))
	}
	f.crash()
	fixture.Check(t, os.Remove(filepath.Join(o.Dir, macstore.Folder, macstore.StateName)))
	fixture.Equal(t, openFollower(t, o).Head().ID, f.Head().ID)
}

func TestOnlyAnAuthorityThatMembersReplacedIsRewritten(t *testing.T) {
	first, old := newAuthority(t)
	second, current := newAuthority(t)
	_, unknown := newAuthority(t)
	s := foundRuledService(t)
	o := s.commit(s.certify(first, old)).commit(s.certify(second, current)).followerOptions()
	o.Sources = []Source{s}
	f := caughtUp(t, o)
	update := func(content []byte) string {
		file := fixture.Save(t, "ca_cert.pem", content)
		w := rootWriter{Watcher: &Watcher{follower: f, opts: WatchOptions{AuthorityFile: file}}}
		fixture.Check(t, w.updateAuthorityFiles())
		return string(fixture.File(t, file))
	}
	fixture.Equal(t, update(old), string(old), "without a vote")
	f.verifier.VotedAuthority = string(current)
	f.verifier.publishHead()
	fixture.Equal(t, update(old), string(current))
	for _, kept := range [][]byte{unknown, s.ServiceCert, slices.Concat(old, unknown)} {
		fixture.Equal(t, update(kept), string(kept))
	}
}

func TestAFileFollowsAnOverlap(t *testing.T) {
	var certs, ids []string
	for range 3 {
		_, cert := newAuthority(t)
		certs, ids = append(certs, string(cert)), append(ids, verified.KeyID(cert))
	}
	former, next, third, now := certs[0], certs[1], certs[2], time.Now()
	s := resumeState{Authorities: ids[:2], VotedAuthority: next}
	s.VotedOverlap = &tables.FormerAuthority{
		Cert: former, Until: tables.Deadline(now.Format(time.RFC3339)),
	}
	after := now.Add(overlapMargin)
	fixture.Equal(t, s.dueAuthorities([]byte(former), now), former+next)
	fixture.Equal(t, s.dueAuthorities([]byte(former+next), now), "")
	fixture.Equal(t, s.dueAuthorities([]byte(next), now), "")
	fixture.Equal(t, s.dueAuthorities([]byte(former), after), next)
	fixture.Equal(t, s.dueAuthorities([]byte(next+former), after), next)
	fixture.Equal(t, s.dueAuthorities([]byte(former+third), after), "")

	s = resumeState{Authorities: ids, VotedAuthority: third} // an emergency
	fixture.Equal(t, s.dueAuthorities([]byte(former+next), now), third)
	fixture.Equal(t, s.dueAuthorities([]byte(third+former), now), "", "a person's own choice")
}

// serveCertified serves a node of a service that an authority has certified, and returns its URL.
// changes replace members of its responses.
func (s *ruledService) serveCertified(authority keys.Issuer, changes ...map[string]any) string {
	endorsement := fixture.Must(keys.CertifyService(rand.Reader, s.Cert, authority))(s)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, s.Node, "CN=Node", []keys.SAN{{IP: netip.MustParseAddr("127.0.0.1")}}))(s)
	node := fixture.Must(keys.EndorseNode(rand.Reader, csr,
		keys.Issuer{Key: s.Service, Cert: s.Cert}, keys.CertValidity(s.Cert)))(s)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter,
		r *http.Request) {
		if since, err := strconv.ParseUint(r.FormValue("since"), 10, 64); err == nil {
			_, _ = w.Write(fixture.Must(s.Entries(r.Context(), since, 0))(s))
			return
		}
		response := map[string]any{ // each route finds its members
			"service_certificate": string(s.ServiceCert), "ca_endorsement": string(endorsement),
			"service_status": "Open", "primary_id": s.Node.ID(), "ready": true,
			"current_service_create_txid": s.began.String(), "transaction_id": s.last.String(),
		}
		for _, change := range changes {
			maps.Copy(response, change)
		}
		_ = json.NewEncoder(w).Encode(response)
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
	fixture.Equal(t, verified.KeyID(claim.Service) == s.Service.ID() && claim.Open, true)

	status, speakers, err := n.fetchApprovals(t.Context(), s.Service.ID())
	fixture.Check(t, err)
	fixture.Equal(t, status.Ready && slices.Equal(speakers, []string{s.Node.ID()}), true, speakers)
	fixture.Equal(t, n.ProbePrimary(t.Context()).ID, s.Service.ID())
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
		g := &guard.Guard{Memory: o.Dir, ServiceCert: trusted, Service: c}
		_, err := g.Check(t.Context(), &client.ServiceInfo{Status: "Open", Certificate: string(shown.ServiceCert)})
		return err
	}
	next := s.recovered()
	fixture.Check(t, check(cert, s))
	fixture.Fails(t, check(cert, next), witness.ErrUnproven)
	fixture.Fails(t, check(slices.Concat(cert, next.ServiceCert), s), "of several services")
}
