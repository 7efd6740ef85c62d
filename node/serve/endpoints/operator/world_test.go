package operator

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/ledger/secret"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/serve/auth/policy"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/storage/capacity"
	"concordat/node/storage/scrub"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/pki"
)

var now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

type memLedger struct {
	frontend.Ledger
	store     *kv.Store
	isPrimary bool
	committed ledger.Seqno
	options   frontend.SubmitOptions // of the newest transaction
	lost      bool                   // an election comes before the commit
}

func (c *memLedger) WaitCommitted(context.Context, ledger.TxID) error {
	if c.lost {
		return errors.New("lost")
	}
	return nil
}

func (c *memLedger) TxStatus(ledger.TxID) string {
	if c.lost {
		return "Invalid"
	}
	return "Committed"
}

func (c *memLedger) Begin() *kv.Tx          { return c.store.Begin() }
func (c *memLedger) View() ledger.View      { return 2 }
func (c *memLedger) CanReplicate() bool     { return c.isPrimary }
func (c *memLedger) Last() ledger.TxID      { return c.store.Head() }
func (c *memLedger) Committed() ledger.TxID { return ledger.TxID{View: 2, Seqno: c.committed} }

func (c *memLedger) Submit(tx *kv.Tx, o frontend.SubmitOptions) (ledger.TxID, error) {
	defer tx.Release()
	c.options = o
	if !c.isPrimary {
		return ledger.TxID{}, refusal.ErrNotPrimary
	}
	return memory.Append(c.store, tx), nil
}

// fakeNode is the node under test, with all that the endpoints use.
type fakeNode struct {
	retired   bool
	Node      // methods that a test does not need panic
	id        string
	state     State
	primary   string
	addresses map[string]string // of the primary, by interface
	standing  membership.ConsensusStatus
	service   *membership.Service
	group     fakeGroup
	peers     any
	warnings  []certs.Warning
	stop      bool
	recovered [2]ledger.Seqno // done, target
	signed    ledger.Seqno
	startup   ledger.Seqno
	stranger  bool // a stranger began the recovery
	disks     capacity.Status
	copying   []string
	fakeHealth
}

func (p *fakeNode) ID() string                           { return p.id }
func (p *fakeNode) State() State                         { return p.state }
func (p *fakeNode) IsRetired() bool                      { return p.retired }
func (p *fakeNode) PrimaryID() (string, bool)            { return p.primary, p.primary != "" }
func (p *fakeNode) Standing() membership.ConsensusStatus { return p.standing }
func (p *fakeNode) RecoveryCodeTrusted() bool            { return !p.stranger }
func (p *fakeNode) RecoveryProgress() (done, target ledger.Seqno) {
	return p.recovered[0], p.recovered[1]
}
func (p *fakeNode) Service() *membership.Service         { return p.service }
func (p *fakeNode) Group() membership.Group              { return p.group }
func (p *fakeNode) PeerMetrics() any                     { return p.peers }
func (p *fakeNode) CertificateWarnings() []certs.Warning { return p.warnings }
func (p *fakeNode) NodeAddress() string                  { return "127.0.0.1:100" }
func (p *fakeNode) Sessions() server.Metrics             { return server.Metrics{} }
func (p *fakeNode) StopNotice() bool                     { return p.stop }
func (p *fakeNode) Ready(string) bool                    { return true }
func (p *fakeNode) Primary(iface string) (string, bool) {
	a, ok := p.addresses[iface]
	return a, ok
}

type fakeGroup struct {
	joint bool
	ids   []uint64
}

func (g fakeGroup) Joint() bool        { return g.joint }
func (g fakeGroup) Has(id uint64) bool { return slices.Contains(g.ids, id) }

// world is a service with one node, as the endpoints see it.
type world struct {
	t      *testing.T
	ledger *memLedger
	node   *fakeNode
	front  *frontend.Frontend
	self   *machine
}

const host = "1912f82646eab5660fb154262516f4f4f0f9d2dc5444196e481229241f6615c3"

func newWorld(t *testing.T, status tables.ServiceStatus) *world {
	t.Helper()
	return newWorldOf(t, status, nil, nil)
}

// newWorldOf also takes files, and rules of the interfaces.
func newWorldOf(t *testing.T, status tables.ServiceStatus, files *FileStore,
	rules map[string]*frontend.InterfaceRules) *world {
	t.Helper()
	w := &world{t: t, ledger: &memLedger{store: memory.Store(t), isPrimary: true}}
	service := pki.Service(t, keys.ValidForDays(now, 90))
	secrets := &secret.Chain{}
	first := fixture.Must(secret.Generate(rand.Reader))(t)
	fixture.Check(t, secrets.Add(1, first, nil))
	w.self = newMachine(t, "127.0.0.1:100")
	id := w.self.key.ID()
	w.node = &fakeNode{
		id: id, state: PartOfNetwork, primary: id,
		addresses: map[string]string{"main": "primary.example:443"},
		standing: membership.ConsensusStatus{
			View: 2, Leadership: membership.Leader, Voters: []string{id},
		},
		service: &membership.Service{Key: service.Key, Secrets: secrets},
		group:   fakeGroup{ids: []uint64{raftID(id)}},
	}
	w.put(func(tx *kv.Tx) {
		fixture.Check(t, tables.Service.Put(tx,
			tables.ServiceInfo{Cert: string(service.PEM), Status: status}))
		fixture.Check(t, tables.VirtualMeasure.Put(tx, tables.VirtualMeasurement,
			tables.AllowedToJoin))
		tables.VirtualHosts.Put(tx, host, tables.Z8)
		w.self.trust(t, tx)
	})
	cfg := Config{
		Node: w.node, NodeCert: policy.Set{Now: func() time.Time { return now }}.NodeCert(),
		Joins: &membership.JoinHandler{
			Evidence: attest.Registry{attest.FormatVirtual: virtual.Verifier{}}, Rand: rand.Reader,
		},
		Now:   func() time.Time { return now },
		Files: files,
	}
	w.front = fixture.Must(frontend.New(frontend.Config{
		Actors: []frontend.Actor{
			{Name: "node", Exempt: true, Endpoints: Endpoints(cfg)}, {Name: "app"},
		},
		Ledger: func() frontend.Ledger {
			if w.ledger == nil {
				return nil
			}
			return w.ledger
		},
		Interfaces: rules, Topology: w.node, Log: fixture.Quiet,
	}))(t)
	return w
}

