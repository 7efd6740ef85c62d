package transparency

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"concordat/ledger/cose"
	"concordat/node/app"
	"concordat/node/tools/audit/issuer"
	"concordat/tests/fixture"
)

func serviceWith(t testing.TB, text string) *service {
	return &service{settings: fixture.Must(parseSettings([]byte(text)))(t, text)}
}

// withPolicy returns a service whose policy has this body.
func withPolicy(t testing.TB, body string) *service {
	script := "export function apply(phdr, uhdr, payload) { " + body + " }"
	return serviceWith(t, `{"policy":{"policyScript":`+string(fixture.Encode(t, script))+`}}`)
}

func signed(t testing.TB) (*issuer.Issuer, []byte) {
	now := time.Unix(1700000000, 0)
	by := fixture.Must(issuer.Generate("alice", now))(t)
	return by, fixture.Must(by.SignDigest("tool", "text/plain", sha256.Sum256(nil), now))(t)
}

// changed returns a statement after a change of its parts.
func changed(t testing.TB, statement []byte, change func(*cose.Sign1)) []byte {
	m := fixture.Must(cose.ParseSign1(bytes.Clone(statement)))(t)
	change(m)
	return m.Marshal()
}

// refuses checks that an error is a 400 with a code and some words.
func refuses(t testing.TB, err error, code, words string) {
	t.Helper()
	e, ok := errors.AsType[*app.Error](err)
	if !ok || e.Status != 400 || e.Code != code || !strings.Contains(e.Message, words) {
		t.Errorf("got %v, want 400 %s with %q", err, code, words)
	}
}

func TestBadStatementsAreRefused(t *testing.T) {
	s := withPolicy(t, "return true")
	by, good := signed(t)
	other, _ := signed(t)
	fixture.Must(s.admit(t.Context(), good))(t)
	for n := range good {
		refuses(t, fixture.Err(s.admit(t.Context(), good[:n])), "InvalidInput", "no signed statement")
	}
	by.Key = other.Key
	nested := append(append([]byte{0xa1, 0x00}, bytes.Repeat([]byte{0x81}, 50_000)...), 0x00)
	for _, c := range []struct {
		words  string
		change func(*cose.Sign1)
	}{
		{"no signed statement", func(m *cose.Sign1) { m.Unprotected = nested }},
		{"no signed statement", func(m *cose.Sign1) { m.Protected = nested }},
		{"no signed statement", func(m *cose.Sign1) { m.Unprotected = []byte{0x80} }},
		{"detached", func(m *cose.Sign1) { m.Detached = true }},
		{"does not verify", func(m *cose.Sign1) { m.Payload[0] ^= 1 }},
		{"Unsupported algorithm", func(m *cose.Sign1) { m.Protected = nil }},
		{"not a did:x509", func(m *cose.Sign1) { m.Protected = []byte{0xa1, 0x01, 0x26} }},
		{"crit", func(m *cose.Sign1) { m.Protected = []byte{0xa2, 0x01, 0x26, 0x02, 0x81, 0x01} }},
	} {
		refuses(t, fixture.Err(s.admit(t.Context(), changed(t, good, c.change))), "InvalidInput",
			c.words)
	}
	forged := fixture.Must(by.SignDigest("tool", "", sha256.Sum256(nil), time.Now()))(t)
	refuses(t, fixture.Err(s.admit(t.Context(), forged)), "InvalidInput", "does not verify")
	refuses(t, fixture.Err(s.admit(t.Context(), append(good, 0))), "InvalidInput", "")
	refuses(t, fixture.Err(s.admit(t.Context(), make([]byte, 1<<20))), "InvalidInput", "")
	refuses(t, fixture.Err(s.admit(t.Context(), make([]byte, 1<<20+1))), "PayloadTooLarge", "")
}

func TestThePolicyDecides(t *testing.T) {
	by, statement := signed(t)
	for _, c := range []struct{ body, code, words string }{
		{"return false", "PolicyFailed", "Policy was not met"},
		{"return 'true'", "PolicyFailed", "Policy was not met: true"},
		{"return 1", "PolicyError", "it is number"},
		{"return Promise.resolve(true)", "PolicyError", "it is object"},
		{"", "PolicyError", "it is undefined"},
		{"throw Error('oh')", "PolicyError", "while applying policy: Error: oh"},
		{"}", "PolicyError", "Invalid policy module"},
		{"for (;;);", "PolicyError", "while applying policy"},
		{"return new Uint8Array(11 << 20).length > 0", "PolicyError", "out of memory"},
		{"return 'x'.repeat(5000)", "PolicyFailed", strings.Repeat("x", 1024)},
		{
			"return JSON.stringify([phdr.alg, phdr.cwt, phdr.x5chain[1].slice(0, 10), uhdr, payload.byteLength])",
			"PolicyFailed",
			`[-7,{"iat":1700000000,"iss":"` + by.DID + `","sub":"tool"},"-----BEGIN",{},32]`,
		},
	} {
		_, err := withPolicy(t, c.body).admit(t.Context(), statement)
		refuses(t, err, c.code, c.words)
		fixture.Equal(t, len(err.Error()) < 1100, true)
	}
	refuses(t, fixture.Err(serviceWith(t, "{}").admit(t.Context(), statement)), "PolicyFailed",
		"not voted")
	for _, list := range []string{`[]`, `["PS256","EDDSA"]`} {
		s := serviceWith(t, `{"policy":{"acceptedAlgorithms":`+list+`}}`)
		refuses(t, fixture.Err(s.admit(t.Context(), statement)), "InvalidInput", "algorithm")
	}
}

