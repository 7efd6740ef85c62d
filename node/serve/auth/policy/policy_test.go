package policy

import (
	"bytes"
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// fixedLedger is a ledger with fixed content, for transactions that only read.
type fixedLedger struct {
	frontend.Ledger
	store *kv.Store
}

func (s fixedLedger) Begin() *kv.Tx      { return s.store.Begin() }
func (s fixedLedger) View() ledger.View  { return 2 }
func (s fixedLedger) CanReplicate() bool { return true }

var now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// fixed makes policies whose clock stands at now.
var fixed = Set{Now: func() time.Time { return now }}

type testIdentity struct {
	key *keys.PrivateKey
	der []byte
}

func (p *testIdentity) id() string  { return keys.CertID(p.der) }
func (p *testIdentity) pem() []byte { return keys.CertPEM(p.der) }

func newTestIdentity(t *testing.T, curve elliptic.Curve, from, to time.Time) *testIdentity {
	t.Helper()
	key := fixture.Must(keys.Generate(curve, rand.Reader))(t)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: from, NotAfter: to}
	der := fixture.Must(x509.CreateCertificate(rand.Reader, template, template,
		key.Public(), key.ECDSA()))(t)
	return &testIdentity{key, der}
}

// world has registered users, a member and a node, and one endpoint for each list of policies.
type world struct {
	t                                         *testing.T
	state                                     fixedLedger
	user, expired, future, member, node, none *testIdentity
	front                                     *frontend.Frontend
}

func newWorld(t *testing.T, endpoints map[string][]frontend.Policy) *world {
	t.Helper()
	day := 24 * time.Hour
	w := &world{
		t: t, state: fixedLedger{store: memory.Store(t)},
		user:    newTestIdentity(t, elliptic.P384(), now.Add(-day), now.Add(day)),
		expired: newTestIdentity(t, elliptic.P256(), now.Add(-2*day), now.Add(-day)),
		future:  newTestIdentity(t, elliptic.P521(), now.Add(day), now.Add(2*day)),
		member:  newTestIdentity(t, elliptic.P256(), now.Add(-2*day), now.Add(-day)),
		node:    newTestIdentity(t, elliptic.P384(), now.Add(-day), now.Add(day)),
		none:    newTestIdentity(t, elliptic.P256(), now.Add(-day), now.Add(day)),
	}
	memory.Write(w.state.store, func(tx *kv.Tx) {
		for _, p := range []*testIdentity{w.user, w.expired, w.future} {
			tables.UserCerts.Put(tx, p.id(), p.pem())
		}
		tables.MemberCerts.Put(tx, w.member.id(), w.member.pem())
		fixture.Check(t, tables.Users.Put(tx, w.user.id(),
			tables.UserInfo{UserData: []byte(`{"a":1}`)}))
		fixture.Check(t, tables.Members.Put(tx, w.member.id(),
			tables.MemberInfo{MemberData: []byte(`"m"`), Status: tables.MemberActive}))
		fixture.Check(t, tables.Nodes.Put(tx, w.node.key.ID(), tables.NodeInfo{}))
	})
	var list []frontend.Endpoint
	for path, policies := range endpoints {
		for _, verb := range []string{"GET", "POST"} {
			list = append(list, frontend.Endpoint{Verb: verb, Path: path, Mode: frontend.NoTx,
				SignedTarget: path == "/demands", Auth: policies, Handler: func(c *frontend.Context) error {
					return c.JSON(withoutCert(c.Caller))
				}})
		}
	}
	var err error
	w.front, err = frontend.New(frontend.Config{
		Actors: []frontend.Actor{{Name: "app", Endpoints: list}},
		Ledger: func() frontend.Ledger { return w.state },
		Log:    fixture.Quiet,
	})
	fixture.Check(t, err)
	return w
}

