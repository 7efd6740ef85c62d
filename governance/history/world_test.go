package history_test

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/auth"
	"concordat/governance/constitution"
	"concordat/governance/history"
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
)

var validity = keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365)

const (
	yes   = "export function vote (proposal, proposerId) { return true }"
	no    = "export function vote (proposal, proposerId) { return false }"
	throw = "export function vote (proposal, proposerId) { throw new Error('undecided') }"
)

type person struct {
	id   string
	key  *keys.PrivateKey
	cert []byte
}

// world is a service that writes a ledger. It is honest unless tamper is set.
type world struct {
	t       testing.TB
	engine  *governance.Engine
	store   *kv.Store
	tree    merkle.Frontier
	entries [][]byte
	view    ledger.View
	people  map[string]*person
	cert    string
	clock   uint64
	// previous is the certificate of the service before a recovery.
	previous string
	// request is the first node's request for a certificate, which may declare its features.
	request string
	secret  *secret.Secret
	// tamper changes the next transaction that is written.
	tamper func(ws ledger.WriteSet) ledger.WriteSet
}

// encryptionKey returns the same key for every member that has one, because making keys takes long.
var encryptionKey = sync.OnceValue(func() *keys.EncryptionKey {
	key, err := keys.GenerateEncryptionKey(rand.Reader)
	if err != nil {
		panic(err)
	}
	return key
})

type noFlags struct{}

func (noFlags) ForceChunk()    {}
func (noFlags) ForceSnapshot() {}

// newWorld returns a service before its first entry.
func newWorld(t testing.TB) *world {
	t.Helper()
	w := &world{
		t: t, tree: merkle.New(), people: map[string]*person{}, clock: 1_790_000_000, view: 2,
		store: kv.New(kv.NewMemBase(), kv.Options{}),
	}
	t.Cleanup(func() { _ = w.store.Close() })
	serviceKey := fixture.Must(keys.Generate(elliptic.P384(), rand.Reader))(t)
	w.cert = string(fixture.Must(keys.ServiceCert(rand.Reader, serviceKey,
		"CN=Service", validity))(t))
	w.secret = fixture.Must(secret.Generate(rand.Reader))(t)
	chain := &secret.Chain{}
	if err := chain.Add(1, w.secret, nil); err != nil {
		t.Fatal(err)
	}
	rekeys := &governance.Rekeys{Secrets: chain}
	w.store.OnApply(tables.EncryptedSecretsTable, rekeys.Applied)
	scripts := api.NewScripts()
	t.Cleanup(scripts.Close)
	w.engine = &governance.Engine{
		Scripts: scripts,
		Node: &governance.Node{ServiceKey: serviceKey, Secrets: chain, Rekeys: rekeys,
			Rand: rand.Reader, Now: func() time.Time {
				return validity.NotBefore
			}},
	}
	return w
}

// foundService makes a service with three active members.
func (w *world) foundService() {
	w.genesis()
	w.begin()
}

func (w *world) genesis() {
	box := encryptionKey()
	g := governance.Genesis{
		Constitution: constitution.Default(), Config: tables.ServiceConfig{RecoveryThreshold: 1},
		ServiceCert: w.cert, NodeID: strings.Repeat("a", 64),
		Trust: governance.Trust{
			VirtualMeasurement: tables.VirtualMeasurement, VirtualHostData: strings.Repeat("1", 64),
		},
		Node: tables.NodeInfo{
			EncryptionPubKey: string(fixture.Must(box.PublicPEM())(w.t)),
			Status:           tables.NodeTrusted,
			QuoteInfo:        tables.QuoteInfo{Format: tables.QuoteVirtual},

			CertificateSigningRequest: w.request,
		},
	}
	for i, name := range []string{"alice", "bob", "carol"} {
		p := w.addPerson(name)
		m := governance.FoundingMember{Name: name, CertPEM: string(p.cert)}
		if i == 0 {
			m.EncryptionKey = string(fixture.Must(box.PublicPEM())(w.t))
		}
		g.Members = append(g.Members, m)
	}
	w.commit(g.Write)
}

func (w *world) begin() {
	w.sign()
	for _, name := range []string{"alice", "bob", "carol"} {
		w.activate(name)
	}
	w.sign()
}

func (w *world) addPerson(name string) *person {
	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(), name, validity)
	if err != nil {
		w.t.Fatal(err)
	}
	w.people[name] = &person{
		id: keys.CertID(fixture.Must(keys.ParseCertPEM(cert))(w.t).Raw), key: key, cert: cert,
	}
	return w.people[name]
}

// commit runs f as one transaction and writes it.
func (w *world) commit(f func(tx *kv.Tx) error) {
	w.t.Helper()
	tx := w.store.Begin()
	defer tx.Release()
	if err := f(tx); err != nil {
		w.t.Fatal(err)
	}
	w.append(tx.WriteSet())
}

func (w *world) append(ws ledger.WriteSet) {
	if tamper := w.tamper; tamper != nil {
		w.tamper = nil // it may append entries of its own
		ws = tamper(ws)
	}
	id := ledger.TxID{View: w.view, Seqno: uint64(len(w.entries)) + 1}
	raw, _, leaf, err := ledger.AppendEntry(nil, id, 0, ledger.Digest{}, ws, w.secret)
	if err != nil {
		w.t.Fatal(err)
	}
	w.store.Apply(id, ws)
	w.entries = append(w.entries, raw)
	w.tree.Append(leaf)
}