func raftID(id string) uint64 { r, _ := membership.RaftID(id); return r }

func (w *world) put(f func(tx *kv.Tx)) {
	w.ledger.committed = memory.Write(w.ledger.store, f).Seqno
}

func (w *world) change(id string, f func(row *tables.NodeInfo)) {
	w.put(func(tx *kv.Tx) {
		row, _, err := tables.Nodes.Get(tx, id)
		fixture.Check(w.t, err)
		f(&row)
		fixture.Check(w.t, tables.Nodes.Put(tx, id, row))
	})
}

// call makes a request over TLS with the certificate of m, or without one.
func (w *world) call(method, path string, m *machine, body []byte) *server.Response {
	return w.on("main", method, path, m, body)
}

func (w *world) get(path string) *server.Response { return w.call("GET", path, nil, nil) }

func (w *world) join(m *machine) *server.Response {
	return w.call("POST", "/node/join", m, m.request(w.t))
}

func (w *world) on(iface, method, path string, m *machine, body []byte) *server.Response {
	w.t.Helper()
	var der []byte
	if m != nil {
		der = m.cert.Raw
	}
	var resp server.Response
	resp.Reset()
	session := server.NewSession(&server.Interface{Name: iface}, "", der)
	w.front.Handle(context.Background(), session,
		&server.Request{Method: method, Target: path, Proto: "HTTP/1.1", Body: body}, &resp)
	return &resp
}

// expect checks the status and, unless it is "", the code or the whole body.
func (w *world) expect(r *server.Response, status int, body string) {
	w.t.Helper()
	var e struct{ Error struct{ Code string } }
	_ = json.Unmarshal(r.Body, &e)
	if r.Status != status || body != "" && e.Error.Code != body && string(r.Body) != body {
		w.t.Errorf("got %d %s\nwant %d %s", r.Status, r.Body, status, body)
	}
}

// expectGet expects the response to a GET.
func (w *world) expectGet(path string, status int, body string) {
	w.t.Helper()
	w.expect(w.get(path), status, body)
}

func (w *world) decode(path string, v any) { fixture.Decode(w.t, w.get(path).Body, v) }

// joiner is the address of the second node.
const joiner = "127.0.0.1:200"

// machine is a machine on which a node may start.
type machine struct {
	key  *keys.PrivateKey
	cert *x509.Certificate
	info tables.NodeInfo
}

var encryption []byte

func newMachine(t *testing.T, address string) *machine {
	t.Helper()
	key := pki.Key(t)
	pem := fixture.Must(keys.NodeSelfCert(rand.Reader, key, "CN=Node", nil,
		keys.ValidForDays(now, 7)))(t)
	cert := pki.Parse(t, pem)
	if encryption == nil {
		k := fixture.Must(keys.GenerateEncryptionKey(rand.Reader))(t)
		encryption = fixture.Must(k.PublicPEM())(t)
	}
	data := attest.BindKey(key.SPKI())
	quote := fixture.Must(jsondoc.Marshal(tables.VirtualQuote{
		HostData: host, Measurement: tables.VirtualMeasurement, ReportData: data[:],
	}))(t)
	return &machine{key: key, cert: cert, info: tables.NodeInfo{
		EncryptionPubKey: string(encryption),
		QuoteInfo:        tables.QuoteInfo{Format: tables.QuoteVirtual, Quote: quote},
		NodeToNodeInterface: jsondoc.Opaque(`{"bind_address":"` + address +
			`","published_address":"` + address + `"}`),
		RPCInterfaces: map[string]jsondoc.Opaque{"main": jsondoc.Opaque(`{"bind_address":"a:1","published_address":"b:2"}`)},
	}}
}

// trust writes the row of a trusted node.
func (m *machine) trust(t *testing.T, tx *kv.Tx) {
	row := m.info
	row.Status = tables.NodeTrusted
	fixture.Check(t, tables.Nodes.Put(tx, m.key.ID(), row))
}

func (m *machine) request(t *testing.T) []byte {
	t.Helper()
	return fixture.Must(membership.Encode(&m.info, nil))(t)
}

func (p *fakeNode) LastSigned() ledger.Seqno                   { return p.signed }
func (p *fakeNode) Disks() capacity.Status                     { return p.disks }
func (p *fakeNode) StartupSeqno() ledger.Seqno                 { return p.startup }
func (p *fakeNode) NodesStillCopying(context.Context) []string { return p.copying }

func (p *fakeNode) PollStorage(context.Context) []scrub.Report { return []scrub.Report{} }

func (p *fakeNode) ObserveBackup(_ context.Context, _, _ ledger.Seqno) error { return nil }

func (p *fakeNode) ObserveBackupJob(scrub.BackupJob) bool { return false }
func (p *fakeNode) ShownVeto() *boot.ShownVeto            { return nil }
func (p *fakeNode) Lineage() *lineage.Known               { return nil }
