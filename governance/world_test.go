package governance_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/auth"
	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// validity is the validity of every certificate in these tests.
var validity = keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365)

type person struct {
	name, id string
	key      *keys.PrivateKey
	cert     []byte
	box      *keys.EncryptionKey // nil for members without a share
}

func newPerson(t testing.TB, name string, withKey bool) *person {
	t.Helper()
	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), name, validity)
	fixture.Check(t, err)
	parsed := pki.Parse(t, cert)
	p := &person{name: name, id: keys.CertID(parsed.Raw), key: key, cert: cert}
	if withKey {
		p.box = boxOf(t, name)
	}
	return p
}

// newBox makes an encryption key of the size that CCF's tools use. Larger ones take long.
func newBox(t testing.TB) *keys.EncryptionKey {
	t.Helper()
	return fixture.Must(keys.GenerateEncryptionKeyWithSize(rand.Reader, 2048))(t)
}

var boxes sync.Map // by name: people have the same key in all tests

func boxOf(t testing.TB, name string) *keys.EncryptionKey {
	t.Helper()
	box, ok := boxes.Load(name)
	if !ok {
		box, _ = boxes.LoadOrStore(name, newBox(t))
	}
	return box.(*keys.EncryptionKey)
}

func (p *person) encryptionKey(t testing.TB) string {
	t.Helper()
	if p.box == nil {
		return ""
	}
	return string(fixture.Must(p.box.PublicPEM())(t))
}

// entry is one transaction of a world's ledger.
type entry struct {
	id     ledger.TxID
	writes ledger.WriteSet
	raw    []byte
}

// world is a service that consists only of its state, without consensus and without disk.
type world struct {
	t       testing.TB
	engine  *governance.Engine
	store   *kv.Store
	tree    merkle.Frontier
	ledger  []entry
	people  map[string]*person
	cert    string // of the service
	clock   uint64
	names   map[string]string // what to print instead of an id
	flags   flags
	chain   *secret.Chain
	view    ledger.View
	owners  map[string]bool // members that should get a full key
	console bytes.Buffer
	ctx     context.Context // of ballots; nil for one without end
}

func (w *world) context() context.Context { return cmp.Or(w.ctx, context.Background()) }

// flags counts the requests of actions.
type flags struct{ chunks, snapshots int }

func (f *flags) ForceChunk()    { f.chunks++ }
func (f *flags) ForceSnapshot() { f.snapshots++ }

// aliceAlone is a service with one member, who is active.
func aliceAlone(t *testing.T) *world { return newWorld(t).foundService(1, []string{"alice"}) }

// foundService founds the service, and makes all its members active.
func (w *world) foundService(threshold uint64, withKey []string, without ...string) *world {
	w.t.Helper()
	fixture.Check(w.t, w.genesis(threshold, withKey, without))
	w.sign()
	w.activate(w.t, slices.Concat(without, withKey)...)
	return w
}

func newWorld(t testing.TB) *world {
	t.Helper()
	serviceKey := pki.Key(t)
	cert := fixture.Must(keys.ServiceCert(rand.Reader, serviceKey, "CN=Test Service", validity))(t)
	first := fixture.Must(secret.Generate(rand.Reader))(t)
	w := &world{
		t: t, tree: merkle.New(), people: map[string]*person{}, cert: string(cert), clock: 1000,
		names: map[string]string{}, chain: &secret.Chain{}, view: 2, owners: map[string]bool{},
	}
	fixture.Check(t, w.chain.Add(1, first, nil))
	w.store = kv.NewMemory()
	rekeys := &governance.Rekeys{Secrets: w.chain}
	w.store.OnApply(tables.EncryptedSecretsTable, rekeys.Applied)
	w.engine = &governance.Engine{
		Scripts: api.NewScripts(),
		Node: &governance.Node{ServiceKey: serviceKey, Secrets: w.chain, Rekeys: rekeys,
			Rand: rand.Reader, Now: func() time.Time {
				return validity.NotBefore
			}},
		Log: func(_ slog.Level, tag, msg string) {
			fmt.Fprintf(&w.console, "[%s] %s\n", tag, msg)
		},
		ProposalIndex: new(governance.ProposalIndex),
	}
	w.store.OnApply(tables.ProposalsInfoTable, w.engine.ProposalIndex.Applied)
	w.store.OnRollback(w.engine.ProposalIndex.RolledBack)
	t.Cleanup(func() { _ = w.store.Close() })
	return w
}