func TestStatementsOfOtherTools(t *testing.T) {
	s := withPolicy(t, "return true")
	for name, refusal := range map[string]string{
		"cosesign1tool-scitt-a3be7e5.cose": "", "cts-hashv-cwtclaims-b64url.cose": "",
		"mst-uvm.transparent.cose": "", "css-attested-cosesign1-20260302.cose": "InvalidInput",
	} {
		_, err := s.admit(t.Context(), fixture.Read(t, "statements", name))
		fixture.FailsOrNoError(t, err, refusal, name)
	}
}

// Nothing is admitted but what the issuer signed, and all else is the caller's fault.
func FuzzAdmit(f *testing.F) {
	s := withPolicy(f, "return true")
	good := fixture.File(f, "testdata", "statement.cose")
	want := fixture.Must(s.admit(f.Context(), good))(f)
	f.Add(good)
	f.Add(changed(f, good, func(m *cose.Sign1) { m.Unprotected = []byte{0xa1, 0x00, 0x81, 0x00} }))
	f.Fuzz(func(t *testing.T, body []byte) {
		got, err := s.admit(t.Context(), body)
		if e, ok := errors.AsType[*app.Error](err); ok && e.Status == 400 {
			return
		}
		fixture.Check(t, err)
		m := fixture.Must(cose.ParseSign1(got.Registered))(t)
		fixture.SlicesEqual(t, m.SignedBytes(),
			fixture.Must(cose.ParseSign1(want.Registered))(t).SignedBytes())
		fixture.SlicesEqual(t, m.Unprotected, []byte{0xa0})
	})
}

func TestBadSettingsAreRefused(t *testing.T) {
	for text, words := range map[string]string{
		`[]`:                                          "want an object",
		`{"policy":{"policyRego":""}}`:                "policyRego is not supported",
		`{"policy":{"PolicyScript":""}}`:              `policy: "PolicyScript" is no setting`,
		`{"policy":{"policyScript":1}}`:               "policy: policyScript: the value has the wrong type",
		`{"maxSignedStatementBytes":0}`:               "positive",
		`{"authentication":{"jwt":"none"}}`:           "authentication: jwt: want an object",
		`{"policy":{"acceptedAlgorithms":["RS256"]}}`: `"RS256"`,
	} {
		fixture.Fails(t, fixture.Err(parseSettings([]byte(text))), words, text)
	}
}

func TestWhoIsAllowed(t *testing.T) {
	token := func(signedBy, claims string) *app.Caller {
		return &app.Caller{JWT: &app.Token{Issuer: signedBy, Payload: json.RawMessage(claims)}}
	}
	s := serviceWith(t, `{"authentication":{"jwt":{"requiredClaims":{"iss":"a","aud":"log"}}}}`)
	for caller, want := range map[*app.Caller]bool{
		nil: false, {Policy: "no_auth"}: false, {Policy: "user_cert"}: true,
		token("a", `{"iss":"a","aud":"log"}`):       true,
		token("a", `{"iss":"a","aud":["x","log"]}`): true,
		token("a", `{"iss":"a","aud":["x"]}`):       false,
		token("a", `{"iss":["a"],"aud":"log"}`):     false,
		token("a", `{"iss":"a"}`):                   false,
		token("b", `{"iss":"b","aud":"log"}`):       false,
		token("b", `{"iss":"a","aud":"log"}`):       false,
	} {
		fixture.Equal(t, s.allows(caller), want, caller)
	}
	fixture.Equal(t, serviceWith(t, "{}").allows(token("a", "{}")), false)
}

func TestChangedCursorsAreRefused(t *testing.T) {
	l := listing{3, 1 << 40, subjectMark("tool")}
	cursor := l.cursor()
	fixture.Returns(parseCursor(cursor))(t, l)
	for i := range cursor {
		other := "A"
		if cursor[i] == 'A' {
			other = "B"
		}
		for _, text := range []string{cursor[:i], cursor[:i] + other + cursor[i+1:]} {
			refuses(t, fixture.Err(parseCursor(text)), "QueryParameterError", "cursor")
		}
	}
	refuses(t, fixture.Err(parseCursor(listing{first: 4, last: 3}.cursor())),
		"QueryParameterError", "cursor")
}

func TestBadQueriesAreRefused(t *testing.T) {
	for query, code := range map[string]string{
		"from=x": "QueryParameterError", "to=-1": "QueryParameterError", "from=2&to=1": "InvalidInput",
		"digest=00": "QueryParameterError", "subject=a&digest=": "QueryParameterError",
	} {
		values := fixture.Must(url.ParseQuery(query))(t)
		_, err := parseListing(func(name string) (string, bool) {
			return values.Get(name), values.Has(name)
		})
		refuses(t, err, code, "")
	}
}

func BenchmarkAdmit(b *testing.B) {
	_, statement := signed(b)
	s := withPolicy(b, "return true")
	b.Run("known issuer", func(b *testing.B) {
		for b.Loop() {
			fixture.Must(s.admit(b.Context(), statement))(b)
		}
	})
	b.Run("new issuer", func(b *testing.B) {
		for b.Loop() {
			fixture.Must((&service{settings: s.settings}).admit(b.Context(), statement))(b)
		}
	})
}