func (w *world) sign() {
	w.commit(func(tx *kv.Tx) error {
		return tables.Signatures.Put(tx, tables.Signature{
			Root: w.tree.Root().Hex(), Sig: []byte{0},
		})
	})
}

// authenticate authenticates a member's request, as a node does.
func (w *world) authenticate(tx *kv.Tx, name, messageType, proposal string,
	payload []byte) *auth.Request {
	w.t.Helper()
	p := w.people[name]
	w.clock++
	body := fixture.Must(cose.SignGov(rand.Reader, p.key,
		cose.RequestHeader{Kid: p.id, Type: messageType, CreatedAt: w.clock, ProposalID: proposal},
		payload))(w.t)
	contentType := auth.ContentType
	return fixture.Must(auth.Authenticate(tx, &contentType, body,
		auth.Policy{Type: messageType}))(w.t)
}

func (w *world) activate(name string) {
	var digest string
	w.commit(func(tx *kv.Tx) (err error) {
		digest, err = governance.UpdateStateDigest(tx,
			w.authenticate(tx, name, cose.TypeStateDigest, "", nil))
		return err
	})
	payload := fixture.Must(jsondoc.Marshal(map[string]string{"stateDigest": digest}))(w.t)
	w.commit(func(tx *kv.Tx) error {
		return w.engine.Ack(tx, w.authenticate(tx, name, cose.TypeAck, "", payload))
	})
}

func (w *world) propose(name, text string) (id string) {
	w.commit(func(tx *kv.Tx) error {
		p, err := w.engine.Propose(context.Background(), tx, w.tree.Root(),
			w.authenticate(tx, name, cose.TypeProposal, "", []byte(text)), noFlags{})
		if p != nil {
			id = p.ID
		}
		return err
	})
	return id
}

func (w *world) vote(name, proposal, ballot string) {
	payload := fixture.Must(jsondoc.Marshal(map[string]string{"ballot": ballot}))(w.t)
	w.commit(func(tx *kv.Tx) error {
		_, err := w.engine.Vote(context.Background(), tx,
			w.authenticate(tx, name, cose.TypeBallot, proposal, payload), proposal, noFlags{})
		return err
	})
}

func (w *world) withdraw(name, proposal string) {
	w.commit(func(tx *kv.Tx) error {
		_, err := w.engine.Withdraw(tx,
			w.authenticate(tx, name, cose.TypeWithdrawal, proposal, nil), proposal)
		return err
	})
}

// addUser returns the text of a proposal.
func (w *world) addUser(name string) string {
	cert := fixture.Must(jsondoc.Marshal(string(w.addPerson(name).cert)))(w.t)
	return `{"actions":[{"name":"set_user","args":{"cert":` + string(cert) + `}}]}`
}

// history reads what the world wrote.
func (w *world) history(replay history.Replayer) ([]*history.Event, error) {
	return readAll(w.t, w.entries, replay)
}

func readAll(t testing.TB, entries [][]byte,
	replay history.Replayer) (events []*history.Event, err error) {
	t.Helper()
	r := history.New(replay)
	for _, raw := range entries {
		e := fixture.Must(ledger.ParseEntry(raw))(t)
		ev, err := r.Entry(context.Background(), e)
		if err != nil {
			return events, err
		}
		if ev != nil {
			events = append(events, ev)
		}
	}
	return events, nil
}

// set returns a write set with one row changed. nil removes it.
func set(ws ledger.WriteSet, table, key string, value []byte) ledger.WriteSet {
	out := slices.Clone(ws)
	i := slices.IndexFunc(out, func(m ledger.MapWrites) bool { return m.Name == table })
	if i < 0 {
		out = append(out, ledger.MapWrites{Name: table})
		slices.SortFunc(out, func(a, b ledger.MapWrites) int {
			return strings.Compare(a.Name, b.Name)
		})
		i = slices.IndexFunc(out, func(m ledger.MapWrites) bool { return m.Name == table })
	}
	m := ledger.MapWrites{Name: table}
	for _, w := range out[i].Writes {
		if string(w.Key) != key {
			m.Writes = append(m.Writes, w)
		}
	}
	for _, k := range out[i].Removes {
		if string(k) != key {
			m.Removes = append(m.Removes, k)
		}
	}
	if value == nil {
		m.Removes = append(m.Removes, []byte(key))
		slices.SortFunc(m.Removes, func(a, b []byte) int {
			return strings.Compare(string(a), string(b))
		})
	} else {
		m.Writes = append(m.Writes, ledger.Write{Key: []byte(key), Value: value})
		slices.SortFunc(m.Writes, func(a, b ledger.Write) int {
			return strings.Compare(string(a.Key), string(b.Key))
		})
	}
	out[i] = m
	return out
}

// drop returns a write set without a table.
func drop(ws ledger.WriteSet, table string) ledger.WriteSet {
	return slices.DeleteFunc(slices.Clone(ws), func(m ledger.MapWrites) bool {
		return m.Name == table
	})
}

func edit(t testing.TB, ws ledger.WriteSet, id string,
	f func(*tables.ProposalInfo)) ledger.WriteSet {
	t.Helper()
	m, _ := ws.Map(tables.ProposalsInfoTable)
	for _, w := range m.Writes {
		if string(w.Key) == id || id == "" {
			var info tables.ProposalInfo
			if err := jsondoc.Unmarshal(w.Value, &info); err != nil {
				t.Fatal(err)
			}
			f(&info)
			return set(ws, tables.ProposalsInfoTable, string(w.Key),
				fixture.Must(jsondoc.Marshal(info))(t))
		}
	}
	t.Fatal("no such proposal in the entry")
	return nil
}