// commit runs f as one transaction and appends its writes, as the frontend does. A failure leaves
// nothing, unless it says so.
func (w *world) commit(f func(tx *kv.Tx) error) error {
	tx := w.store.Begin()
	defer tx.Release()
	err := f(tx)
	var refused *governance.Error
	if err != nil && !(errors.As(err, &refused) && refused.KeepWrites) {
		return err
	}
	w.append(tx.WriteSet())
	return err
}

func (w *world) append(ws ledger.WriteSet) {
	if len(ws) == 0 {
		return
	}
	id := ledger.TxID{View: w.view, Seqno: uint64(len(w.ledger)) + 1}
	s, _ := w.chain.At(id.Seqno)
	raw, _, leaf, err := ledger.AppendEntry(nil, id, 0, ledger.Digest{}, ws, s)
	fixture.Check(w.t, err)
	w.store.Apply(id, ws)
	w.ledger = append(w.ledger, entry{id, ws, raw})
	w.tree.Append(leaf)
}

// sign appends a signature transaction, whose root members acknowledge.
func (w *world) sign() {
	fixture.Check(w.t, w.commit(func(tx *kv.Tx) error {
		return tables.Signatures.Put(tx, tables.Signature{
			Root: w.tree.Root().Hex(), Sig: []byte{0},
		})
	}))
}

func (w *world) person(name string) *person {
	p := w.people[name]
	if p == nil {
		w.t.Fatalf("nobody is called %s", name)
	}
	return p
}

// signAndAuthenticate signs a request as a client does, and authenticates it as the frontend does.
func (w *world) signAndAuthenticate(tx *kv.Tx, name, messageType string, at uint64, proposal string,
	payload []byte) (*auth.Request, error) {
	p := w.person(name)
	h := cose.RequestHeader{Kid: p.id, Type: messageType, CreatedAt: at, ProposalID: proposal}
	body := fixture.Must(cose.SignGov(rand.Reader, p.key, h, payload))(w.t)
	contentType := auth.ContentType
	policy := auth.Policy{
		Type: messageType, Active: messageType != cose.TypeAck &&
			messageType != cose.TypeStateDigest,
	}
	return auth.Authenticate(tx, &contentType, body, policy)
}

// request commits what f makes of a member's request.
func request[T any](w *world, name, messageType string, at uint64, proposal string, payload []byte,
	f func(*kv.Tx, *auth.Request) (T, error)) (result T, err error) {
	err = w.commit(func(tx *kv.Tx) error {
		req, err := w.signAndAuthenticate(tx, name, messageType, at, proposal, payload)
		if err == nil {
			result, err = f(tx, req)
		}
		return err
	})
	return result, err
}

// field returns a payload of one field.
func field(t testing.TB, name string, value any) []byte {
	return fixture.Must(jsondoc.Marshal(map[string]any{name: value}))(t)
}

func (w *world) propose(name string, at uint64, text string) (*governance.Proposal, error) {
	return request(w, name, cose.TypeProposal, at, "", []byte(text),
		func(tx *kv.Tx, req *auth.Request) (*governance.Proposal, error) {
			return w.engine.Propose(context.Background(), tx, w.tree.Root(), req, &w.flags)
		})
}

// proposeNext proposes a second later than the last time.
func (w *world) proposeNext(name, text string) (*governance.Proposal, error) {
	w.clock++
	return w.propose(name, w.clock, text)
}

// proposeAndVote makes a proposal, and members vote for it while it is open.
func (w *world) proposeAndVote(text string, voters ...string) (*governance.Proposal, error) {
	p, err := w.proposeNext("alice", text)
	for _, name := range voters {
		if err == nil && p.Info.State == tables.Open {
			p, err = w.vote(name, p.ID, yes)
		}
	}
	return p, err
}

