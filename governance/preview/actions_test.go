package preview_test

import (
	"context"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

var validity = keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365)

// service is an open service with two active members, a user and a node.
type service struct {
	t                  *testing.T
	engine             *governance.Engine
	store              *kv.Store
	alice, bob         string // ids
	aliceCert, userPEM string
	user, node         string
}

func identity(t *testing.T, name string) (id, pem string) {
	t.Helper()
	_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), name, validity)
	fixture.Check(t, err)
	parsed := fixture.Must(keys.ParseCertPEM(cert))(t)
	return keys.CertID(parsed.Raw), string(cert)
}

func foundService(t *testing.T, rules string) *service {
	t.Helper()
	s := &service{t: t, store: kv.NewMemory(), node: strings.Repeat("c", 64)}
	t.Cleanup(func() { _ = s.store.Close() })
	key, err := keys.Generate(elliptic.P384(), rand.Reader)
	fixture.Check(t, err)
	chain := &secret.Chain{}
	s.engine = &governance.Engine{Scripts: api.NewScripts(), Node: &governance.Node{
		ServiceKey: key, Secrets: chain, Rekeys: &governance.Rekeys{Secrets: chain},
		Rand: rand.Reader, Now: func() time.Time { return validity.NotBefore },
	}}
	var bobCert string
	s.alice, s.aliceCert = identity(t, "alice")
	s.bob, bobCert = identity(t, "bob")
	s.user, s.userPEM = identity(t, "user")
	tx := s.store.Begin()
	defer tx.Release()
	for id, cert := range map[string]string{s.alice: s.aliceCert, s.bob: bobCert} {
		tables.MemberCerts.Put(tx, id, []byte(cert))
		err = errorOf(err, tables.Members.Put(tx, id,
			tables.MemberInfo{Status: tables.MemberActive}))
	}
	for _, id := range []string{s.user, strings.Repeat("1", 64)} {
		tables.UserCerts.Put(tx, id, []byte(s.userPEM))
	}
	err = errorOf(err, tables.Nodes.Put(tx, s.node, tables.NodeInfo{Status: tables.NodeTrusted}))
	err = errorOf(err, tables.Nodes.Put(tx, strings.Repeat("d", 64),
		tables.NodeInfo{Status: tables.NodeTrusted}))
	err = errorOf(err, tables.Service.Put(tx, tables.ServiceInfo{Status: tables.ServiceOpen}))
	err = errorOf(err, tables.Config.Put(tx, tables.ServiceConfig{RecoveryThreshold: 1}))
	err = errorOf(err, tables.ConstitutionText.Put(tx, rules))
	err = errorOf(err, tables.Signatures.Put(tx, tables.Signature{Root: "00", Sig: []byte{0}}))
	fixture.Check(t, err)
	s.store.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
	return s
}

func errorOf(first, second error) error {
	if first != nil {
		return first
	}
	return second
}

type args = map[string]any

func (s *service) warnings(name string, a args) []preview.Warning {
	s.t.Helper()
	text := fixture.Encode(s.t, args{"actions": []any{args{"name": name, "args": a}}})
	tx := s.store.Begin()
	defer tx.Release()
	r, err := preview.Run(context.Background(), s.engine, tx,
		preview.Subject{Text: string(text), ProposerID: s.alice},
		preview.Nodes{Now: validity.NotBefore})
	if err != nil || !r.Applies {
		s.t.Fatalf("%s: %v %+v", text, err, r)
	}
	// no member has a share here
	return slices.DeleteFunc(r.Warnings, func(w preview.Warning) bool {
		return w.Code == preview.TooFewParticipants
	})
}

// unsupportedKeyCert returns a certificate with a key that members cannot sign with.
func unsupportedKeyCert(t *testing.T, key any, public any) string {
	t.Helper()
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "dave"},
		NotBefore: validity.NotBefore, NotAfter: validity.NotAfter,
	}
	der := fixture.Must(x509.CreateCertificate(rand.Reader, c, c, public, key))(t)
	return string(keys.CertPEM(der))
}

