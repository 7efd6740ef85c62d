package boot

import (
	"crypto/rand"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/node/cluster"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestWhatANodeJoinsIsVerified(t *testing.T) {
	valid := keys.ValidForDays(time.Now(), 1)
	old, service, stranger := pki.Service(t, valid), pki.Service(t, valid), pki.Service(t, valid)
	authority := keys.Issuer{Key: pki.Key(t)}
	authority.Cert = pki.Parse(t,
		fixture.Must(keys.AuthorityCert(rand.Reader, authority.Key, valid))(t))
	certify := func(s *pki.Identity) []byte {
		return fixture.Must(keys.CertifyService(rand.Reader, s.Cert, authority))(t)
	}
	node := service.Endorse(t, pki.Key(t), valid)
	evidence := func(program string, key *keys.PrivateKey) *attest.Evidence {
		p := fixture.Must(virtual.New(strings.NewReader(program)))(t)
		return fixture.Must(p.Attest(attest.BindKey(key.SPKI())))(t)
	}
	verifier := cluster.Verifiers(attest.FormatVirtual, time.Now)
	state := kv.NewMemory()
	defer state.Close()
	tx := state.Begin()
	claims := fixture.Must(verifier.Verify(evidence("listed", node.Key)))(t)
	listed := fixture.Must(cluster.InitialTrust(claims, ""))(t)
	fixture.Check(t, listed.Write(tx))
	state.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
	tx.Release()

	open := func(chain ...*x509.Certificate) *response {
		return &response{Seen{Answer: Answer{
			Phase: statusPhases[tables.ServiceOpen], Service: service.Key.ID(),
			ServiceCert: string(service.PEM),
		}}, chain}
	}
	offer := func(of *pki.Identity, e *attest.Evidence, endorsement []byte) *response {
		r := open(node.Cert)
		r.Phase, r.Position.Service = Successor, of.Key.ID()
		if e != nil {
			r.Offer = &Offer{fixture.Must(attest.MarshalExtension(e))(t), string(endorsement)}
		}
		return r
	}
	good, certified := evidence("listed", node.Key), pki.Parse(t, certify(service))
	byService := pki.Parse(t, fixture.Must(keys.EndorseIdentity(rand.Reader, service.Cert,
		old.Issuer))(t))
	const foreign = "shows no descent"
	for name, c := range map[string]struct {
		trust trust
		r     *response
		fails string
	}{
		"the ledger's service":          {trust{service: service.Cert}, open(node.Cert), ""},
		"the operator's service":        {trust{named: []*x509.Certificate{node.Cert, service.Cert}}, open(node.Cert), ""},
		"the ledger's authority":        {trust{authority: authority.Cert}, open(node.Cert, certified), ""},
		"the operator's authority":      {trust{named: []*x509.Certificate{node.Cert, authority.Cert}}, open(node.Cert, certified), ""},
		"no endorsement":                {trust{service: old.Cert, authority: authority.Cert}, open(node.Cert), foreign},
		"another service's endorsement": {trust{authority: authority.Cert}, open(node.Cert, pki.Parse(t, certify(old))), foreign},
		"a service as authority":        {trust{named: []*x509.Certificate{old.Cert}}, open(node.Cert, byService), foreign},
		"no TLS":                        {trust{service: service.Cert}, open(), "no certificate"},
		"a stranger's node":             {trust{service: service.Cert}, open(stranger.Endorse(t, node.Key, valid).Cert), "no certificate"},
		"a successor":                   {trust{service: old.Cert}, offer(old, good, nil), ""},
		"of a certified service":        {trust{authority: authority.Cert}, offer(old, good, certify(old)), ""},
		"of an unknown service":         {trust{service: old.Cert, authority: authority.Cert}, offer(stranger, good, certify(old)), foreign},
		"without an offer":              {trust{service: old.Cert, named: []*x509.Certificate{node.Cert, service.Cert}}, offer(old, nil, nil), "does not vouch"},
		"of other code":                 {trust{service: old.Cert}, offer(old, evidence("other", node.Key), nil), "host data"},
		"with another key's evidence":   {trust{service: old.Cert}, offer(old, evidence("listed", pki.Key(t)), nil), "public key"},
	} {
		c.trust.begin, c.trust.evidence = state.Begin, verifier
		fixture.FailsOrNoError(t, c.trust.verify(c.r), c.fails, name)
	}
}