// withoutCert returns an identity without its certificate.
func withoutCert(id *frontend.Identity) any {
	if id == nil {
		return "nobody"
	}
	m := map[string]any{"policy": id.Policy}
	if id.ID != "" {
		m["id"] = id.ID[:8]
	}
	if id.Data != nil {
		m["data"] = json.RawMessage(id.Data)
	}
	if id.CertPEM != "" {
		m["cert"] = strings.HasPrefix(id.CertPEM, "-----BEGIN CERTIFICATE-----\n")
	}
	if id.Signed != nil {
		m["content"] = string(id.Signed.Content)
	}
	for _, name := range id.Names {
		m["has "+name] = withoutCert(id.Each[name])
	}
	return m
}

func (w *world) call(path string, as *testIdentity, body []byte, header ...string) string {
	w.t.Helper()
	return w.callIn(session(as), path, body, header...)
}

func session(as *testIdentity) *server.Session {
	var der []byte
	if as != nil {
		der = as.der
	}
	return server.NewSession(&server.Interface{Name: "main"}, "", der)
}

func (w *world) callIn(s *server.Session, path string, body []byte, header ...string) string {
	w.t.Helper()
	req := &server.Request{Method: "POST", Target: path, Proto: "HTTP/1.1", Body: body}
	for i := 0; i < len(header); i += 2 {
		req.Fields = append(req.Fields, server.Field{Name: header[i], Value: header[i+1]})
	}
	var resp server.Response
	resp.Reset()
	w.front.Handle(context.Background(), s, req, &resp)
	return formatResponse(&resp)
}

// forwarded sends a request as another node forwards it.
func (w *world) forwarded(path string, as *testIdentity) string {
	w.t.Helper()
	raw, err := (&frontend.ForwardedRequest{
		Method: "POST", Target: path, Peer: as.der, Timeout: time.Minute,
	}).Marshal()
	fixture.Check(w.t, err)
	raw, err = w.front.Forwarded(w.t.Context(), raw)
	fixture.Check(w.t, err)
	answer := fixture.Must(frontend.ParseForwardedResponse(raw))(w.t)
	return formatResponse(&server.Response{
		Status: answer.Status, Fields: answer.Fields, Body: answer.Body,
	})
}

// formatResponse renders a response on one line.
func formatResponse(resp *server.Response) string {
	out := fmt.Sprint(resp.Status)
	if c := resp.Get("www-authenticate"); c != "" {
		out += " " + c
	}
	var e struct {
		Error struct {
			Message string
			Details []frontend.Detail
		}
	}
	if json.Unmarshal(resp.Body, &e) == nil && e.Error.Message != "" {
		if len(e.Error.Details) == 0 {
			return out + " " + e.Error.Message
		}
		for _, d := range e.Error.Details {
			out += " " + d.AuthPolicy + "=" + d.Message
		}
		return out
	}
	return out + " " + string(resp.Body)
}

func TestCertificates(t *testing.T) {
	s := fixed
	w := newWorld(t, map[string][]frontend.Policy{
		"/user": {s.UserCert()}, "/member": {s.MemberCert()}, "/any": {s.AnyCert()},
		"/node": {s.NodeCert()}, "/none": {s.NoAuth()}, "/open": nil,
		"/or": {s.UserCert(), s.NoAuth()},
	})
	for _, tt := range []struct {
		path string
		as   *testIdentity
		want string
	}{
		{"/user", nil, "401 user_cert=No caller user certificate"},
		{"/user", w.none, "401 user_cert=Could not find matching user certificate"},
		{"/user", w.member, "401 user_cert=Could not find matching user certificate"},
		{"/user", w.user, `200 {"cert":true,"data":{"a":1},"id":"` + w.user.id()[:8] + `","policy":"user_cert"}`},
		{"/user", w.expired, fmt.Sprintf("401 user_cert=Current time %d is after certificate's Not After validity period %d", now.Unix(), now.Add(-24*time.Hour).Unix())},
		{"/user", w.future, fmt.Sprintf("401 user_cert=Current time %d is before certificate's Not Before validity period %d", now.Unix(), now.Add(24*time.Hour).Unix())},
		{"/member", nil, "401 member_cert=No caller member certificate"},
		{"/member", w.user, "401 member_cert=Could not find matching member certificate"},
		// although expired
		{"/member", w.member, `200 {"cert":true,"data":"m","id":"` + w.member.id()[:8] + `","policy":"member_cert"}`},
		{"/any", nil, "401 any_cert=No caller certificate"},
		{"/any", w.none, `200 {"cert":true,"policy":"any_cert"}`},
		{"/any", w.expired, fmt.Sprintf("401 any_cert=Current time %d is after certificate's Not After validity period %d", now.Unix(), now.Add(-24*time.Hour).Unix())},
		{"/node", nil, "401 node_cert=No caller node certificate"},
		{"/node", w.user, "401 node_cert=Could not find matching node certificate"},
		{"/node", w.node, `200 {"cert":true,"id":"` + w.node.key.ID()[:8] + `","policy":"node_cert"}`},
		{"/none", w.none, `200 {"policy":"no_auth"}`},
		{"/open", w.user, `200 "nobody"`},
		{"/or", nil, `200 {"policy":"no_auth"}`},
	} {
		fixture.Equal(t, w.call(tt.path, tt.as, nil), tt.want, tt.path)
	}
	garbage := &testIdentity{der: []byte("no certificate")}
	fixture.Equal(t, w.call("/any", garbage, nil),
		"401 any_cert=Could not parse caller certificate", "garbage")
}