func (w *world) vote(name, proposal, ballot string) (*governance.Proposal, error) {
	return request(w, name, cose.TypeBallot, w.clock, proposal, field(w.t, "ballot", ballot),
		func(tx *kv.Tx, req *auth.Request) (*governance.Proposal, error) {
			return w.engine.Vote(w.context(), tx, req, proposal, &w.flags)
		})
}

// voteAndExpect votes for a proposal, which must then be in a state.
func (w *world) voteAndExpect(name, proposal string,
	want tables.ProposalState) *governance.Proposal {
	w.t.Helper()
	p := fixture.Must(w.vote(name, proposal, yes))(w.t, name)
	if p.Info.State != want {
		w.t.Fatalf("after the vote of %s: %+v, want %s", name, p, want)
	}
	return p
}

func (w *world) withdraw(name, proposal string) (*governance.Proposal, error) {
	return request(w, name, cose.TypeWithdrawal, w.clock, proposal, nil,
		func(tx *kv.Tx, req *auth.Request) (*governance.Proposal, error) {
			return w.engine.Withdraw(tx, req, proposal)
		})
}

func (w *world) update(name string) (string, error) {
	return request(w, name, cose.TypeStateDigest, w.clock, "", nil, governance.UpdateStateDigest)
}

func (w *world) ack(name, digest string) error {
	payload := field(w.t, "stateDigest", digest)
	return w.commit(func(tx *kv.Tx) error {
		req, err := w.signAndAuthenticate(tx, name, cose.TypeAck, w.clock, "", payload)
		if err != nil {
			return err
		}
		return w.engine.Ack(tx, req)
	})
}

// genesis founds the service. Members with a key take part in recovery.
func (w *world) genesis(threshold uint64, withKey, without []string) error {
	g := governance.Genesis{
		Constitution: constitution.Development(),
		Config:       tables.ServiceConfig{RecoveryThreshold: threshold},
		ServiceCert:  w.cert,
		NodeID:       strings.Repeat("a", 64),
		Trust: governance.Trust{
			VirtualMeasurement: tables.VirtualMeasurement, VirtualHostData: strings.Repeat("1", 64),
		},
	}
	pem := fixture.Must(boxOf(w.t, "node0").PublicPEM())(w.t)
	g.Node = tables.NodeInfo{
		EncryptionPubKey: string(pem), Status: tables.NodeTrusted,
		QuoteInfo: tables.QuoteInfo{Format: tables.QuoteVirtual},
	}
	w.names[g.NodeID] = "node0"
	for i, name := range slices.Concat(withKey, without) {
		p := w.addPerson(name, i < len(withKey))
		m := governance.FoundingMember{
			Name: name, CertPEM: string(p.cert), EncryptionKey: p.encryptionKey(w.t),
		}
		if w.owners[name] {
			m.Role = tables.Owner
		}
		g.Members = append(g.Members, m)
	}
	return w.commit(g.Write)
}

// addPerson creates a person for the test. The service does not know this person yet.
func (w *world) addPerson(name string, withKey bool) *person {
	p := newPerson(w.t, name, withKey)
	w.people[name], w.names[p.id] = p, name
	return p
}

func (w *world) replaceIDsWithNames(s string) string {
	for _, id := range slices.Sorted(maps.Keys(w.names)) {
		s = strings.ReplaceAll(s, id, w.names[id])
	}
	return strings.ReplaceAll(s, w.cert, "SERVICE-CERT")
}

const (
	yes = "export function vote (proposal, proposerId) { return true }"
	no  = "export function vote (proposal, proposerId) { return false }"
)

// rowOf reads a table of one row.
func rowOf[T any](t testing.TB, tx *kv.Tx, get func(*kv.Tx) (T, bool, error)) T {
	t.Helper()
	row, _, err := get(tx)
	fixture.Check(t, err)
	return row
}

func quote(s string) string { return string(jsondoc.AppendString(nil, s)) }
