package founding

import (
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/tests/fixture"
)

// entry has rows by table and key. Bytes are stored as they are, and all else as JSON.
type entry map[string]map[string]any

const single = ledger.SingleKey

func (e entry) writes(t *testing.T) (ws ledger.WriteSet) {
	for _, table := range slices.Sorted(maps.Keys(e)) {
		m := ledger.MapWrites{Name: table}
		for _, key := range slices.Sorted(maps.Keys(e[table])) {
			value, ok := e[table][key].([]byte)
			if !ok {
				value = fixture.Must(json.Marshal(e[table][key]))(t)
			}
			m.Writes = append(m.Writes, ledger.Write{Key: []byte(key), Value: value})
		}
		ws = append(ws, m)
	}
	return ws
}

func nodeRow(o cardHolder, status tables.NodeStatus) tables.NodeInfo {
	return tables.NodeInfo{
		Operator: o.operatorID(), Status: status,
		QuoteInfo: tables.QuoteInfo{Format: tables.QuoteVirtual},
	}
}

func memberRow(name string, status tables.MemberStatus) tables.MemberInfo {
	return tables.MemberInfo{Status: status, MemberData: []byte(`{"name":"` + name + `"}`)}
}

// genesis returns the first entry that newCharter describes.
func genesis(t *testing.T) entry {
	alice, bob, _ := people(t)
	a, b, c := alice.MemberID(), bob.MemberID(), newCharter(t)
	return entry{
		tables.Members.Name: {
			a: memberRow("alice", tables.MemberAccepted), b: memberRow("bob", tables.MemberAccepted),
		},
		tables.MemberCerts.Name:      {a: []byte(alice.MemberCert), b: []byte(bob.MemberCert)},
		tables.MemberKeys.Name:       {a: []byte(alice.RecoveryKey), b: []byte(bob.RecoveryKey)},
		tables.ConstitutionText.Name: {single: testConstitution},
		tables.Config.Name:           {single: tables.ServiceConfig{RecoveryThreshold: 2}},
		tables.VirtualMeasure.Name:   {c.Code.Measurement: tables.AllowedToJoin},
		tables.VirtualHosts.Name:     {c.Code.HostData: []byte(single)},
		tables.Seating.Name:          {single: tables.SeatingRecord{Seats: 2}},
		tables.VacantSeats.Name:      {"b": tables.VacantSeat{Operator: bob.operatorID()}},
		tables.Nodes.Name:            {"n0": nodeRow(alice, tables.NodeTrusted)},
		tables.Service.Name:          {single: tables.ServiceInfo{Cert: "cert", Status: tables.ServiceOpening}},
	}
}

func TestGenesisDiffers(t *testing.T) {
	alice, bob, eve := people(t)
	owner := memberRow("alice", tables.MemberAccepted)
	owner.RecoveryRole = tables.Owner
	for _, c := range []struct {
		want, table, key string
		row              any
	}{
		{"3 members", tables.Members.Name, eve.MemberID(), memberRow("eve", tables.MemberAccepted)},
		{"bob is no member", tables.MemberCerts.Name, bob.MemberID(), []byte(eve.MemberCert)},
		{"another recovery key for bob", tables.MemberKeys.Name, bob.MemberID(), []byte(eve.RecoveryKey)},
		{"recovery role", tables.Members.Name, alice.MemberID(), owner},
		{"member data", tables.Members.Name, bob.MemberID(), memberRow("eve", tables.MemberAccepted)},
		{"another constitution", tables.ConstitutionText.Name, single, testConstitution + " "},
		{"threshold is 1", tables.Config.Name, single, tables.ServiceConfig{RecoveryThreshold: 1}},
		{"other limits", tables.Config.Name, single, object{"recovery_threshold": 2, "maximum_node_certificate_validity_days": 9}},
		{"other code", tables.VirtualHosts.Name, "00", []byte(single)},
		{"other code", tables.CodeIDs.Name, "00", tables.AllowedToJoin},
		{"other code", tables.IntelTCB.Name, "OutOfDate", tables.AcceptedTCB{}},
		{"its seats", tables.VacantSeats.Name, "b", tables.VacantSeat{Operator: eve.operatorID()}},
		{"its seats", tables.VacantSeats.Name, "e", tables.VacantSeat{Operator: alice.operatorID()}},
		{"its seats", tables.Seating.Name, single, tables.SeatingRecord{}},
		{"no seat", tables.Nodes.Name, "n0", nodeRow(eve, tables.NodeTrusted)},
	} {
		e := genesis(t)
		if e[c.table] == nil {
			e[c.table] = map[string]any{}
		}
		e[c.table][c.key] = c.row
		err := newRecord(newCharter(t)).apply(e.writes(t))
		fixture.Fails(t, err, ErrMismatch, c.want)
		fixture.Fails(t, err, c.want)
	}
}

func begun(t *testing.T) *record {
	r := newRecord(newCharter(t))
	fixture.Check(t, r.apply(genesis(t).writes(t)))
	return r
}