// The user remembered for a session, or for forwarded requests, is valid only as long as the tables
// of users are unchanged. Certificates can also expire during a session.
func TestASessionForgetsWhatMembersChange(t *testing.T) {
	at := now
	w := newWorld(t, map[string][]frontend.Policy{"/user": {Set{Now: func() time.Time {
		return at
	}}.UserCert()}})
	s, id := session(w.user), w.user.id()
	answers := func(when, want string) {
		t.Helper()
		for range 2 { // first read from the tables, then remembered
			for _, got := range []string{w.callIn(s, "/user", nil), w.forwarded("/user", w.user)} {
				fixture.Contains(t, got, want)
			}
			fixture.Equal(t, w.forwarded("/user", w.none),
				"401 user_cert=Could not find matching user certificate", "somebody else", when)
		}
	}
	answers("at first", `"data":{"a":1}`)
	memory.Write(w.state.store, func(tx *kv.Tx) {
		fixture.Check(t, tables.Users.Put(tx, id, tables.UserInfo{UserData: []byte(`{"a":2}`)}))
	})
	answers("with other data", `"data":{"a":2}`)
	at = now.Add(48 * time.Hour)
	answers("two days later", "401 user_cert=Current time")
	at = now
	memory.Write(w.state.store, func(tx *kv.Tx) { tables.UserCerts.Delete(tx, id) })
	answers("removed", "401 user_cert=Could not find matching user certificate")
	memory.Write(w.state.store, func(tx *kv.Tx) { tables.UserCerts.Put(tx, id, w.user.pem()) })
	answers("registered again", `"data":{"a":2}`)
}

// TestLargeUserDataIsNotCached: thousands of users are, after their connections have ended.
func TestLargeUserDataIsNotCached(t *testing.T) {
	w := newWorld(t, map[string][]frontend.Policy{"/user": {fixed.UserCert()}})
	for _, size := range []int{maxCachedUserData, maxCachedUserData + 1} {
		data := []byte(`"` + strings.Repeat("x", size-2) + `"`)
		memory.Write(w.state.store, func(tx *kv.Tx) {
			fixture.Check(t, tables.Users.Put(tx, w.user.id(), tables.UserInfo{UserData: data}))
		})
		s := session(w.user)
		for range 2 {
			if got := w.callIn(s, "/user", nil); !strings.Contains(got, string(data[1:size-1])) {
				t.Errorf("%d bytes of data: %.100s", size, got)
			}
		}
		fixture.Equal(t, s.Caller != nil, size <= maxCachedUserData, size,
			"bytes of data: remembered")
	}
}

