package node

import (
	"crypto/rand"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/node/attest"
	"concordat/node/cluster"
	"concordat/node/cluster/recovery"
	"concordat/node/host/config"
	"concordat/node/serve/endpoints"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/serve/scheduler"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/pki"
)

var testStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// renewalFixture is the part of a node that follows the tables, without consensus.
type renewalFixture struct {
	*testing.T
	*Node
	service keys.Issuer
}

func newRenewalFixture(t *testing.T) *renewalFixture {
	t.Helper()
	f := &renewalFixture{T: t, service: pki.Service(t, keys.ValidForDays(testStart, 90)).Issuer}
	id := &nodeIdentity{node: pki.Key(t)}
	f.Node = &Node{
		opts: Options{Config: &config.Node{}, Log: fixture.Quiet,
			Now: func() time.Time {
				return testStart
			}, Random: rand.Reader},
		id: id, state: memory.Store(t),
		secrets: &secret.Chain{}, signer: &rootSigner{},
		endpoints: &endpoints.Set{
			Frontend: &frontend.Frontend{}, Scheduler: scheduler.New(scheduler.Config{}),
		},
		server:   server.NewServer(server.Config{}),
		index:    &index.Index{},               // no application declares a map
		rekeyer:  cluster.NewRekeyer(nil, nil), // never runs
		recovery: recovery.New(recovery.Config{}),
	}
	f.opts.Config.NodeCertificate.Subject,
		f.opts.Config.Command.Start.ServiceSubject = "CN=Node", "CN=Service"
	f.rekeys = &governance.Rekeys{Secrets: f.secrets}
	f.cluster = fixture.Must(cluster.New(cluster.Config{ // there are no other nodes
		Key: id.node, Evidence: &attest.Evidence{Format: attest.FormatVirtual, Quote: []byte("{}")},
		Window: keys.ValidForDays(testStart, 1), Random: rand.Reader,
		Ledger: f.currentReplica, Now: f.opts.Now, Log: f.opts.Log,
	}))(t)
	t.Cleanup(func() { _ = f.cluster.Close() })
	f.certificates = &certManager{
		id: id, signer: f.signer, server: f.server, random: rand.Reader, now: time.Now,
		options: func() (identityOptions, error) { return f.opts.identityOptions(nil) },
		fatal:   func(err error) { t.Error(err) },
	}
	f.registerHooks()
	id.selfSigned = fixture.Must(keys.NodeSelfCert(rand.Reader, id.node, "CN=Node", nil,
		keys.ValidForDays(testStart, 1)))(t)
	fixture.Check(t, f.certificates.serveSelfSigned(id.selfSigned))
	id.csr = fixture.Must(keys.NodeCSR(rand.Reader, id.node, "CN=Node", nil))(t)
	return f
}

// endorse sequences a certificate for the node, valid for some days, and returns it.
func (f *renewalFixture) endorse(days int) string {
	f.Helper()
	pem := fixture.Must(keys.EndorseNode(rand.Reader, f.id.csr, f.service,
		keys.ValidForDays(testStart, days)))(f.T)
	memory.Write(f.state, func(tx *kv.Tx) { tables.EndorsedCerts.Put(tx, f.ID(), pem) })
	return string(pem)
}

// validityDays returns the validity of a certificate in days.
func (f *renewalFixture) validityDays(pem string) int {
	f.Helper()
	cert := pki.Parse(f.T, pem)
	return int((cert.NotAfter.Sub(cert.NotBefore) + time.Second) / (24 * time.Hour))
}

// TestRenewalTakesEffectInSteps: signatures show a certificate once it is sequenced,
// clients see it once it is committed, and the self-signed one follows, except the
// first time.
func TestRenewalTakesEffectInSteps(t *testing.T) {
	f := newRenewalFixture(t)
	wants := func(when, signs string, gov bool, self int) {
		t.Helper()
		if got := string(f.signer.endorsed.newest()); got != signs {
			t.Errorf("%s: signatures show a certificate of %d days, want %d", when,
				f.validityDays(got), f.validityDays(signs))
		}
		got := f.validityDays(*f.certificates.selfSigned.Load())
		if f.certificates.endorsed.Load() != gov || got != self {
			t.Errorf("%s: governance open %v, self-signed certificate of %d days; want %v, %d",
				when, f.certificates.endorsed.Load(), got, gov, self)
		}
	}
	first := f.endorse(10)
	wants("sequenced", first, false, 1)
	f.state.Commit(1)
	wants("committed", first, true, 1)
	second := f.endorse(20)
	wants("renewal sequenced", second, true, 1)
	f.state.Commit(2)
	wants("renewal committed", second, true, 20)
}

// Signatures no longer show a certificate that an election undid. Auditors accept only certificates
// that the ledger has.
func TestRenewalRolledBack(t *testing.T) {
	f := newRenewalFixture(t)
	kept := f.endorse(10)
	f.state.Commit(1)
	if undone := f.endorse(20); string(f.signer.endorsed.newest()) != undone {
		t.Fatal("signatures do not show the newest certificate")
	}
	f.state.Rollback(1)
	if got := string(f.signer.endorsed.newest()); got != kept {
		t.Errorf("signatures show a certificate of %d days, which is on no ledger",
			f.validityDays(got))
	}
	fixture.Equal(t, f.validityDays(*f.certificates.selfSigned.Load()), 1,
		"days of the self-signed certificate")
}

// The hook of a rollback remembers what was served before. It must not read the state.
func TestTheAuthorityIsRolledBack(t *testing.T) {
	f := newRenewalFixture(t)
	certify := func(cert string) {
		memory.Write(f.state, func(tx *kv.Tx) {
			tx.Map(tables.AuthorityTable).Put(tables.Z8, []byte(`{"service_cert":"`+cert+`"}`))
		})
	}
	serves := func(want string) {
		t.Helper()
		fixture.Equal(t, f.certificates.chain.authority, want)
	}
	certify("never committed")
	f.state.Rollback(0)
	serves("")
	certify("first")
	certify("second")
	certify("third")
	memory.Write(f.state, func(tx *kv.Tx) { tx.Map(tables.AuthorityTable).Delete(tables.Z8) })
	f.state.Commit(2)
	serves("")
	f.state.Rollback(3)
	serves("third")
	f.state.Rollback(2)
	serves("second")
	fixture.Equal(t, len(f.certificates.authority.certs), 1, "certificates kept")
}

// A root is signed while later transactions are applied. Their certificates are not for it.
func TestRenewalOvertakesASignature(t *testing.T) {
	f := newRenewalFixture(t)
	f.signer.random, f.signer.node = rand.Reader, f.id.node
	daysAt := func(seqno ledger.Seqno) int {
		signed := fixture.Must(f.signer.SignNode(ledger.Digest{1}, ledger.TxID{Seqno: seqno}))(t)
		return f.validityDays(signed.CertPEM)
	}
	f.endorse(10)
	memory.Write(f.state, func(tx *kv.Tx) { tables.EndorsedCerts.Put(tx, "another", nil) })
	f.endorse(20)
	f.endorse(30)
	f.state.Commit(1)
	fixture.Equal(t, daysAt(2), 10, "days in a signature before two renewals")
	fixture.Equal(t, daysAt(5), 30, "days in a signature after them")
	f.state.Commit(4)
	fixture.Equal(t, daysAt(5), 30, "days once they are committed")
	fixture.Equal(t, len(f.signer.endorsed.certs), 1, "certificates kept")
}
