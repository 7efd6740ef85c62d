package consortium

import (
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/roster"
	"concordat/tests/fixture"
)

var validity = keys.ValidForDays(time.Now(), 1)

// newCard also returns a second certificate for the key of its member.
func newCard(t *testing.T, name string) (card founding.Card, twin string) {
	key, member, err := keys.NewIdentity(rand.Reader, elliptic.P256(), name, validity)
	fixture.Check(t, err)
	_, operator, err := keys.NewIdentity(rand.Reader, elliptic.P256(), name, validity)
	fixture.Check(t, err)
	card.Name, card.MemberCert, card.OperatorCert = name, string(member), string(operator)
	return card, string(fixture.Must(keys.ServiceCert(rand.Reader, key, "CN=twin", validity))(t))
}

func memberOf(card founding.Card, data string) client.MemberInfo {
	return client.MemberInfo{
		ID: card.MemberID(), Cert: card.MemberCert, Status: "Active", Role: "Participant",
		Data: json.RawMessage(data),
	}
}

func TestEarlyRefusals(t *testing.T) {
	alice, _ := newCard(t, "alice")
	bob, twin := newCard(t, "bob")
	members := []client.MemberInfo{
		memberOf(alice, `null`), memberOf(bob, `{"name":"bob","operator_id":""}`),
	}
	s := &state{members, roster.FromLists(members, nil), 2, false}
	admit := func(name, cert, replaces string, threshold int) error {
		card := founding.Identity{Name: name, MemberCert: cert}
		return fixture.Err(s.admit(card, Terms{Replaces: replaces, Threshold: threshold}))
	}
	fresh := alice.OperatorCert
	fixture.Check(t, admit("dave", fresh, "", 0))
	fixture.Check(t, admit("bob", fresh, "Bob", 1))
	fixture.Fails(t, admit("dave", bob.MemberCert, "", 0), "in already, as bob")
	fixture.Fails(t, admit("bob", twin, "bob", 1), "a key of bob")
	fixture.Fails(t, admit("A1ice", fresh, "", 0), "in use, by alice")
	fixture.Fails(t, admit("alice", fresh, "bob", 1), "in use, by alice")
	fixture.Fails(t, admit("bob", fresh, "bob", 0), "--threshold 1")
	fixture.Fails(t, admit("dave", fresh, "", 3), "--threshold 2")
	fixture.Fails(t, fixture.Err(s.expel("alice", 1)), "gov record")
	fixture.Fails(t, fixture.Err(s.expel("", 1)), "has alice, bob")
	fixture.Contains(t, string(Proposal(fixture.Must(s.expel(bob.MemberID(), 1))(t)...)),
		`"recovery_threshold":1}},{"name":"expel_organisation"`)

	s.keepsMajority = true
	fixture.Contains(t, string(Proposal(fixture.Must(s.expel("alice", 0))(t)...)), `[{"name":"expel_organisation"`)
	fixture.Contains(t, string(Proposal(fixture.Must(s.expel("alice", 1))(t)...)), `"recovery_threshold":1}}]`)
	fixture.Fails(t, admit("bob", fresh, "bob", 0), "--threshold 1")
}

func TestRecordsKeepOtherData(t *testing.T) {
	bob, _ := newCard(t, "bob")
	gone, _ := newCard(t, "gone")
	for data, want := range map[string]string{
		`null`: `"name":"bob"`,
		`{"name":"robert","n":12345678901234567890}`: `"n":12345678901234567890,"name":"robert"`,
		`{"name":"bob","operator_id":""}`:            `"actions":null`,
		`{"name":"Bob & Sons"}`:                      `"actions":null`,
		`{"name":"bob","operator_id":7}`:             `"actions":null`,
		`["bob"]`:                                    `"actions":null`,
	} {
		members := []client.MemberInfo{memberOf(bob, data)}
		steps := recordFounders(members, []founding.Card{bob, gone})
		fixture.Contains(t, string(Proposal(steps...)), want)
	}
	members := []client.MemberInfo{memberOf(bob, `null`), memberOf(gone, `null`)}
	for other, want := range map[string]string{"gone": "of another member", "bob": "twice"} {
		fixture.Fails(t, fixture.Err(Records(members,
			[]Record{RecordOf(&bob), {Member: other, OperatorCert: bob.OperatorCert}})), want)
	}
}

func TestRulesInForce(t *testing.T) {
	mux := http.NewServeMux()
	server := httptest.NewTLSServer(mux)
	defer server.Close()
	c := fixture.Must(client.New(client.Options{
		URL: server.URL, ServiceCert: keys.CertPEM(server.Certificate().Raw),
	}))(t)
	defer c.Close()
	fixture.Equal(t, fixture.Err(RuleInForce(t.Context(), c, "set_root_recording")), ErrRuleUnknown, "CCF")

	mux.HandleFunc("/gov/service/rules", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"set_node_replacement":{"uses":9,"operators":[]},"set_root_recording":"a"}`))
	})
	for name, want := range map[string]string{
		"set_node_replacement": `{"uses":9}`, "set_certificate_renewal": `null`,
	} {
		rule := fixture.Must(RuleInForce(t.Context(), c, name))(t)
		fixture.Equal(t, string(fixture.Encode(t, rule)), want)
	}
	fixture.Fails(t, fixture.Err(RuleInForce(t.Context(), c, "set_root_recording")), "the rule of")
}
