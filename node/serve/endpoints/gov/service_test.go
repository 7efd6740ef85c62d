package gov_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/refusal"
	"concordat/ledger/secret"
	"concordat/node/serve/endpoints/gov"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/pki"
)

// Names of node and host in the recorded service.
const (
	recordedNode = "7964b868dcd407bb0786c0f257e8b2c4cd482ac134e4daa839ff34704d12fb9d"
	recordedHost = "84f12c936e7955c5aa6750cdcbb96abd77289614554700c9e1ec93d075283481"
)

// signer is an identity of the recordings.
type signer struct {
	id        string
	cert, enc string
	key       *keys.PrivateKey
}

// service is governance with the real pipeline, on a ledger without consensus and disk: every
// transaction commits at once.
type service struct {
	t      *testing.T
	store  *kv.Store
	tree   merkle.Frontier
	last   ledger.TxID
	front  *frontend.Frontend
	people map[string]*signer
	cert   string
	engine *governance.Engine
	// submitted runs before a transaction is sequenced, with its writes.
	submitted func(ledger.WriteSet)
	refuse    error      // error of Submit
	mu        sync.Mutex // as consensus has one
}

// newService founds a service, in which some members are active.
func newService(t *testing.T, active ...string) *service {
	t.Helper()
	key := pki.Key(t)
	days := keys.ValidForDays(time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC), 90)
	cert := fixture.Must(keys.ServiceCert(rand.Reader, key, "CN=Transcript Service", days))(t)
	first := fixture.Must(secret.Generate(rand.Reader))(t)
	chain := &secret.Chain{}
	fixture.Check(t, chain.Add(1, first, nil))
	s := &service{
		t: t, tree: merkle.New(), people: identities(t), cert: string(cert),
		store: memory.Store(t),
	}
	rekeys := &governance.Rekeys{Secrets: chain}
	s.store.OnApply(tables.EncryptedSecretsTable, rekeys.Applied)
	engine := &governance.Engine{
		Scripts: api.NewScripts(),
		Node: &governance.Node{ServiceKey: key, Secrets: chain, Rekeys: rekeys, Rand: rand.Reader,
			Now: func() time.Time {
				return days.NotBefore.AddDate(0, 0, 30)
			}},
	}
	s.engine = engine
	s.found(key, cert, days)
	s.serve(append(gov.New(engine, nil).Endpoints(), apiEndpoint()))
	for _, name := range active {
		s.activate(name)
	}
	return s
}

// serve puts these endpoints below /gov.
func (s *service) serve(endpoints []frontend.Endpoint) {
	s.front = fixture.Must(frontend.New(frontend.Config{
		Actors: []frontend.Actor{{Name: "gov", Endpoints: endpoints}, {Name: "app"},
			{Name: "node"}},
		Ledger: func() frontend.Ledger { return s }, Log: fixture.Quiet,
	}))(s.t)
}

func identities(t *testing.T) map[string]*signer {
	t.Helper()
	var file struct {
		Files map[string]string `json:"files"`
	}
	fixture.JSON(t, &file, "http-transcripts", "identities.json")
	people := map[string]*signer{}
	for _, name := range []string{
		"member0", "member1", "member2", "member3", "member4", "user0", "user1", "user_expired",
		"user_future", "stranger",
	} {
		cert := fixture.Must(keys.ParseCertPEM([]byte(file.Files[name+"_cert.pem"])))(t, name)
		key := fixture.Must(keys.ParsePrivateKeyPEM([]byte(file.Files[name+"_privk.pem"])))(t, name)
		people[name] = &signer{
			id: keys.CertID(cert.Raw), cert: file.Files[name+"_cert.pem"],
			enc: file.Files[name+"_enc_pubk.pem"], key: key,
		}
	}
	return people
}

// found starts the service with the configuration of the recorded one.
func (s *service) found(key *keys.PrivateKey, cert []byte, days keys.Validity) {
	node := pki.Key(s.t)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, node, "CN=CCF Node",
		[]keys.SAN{keys.HostSAN("127.0.0.1")}))(s.t)
	issuer := pki.Parse(s.t, cert)
	endorsed := fixture.Must(keys.EndorseNode(rand.Reader, csr,
		keys.Issuer{Key: key, Cert: issuer}, days))(s.t)
	box := fixture.Must(keys.GenerateEncryptionKeyWithSize(rand.Reader, 2048))(s.t)
	pem := fixture.Must(box.PublicPEM())(s.t)

	g := governance.Genesis{
		Constitution: founding, ServiceCert: s.cert, NodeID: recordedNode,
		EndorsedCert: string(endorsed),
		Config: tables.ServiceConfig{
			RecoveryThreshold: 2, MaximumNodeCertificateValidityDays: new(uint64(365)),
			MaximumServiceCertificateValidityDays: new(uint64(100)),
		},
		ServiceData: jsondoc.Opaque(`{"name":"transcript service","nested":{"a":[1,2,3]}}`),
		Trust: governance.Trust{
			VirtualMeasurement: tables.VirtualMeasurement, VirtualHostData: recordedHost,
		},
		Node: tables.NodeInfo{
			CertificateSigningRequest: string(csr), EncryptionPubKey: string(pem),
			Status: tables.NodeTrusted, NodeData: jsondoc.Opaque(`{"n":0,"node_name":"n0"}`),
			QuoteInfo:     tables.QuoteInfo{Format: tables.QuoteVirtual, Quote: quote(s.t)},
			RPCInterfaces: interfaces(s.t),
		},
	}
	for _, name := range []string{"member0", "member1", "member2"} {
		p := s.people[name]
		m := governance.FoundingMember{Name: name, CertPEM: p.cert, EncryptionKey: p.enc}
		if name == "member0" {
			m.Data = jsondoc.Opaque(`{"is_operator":true,"name":"zero"}`)
		}
		g.Members = append(g.Members, m)
	}
	tx := s.store.Begin()
	fixture.Check(s.t, g.Write(tx))
	fixture.Must(s.Submit(tx, frontend.SubmitOptions{}))(s.t)
}