// TestAllOf follows the recorded answers about conjunctions.
func TestAllOf(t *testing.T) {
	s := fixed
	all := func(parts ...frontend.Policy) frontend.Policy {
		return fixture.Must(AllOf(parts))(t)
	}
	w := newWorld(t, map[string][]frontend.Policy{
		"/uj": {all(s.UserCert(), s.JWT())}, "/ju": {all(s.JWT(), s.UserCert())}, "/ua": {all(s.UserCert(), s.AnyCert())}, "/one": {all(s.UserCert())},
		"/un": {all(s.UserCert(), s.NoAuth())}, "/or2": {s.JWT(), all(s.UserCert(), s.AnyCert())},
	})
	bearer := `Bearer realm="JWT bearer token access", error="invalid_token"`
	user := `"has user_cert":{"cert":true,"data":{"a":1},"id":"` + w.user.id()[:8] +
		`","policy":"user_cert"}`
	for _, tt := range []struct {
		path string
		as   *testIdentity
		want string
	}{
		{"/uj", nil, "401 " + bearer + " jwt+user_cert=jwt:Missing authorization header"},
		{"/ju", w.user, "401 " + bearer + " jwt+user_cert=jwt:Missing authorization header"},
		{"/ua", nil, "401 any_cert+user_cert=any_cert:No caller certificate"},
		{"/ua", w.user, `200 {"has any_cert":{"cert":true,"policy":"any_cert"},` + user + `,"policy":"any_cert+user_cert"}`},
		{"/one", nil, "401 user_cert=user_cert:No caller user certificate"},
		{"/one", w.user, `200 {` + user + `,"policy":"user_cert"}`},
		{"/un", nil, "401 no_auth+user_cert=user_cert:No caller user certificate"},
		{"/or2", nil, "401 jwt=Missing authorization header any_cert+user_cert=any_cert:No caller certificate"},
	} {
		fixture.Equal(t, w.call(tt.path, tt.as, nil), tt.want, tt.path)
	}
	if _, err := AllOf([]frontend.Policy{s.UserCert(), s.JWT(), s.UserCert()}); err == nil ||
		err.Error() != "AND authentication policy contains duplicate policies identified by user_cert (policy = )" {
		t.Errorf("duplicates: %v", err)
	}
	if _, err := AllOf(nil); err == nil {
		t.Error("a conjunction of nothing was made")
	}
}

// envelope signs content as a COSE_Sign1 with the headers that CCF requires of users.
func envelope(t *testing.T, p *testIdentity, alg int64, curve elliptic.Curve,
	content string) []byte {
	t.Helper()
	protected := fixture.Must(cbor.Marshal(map[int]any{1: alg, 4: []byte(p.id())}))(t)
	tbs := fixture.Must(cbor.Marshal([]any{"Signature1", protected, []byte{}, []byte(content)}))(t)
	h := keys.Hash(curve).New()
	h.Write(tbs)
	sig := fixture.Must(p.key.SignRaw(rand.Reader, h.Sum(nil)))(t)
	return fixture.Must(cbor.Marshal(cbor.Tag{
		Number: 18, Content: []any{protected, map[int]any{}, []byte(content), sig},
	}))(t)
}

func TestUserCOSE(t *testing.T) {
	s := fixed
	w := newWorld(t, map[string][]frontend.Policy{
		"/c": {s.UserCOSE()}, "/or": {s.UserCOSE(), s.NoAuth()},
	})
	const cose = "application/cose"
	const challenge = `401 COSE-SIGN1 realm="Signed request access" user_cose_sign1=`
	good := envelope(t, w.user, -35, elliptic.P384(), "hello")
	bad := append([]byte(nil), good...)
	bad[len(bad)-1] ^= 1
	for _, tt := range []struct {
		name, path string
		body       []byte
		mime       string
		want       string
	}{
		{"good", "/c", good, cose, `200 {"cert":true,"content":"hello","data":{"a":1},"id":"` + w.user.id()[:8] + `","policy":"user_cose_sign1"}`},
		{"expired signer", "/c", envelope(t, w.expired, -7, elliptic.P256(), "x"),
			cose,
			`200 {"cert":true,"content":"x","id":"` + w.expired.id()[:8] +
				`","policy":"user_cose_sign1"}`},
		{"content type", "/c", good, "application/cose; x=1", challenge + "Content type is not set to application/cose"},
		{"bad signature", "/c", bad, cose, challenge + "Failed to validate COSE Sign1"},
		{"unknown signer", "/c", envelope(t, w.none, -7, elliptic.P256(), "x"), cose, challenge + "Signer is not a known user"},
		{"member signs", "/c", envelope(t, w.member, -7, elliptic.P256(), "x"), cose, challenge + "Signer is not a known user"},
		{"algorithm", "/c", envelope(t, w.user, -37, elliptic.P384(), "x"), cose, challenge + "Unsupported algorithm: -37"},
		{"garbage", "/c", []byte{1, 2, 3}, cose, "500 Failed to parse COSE_Sign1 outer array"},
		{"garbage does not fall through", "/or", []byte{1, 2, 3}, cose, "500 Failed to parse COSE_Sign1 outer array"},
		{"wrong type falls through", "/or", good, "text/plain", `200 {"policy":"no_auth"}`},
	} {
		fixture.Equal(t, w.call(tt.path, nil, tt.body, "content-type", tt.mime), tt.want, tt.name)
	}
	fixture.Equal(t, w.call("/c", nil, good),
		challenge+"Missing content-type header", "no content type")
}