func proposal(id string, text []byte, state tables.ProposalState) entry {
	e := entry{tables.ProposalsInfo.Name: {id: tables.ProposalInfo{State: state}}}
	if text != nil {
		e[tables.Proposals.Name] = map[string]any{id: text}
	}
	return e
}

func opening(e entry) entry {
	e[tables.Service.Name] = map[string]any{single: tables.ServiceInfo{Status: tables.ServiceOpen}}
	e[tables.Authority.Name] = map[string]any{single: tables.AuthorityCerts{Cert: "authority"}}
	return e
}

func TestRecordOfAFounding(t *testing.T) {
	alice, bob, eve := people(t)
	r := begun(t)
	apply := func(e entry) { fixture.Check(t, r.apply(e.writes(t))) }
	fixture.Equal(t, r.missing(), "alice to run `concordat follow`, and bob to run `concordat join`")
	apply(entry{tables.Members.Name: {
		alice.MemberID(): memberRow("alice", tables.MemberActive),
		bob.MemberID():   memberRow("bob", tables.MemberActive),
	}})
	apply(entry{tables.Nodes.Name: {
		"n1": nodeRow(bob, tables.NodePending), "n2": nodeRow(eve, tables.NodePending),
	}})
	fixture.Equal(t, r.missing(),
		"the node of bob (it is Pending: its log and `concordat status` say why)")
	apply(entry{tables.Nodes.Name: {"n1": nodeRow(bob, tables.NodeTrusted)}})
	fixture.Equal(t, r.missing(), "")

	apply(proposal("longer", append(slices.Clone(r.opening), ' '), tables.Open))
	apply(proposal("other service", r.charter.openingProposal("other"), tables.Open))
	fixture.Equal(t, len(r.proposals), 0)
	for _, id := range []string{"z", "a", "m"} {
		apply(proposal(id, r.opening, tables.Open))
	}
	fixture.Equal(t, r.proposals[0].id, "z")
	apply(proposal("z", nil, tables.Withdrawn))
	fixture.Equal(t, r.proposals[0].id, "a")
	fixture.Equal(t, r.isOpen(), false)
	apply(opening(proposal("a", nil, tables.Accepted)))
	fixture.Equal(t, r.authority, "authority")
}

func TestLaterEntriesDiffer(t *testing.T) {
	alice, _, eve := people(t)
	text := begun(t).opening
	for _, c := range []struct {
		want string
		entry
	}{
		{"no seat", entry{tables.Nodes.Name: {"n1": nodeRow(eve, tables.NodeTrusted)}}},
		{"no seat", entry{tables.Nodes.Name: {"n1": nodeRow(alice, tables.NodeTrusted)}}},
		{"not its opening", proposal("p", []byte(`{"actions":[]}`), tables.Accepted)},
		{"not its opening", opening(proposal("p", []byte(`{"actions":[]}`), tables.Accepted))},
		{"without the opening proposal", opening(proposal("p", text, tables.Open))},
		{"did not open it", proposal("p", text, tables.Accepted)},
	} {
		fixture.Fails(t, begun(t).apply(c.writes(t)), c.want)
	}
}

// A forged first entry can have the evidence of an honest node, but not its signature.
func TestOrigin(t *testing.T) {
	alice, bob, _ := people(t)
	generate := func() *keys.PrivateKey {
		return fixture.Must(keys.Generate(elliptic.P384(), rand.Reader))(t)
	}
	node, other := generate(), generate()
	signed := tables.FounderDigest(keyID([]byte(alice.MemberCert)))
	verify := func(operator cardHolder, attested, signer *keys.PrivateKey) error {
		provider := fixture.Must(virtual.New(strings.NewReader("program")))(t)
		evidence := fixture.Must(provider.Attest(attest.BindKey(attested.SPKI())))(t)
		row := nodeRow(operator, tables.NodeTrusted)
		row.PublicKey, row.QuoteInfo.Quote = string(node.PublicPEM()), evidence.Quote
		r := newReader(newCharter(t), Actor{Verifier: virtual.Verifier{}}, "")
		r.charter.Code.HostData, r.nodes[node.ID()] = evidence.HostData, row
		r.serviceCert = alice.MemberCert // any certificate will do
		return r.verifyOrigin(entry{tables.SeatingTable: {single: tables.SeatingRecord{
			FounderSignature: fixture.Must(signer.SignDigestDER(rand.Reader, signed))(t),
		}}}.writes(t))
	}
	fixture.NoError(t, verify(alice, node, node))
	fixture.Fails(t, verify(alice, node, other), "did not sign")
	fixture.Fails(t, verify(alice, other, node), "another node's key")
	fixture.Fails(t, verify(bob, node, node), "did not begin it")
	// a genuine node that founded one service, and then is named in the first entry of another
	signed = tables.FounderDigest(other.ID())
	fixture.Fails(t, verify(alice, node, node), "did not sign")
}