func quote(t *testing.T) []byte {
	t.Helper()
	digest := sha256.Sum256([]byte("node key"))
	return fixture.Must(jsondoc.Marshal(tables.VirtualQuote{
		HostData: recordedHost, Measurement: tables.VirtualMeasurement, ReportData: digest[:],
	}))(t)
}

func interfaces(t *testing.T) map[string]jsondoc.Opaque {
	t.Helper()
	var config struct {
		Network struct {
			Interfaces map[string]jsondoc.Opaque `json:"rpc_interfaces"`
		} `json:"network"`
	}
	fixture.JSON(t, &config, "http-transcripts", "config-n0.json")
	return config.Network.Interfaces
}

func (s *service) currentCert() string {
	tx := s.store.Begin()
	defer tx.Release()
	info, _, err := tables.Service.Get(tx)
	fixture.Check(s.t, err)
	return info.Cert
}

func (s *service) sign(t *testing.T, name, messageType string, at uint64, proposal,
	payload string) []byte {
	t.Helper()
	p := s.people[name]
	return fixture.Must(cose.SignGov(rand.Reader, p.key,
		cose.RequestHeader{Kid: p.id, Type: messageType, CreatedAt: at, ProposalID: proposal},
		[]byte(payload)))(t)
}

func (s *service) call(method, target string, body []byte,
	headers map[string]any) *server.Response {
	req := &server.Request{Method: method, Target: target, Body: body}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		req.Fields = append(req.Fields, server.Field{Name: name, Value: fmt.Sprint(headers[name])})
	}
	return s.handle(context.Background(), nil, req)
}

func (s *service) handle(ctx context.Context, cert []byte, req *server.Request) *server.Response {
	var resp server.Response
	resp.Reset()
	req.Proto = "HTTP/1.1"
	s.front.Handle(ctx, server.NewSession(&server.Interface{Name: "main"}, "", cert), req, &resp)
	return &resp
}

const version = "?api-version=2024-07-01"

func (s *service) get(target string) *server.Response { return s.call("GET", target, nil, nil) }

// expect checks the status of a response, and parts of its body.
func (s *service) expect(r *server.Response, status int, parts ...string) {
	s.t.Helper()
	if r.Status != status {
		s.t.Errorf("%d %.300s, want %d", r.Status, r.Body, status)
	}
	fixture.Contains(s.t, r.Body, parts...)
}

// decode reads a response that is a success.
func (s *service) decode(r *server.Response, v any) {
	s.t.Helper()
	s.expect(r, 200)
	fixture.Decode(s.t, r.Body, v)
}

// The other methods are those of frontend.Ledger.

func (s *service) Begin() *kv.Tx { return s.store.Begin() }

func (s *service) BeginWithRoot(context.Context) (*kv.Tx, ledger.Digest, error) {
	return s.store.Begin(), s.tree.Root(), nil
}

// Submit lets a signature transaction follow every transaction.
func (s *service) Submit(tx *kv.Tx, _ frontend.SubmitOptions) (ledger.TxID, error) {
	defer tx.Release()
	if s.submitted != nil {
		s.submitted(tx.WriteSet())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuse != nil {
		return ledger.TxID{}, s.refuse
	}
	if s.store.Conflicts(tx) {
		return ledger.TxID{}, refusal.ErrConflict
	}
	id := s.append(tx.WriteSet())
	sig := s.store.Begin()
	defer sig.Release()
	if err := tables.Signatures.Put(sig, tables.Signature{
		Root: s.tree.Root().Hex(), Sig: []byte{0},
	}); err != nil {
		return id, err
	}
	s.append(sig.WriteSet())
	return id, nil
}

func (s *service) append(ws ledger.WriteSet) ledger.TxID {
	s.last = ledger.TxID{View: 2, Seqno: s.last.Seqno + 1}
	s.store.Apply(s.last, ws)
	s.tree.Append(sha256.Sum256(ledger.AppendMaps(nil, ws, true)))
	return s.last
}

func (s *service) TxStatus(id ledger.TxID) string {
	if id.View == 2 && id.Seqno <= s.last.Seqno {
		return "Committed"
	}
	return "Unknown"
}

func (s *service) Committed() ledger.TxID { return s.last }

func (s *service) Last() ledger.TxID { return s.last }

func (s *service) View() ledger.View { return 2 }

func (s *service) ViewHistory() []ledger.Seqno { return []ledger.Seqno{1, 1} }

func (s *service) WaitCommitted(context.Context, ledger.TxID) error { return nil }

func (s *service) ReadIndex(context.Context) (ledger.Seqno, error) {
	return s.Committed().Seqno, nil
}

func (s *service) CanReplicate() bool { return true }

// founding is the default constitution without its test of roots: the recorded CA bundle has a
// certificate that is not marked as an authority.
var founding = strings.Replace(constitution.Development(),
	`checkRoots(args.cert_bundle, "cert_bundle");`, "", 1)