// Arguments that no action reads, actions about rows that do not exist, and members who could do
// nothing.
func TestIneffectiveActionsAreWarnedOf(t *testing.T) {
	s := foundService(t, constitution.Development())
	stranger := strings.Repeat("0", 64)
	rsaKey := fixture.Must(rsa.GenerateKey(rand.Reader, 2048))(t)
	public, private, err := ed25519.GenerateKey(rand.Reader)
	fixture.Check(t, err)
	ecKey := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	_, dave := identity(t, "dave")
	for _, c := range []struct {
		name string
		args args
		code string // "" for no warning
		text string
	}{
		{"set_user", args{"cert": s.userPEM, "userdata": args{"role": "auditor"}}, preview.ArgumentUnknown, `Action 1, set_user, does not know the argument "userdata"`},
		{"set_user", args{"cert": s.userPEM, "user_data": args{"role": "auditor"}}, "", ""},
		{"trigger_snapshot", args{"at": 5}, preview.ArgumentUnknown, `"at"`},
		{"remove_member", args{"member_id": strings.ToUpper(s.bob)}, preview.DecidesAlone, "Member alice"},
		{"remove_member", args{"member_id": stranger}, preview.DoesNothing, "there is no member " + stranger},
		{"remove_user", args{"user_id": s.user}, "", ""},
		{"remove_user", args{"user_id": s.bob}, preview.DoesNothing, "there is no user " + s.bob},
		{"set_user_data", args{"user_id": stranger, "user_data": args{"a": 1}}, preview.WithoutUse, "has no effect: there is no user"},
		{"set_user_data", args{"user_id": s.user, "user_data": args{"a": 1}}, "", ""},
		{"remove_node", args{"node_id": s.node}, "", ""},
		{"remove_node", args{"node_id": stranger}, preview.DoesNothing, "there is no node"},
		{"transition_node_to_trusted", args{"node_id": s.node, "valid_from": "2026-12-22"}, preview.DoesNothing, "node " + s.node + " would stay as it is"},
		{"remove_jwt_issuer", args{"issuer": "https://nobody"}, preview.DoesNothing, "there is no token issuer https://nobody"},
		{"remove_snp_measurement", args{"measurement": "ab"}, preview.DoesNothing, "there is no measurement ab"},
		{"add_snp_measurement", args{"measurement": "AB"}, preview.WithoutUse, "Write ab."},
		{"add_snp_measurement", args{"measurement": "ab"}, "", ""},
		{"set_member", args{"cert": dave}, "", ""},
		{"set_member", args{"cert": unsupportedKeyCert(t, rsaKey, rsaKey.Public())}, preview.MemberCannotSign, "elliptic-curve"},
		{"set_member", args{"cert": unsupportedKeyCert(t, private, public)}, preview.MemberCannotSign, "elliptic-curve"},
		{"set_member", args{"cert": dave, "encryption_pub_key": strings.ReplaceAll(string(ecKey.PublicPEM()), "PUBLIC", "RSA PUBLIC")}, preview.EncryptionKeyUnusable, "RSA"},
	} {
		got := s.warnings(c.name, c.args)
		is := func(w preview.Warning) bool {
			return w.Code == c.code && strings.Contains(w.Text, c.text)
		}
		if c.code == "" && len(got) > 0 || c.code != "" && !slices.ContainsFunc(got, is) {
			t.Errorf("%s %v: %+v, want %s %s", c.name, c.args, got, c.code, c.text)
		}
	}
}

// A proposal full of unknown arguments does not keep a node busy.
func TestManyArguments(t *testing.T) {
	s := foundService(t, constitution.Development())
	many := args{}
	for i := range 100_000 {
		many[fmt.Sprint(i)] = 1
	}
	if got := s.warnings("trigger_snapshot", many); len(got) != 1+preview.MaxRows ||
		got[0].Code != "Incomplete" {
		t.Errorf("%d warnings", len(got))
	}
}

// Some do not find an id in upper case, and some have actions with more arguments than the default
// one.
func TestWarningsUnderOlderConstitutions(t *testing.T) {
	rules := strings.Replace(constitution.Development(), "const FORMS = {",
		"const expiry = 0, FORMS = {}, unused = {", 1)
	s := foundService(t, rules)
	got := s.warnings("remove_member", args{"member_id": strings.ToUpper(s.bob)})
	if len(got) != 1 || got[0].Code != preview.DoesNothing || got[0].Action != 1 ||
		!strings.Contains(got[0].Text, "Write "+s.bob) {
		t.Errorf("%+v", got)
	}
	if got := s.warnings("set_user", args{"cert": s.userPEM, "expiry": 5}); len(got) > 0 {
		t.Errorf("%+v", got)
	}
}