func TestASignatureCoversMethodAndTarget(t *testing.T) {
	signed := []frontend.Policy{fixed.UserCOSE()}
	w := newWorld(t, map[string][]frontend.Policy{"/c": signed, "/demands": signed})
	const admitted, other, demanded = "200 ", "signed for another method or target", "demands a signed"
	for _, tt := range []struct{ method, target, sentTo, want string }{
		{"POST", "/c?a=1", "/c?a=1", admitted}, {"", "", "/c", admitted}, {"POST", "", "/c", admitted},
		{"GET", "/c", "/c", other}, {"GET", "", "/c", other}, {"", "/demands", "/c", other},
		{"POST", "/c?a=1", "/c?a=2", other}, {"POST", "/c", "/c?a=1", other},
		{"POST", "/demands", "/demands", admitted}, {"", "", "/demands", demanded},
		{"POST", "", "/demands", demanded}, {"", "/demands", "/demands", demanded},
	} {
		h := cose.RequestHeader{Kid: w.user.id(), Method: tt.method, Target: tt.target}
		body := fixture.Must(cose.SignUser(rand.Reader, w.user.key, h, []byte("pay")))(t)
		fixture.Contains(t, w.call(tt.sentTo, nil, body, "content-type", "application/cose"), tt.want)
	}
	h := cose.RequestHeader{Kid: w.user.id(), Target: "/x"}
	body := fixture.Must(cose.SignUser(rand.Reader, w.user.key, h, nil))(t)
	asBytes := bytes.Replace(body, []byte("\x62/x"), []byte("\x42/x"), 1)
	fixture.Contains(t, w.call("/c", nil, asBytes, "content-type", "application/cose"),
		"Failed to decode protected header")
}

// Checks which policies an application may name, and that without a ledger they refuse instead of
// failing.
func TestNames(t *testing.T) {
	s := fixed
	for _, name := range []string{
		"no_auth", "user_cert", "member_cert", "any_cert", "jwt", "user_cose_sign1", "scheduler",
		"org_cert",
	} {
		if p := s.ForApps()[name]; p == nil || p.Name() != name {
			t.Errorf("%s: %v", name, p)
		}
	}
	fixture.Equal(t, len(s.ForApps()), 8, "policies")
	front := fixture.Must(frontend.New(frontend.Config{Actors: []frontend.Actor{{Name: "app",
		Endpoints: []frontend.Endpoint{{
			Verb: "GET", Path: "/x", Auth: []frontend.Policy{
				s.UserCert(), s.MemberCert(), s.NodeCert(), s.JWT(), s.UserCOSE(),
			},
			Handler: func(*frontend.Context) error { return nil },
		}}}}}))(t)
	p := newTestIdentity(t, elliptic.P256(), now, now)
	var resp server.Response
	resp.Reset()
	front.Handle(t.Context(), server.NewSession(&server.Interface{}, "", p.der),
		&server.Request{Method: "GET", Target: "/x"}, &resp)
	fixture.Equal(t, resp.Status, 401, "without a ledger")
}
