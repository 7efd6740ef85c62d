package cose

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// recordedStep is the part of a recorded exchange that these tests read.
type recordedStep struct {
	ID      string
	Headers map[string]any `json:"request_headers"`
	Body    struct {
		B64  string
		UTF8 *string
	} `json:"request_body"`
	Cose *struct {
		Mutation   string
		Signer     string
		Kid        string
		MsgType    *string `json:"msg_type"`
		CreatedAt  *uint64 `json:"created_at"`
		ProposalID string  `json:"proposal_id"`
		Payload    struct{ UTF8 string }
	}
	Status   int
	Response struct{ UTF8 string } `json:"response_body"`
}

func (s recordedStep) body(t *testing.T) []byte {
	if s.Body.UTF8 != nil {
		return []byte(*s.Body.UTF8)
	}
	return fixture.Must(base64.StdEncoding.DecodeString(s.Body.B64))(t)
}

func recordedSteps(t *testing.T, group string) []recordedStep {
	t.Helper()
	var steps []recordedStep
	fixture.JSON(t, &steps, "http-transcripts", group+".json")
	return steps
}

// responseError returns CCF's error text in a recorded answer.
func (s recordedStep) responseError(t *testing.T) string {
	var e struct {
		Error struct {
			Message string
			Details []struct{ Message string }
		}
	}
	fixture.Decode(t, []byte(s.Response.UTF8), &e)
	if len(e.Error.Details) > 0 {
		return e.Error.Details[0].Message
	}
	return e.Error.Message
}

func TestRecordedErrorsAreReproduced(t *testing.T) {
	decode, verify := 0, 0
	for group, parse := range map[string]func([]byte) (*Request,
		error){"05-gov-signed": ParseGov, "10-js": ParseUser} {
		for _, s := range recordedSteps(t, group) {
			if s.Headers["content-type"] != "application/cose" || s.Status == 0 {
				continue
			}
			if s.Status == 200 && len(s.body(t)) == 0 {
				continue // the recording leaves out very large bodies
			}
			r, err := parse(s.body(t))
			var fault *DecodeError
			switch {
			case errors.As(err, &fault):
				decode++
				if s.Status != 500 || s.responseError(t) != fault.Text {
					t.Errorf("%s: %q, recorded %d %q", s.ID, fault.Text, s.Status,
						s.responseError(t))
				}
			case err != nil:
				t.Errorf("%s: %v is not a DecodeError", s.ID, err)
			case s.Status == 500 && strings.Contains(s.responseError(t), "COSE_Sign1"),
				s.Status == 500 && strings.Contains(s.responseError(t), "protected header"):
				t.Errorf("%s: accepted, recorded %q", s.ID, s.responseError(t))
			case s.Cose != nil && s.Cose.Signer != "" && IsSupportedAlg(r.Alg):
				verify += checkSignature(t, s, r)
			}
		}
	}
	if decode < 10 || verify < 20 {
		t.Fatalf("only %d faults and %d signatures seen", decode, verify)
	}
}

func checkSignature(t *testing.T, s recordedStep, r *Request) int {
	cert := identity(t, s.Cose.Signer)
	if len(cert) == 0 {
		return 0
	}
	parsed := pki.Parse(t, cert)
	pub := fixture.Must(keys.CertKey(parsed))(t)
	refused := s.Status == 401 && s.responseError(t) == "Failed to validate COSE Sign1"
	if got := r.Verify(pub) != nil; got != refused {
		t.Errorf("%s (%s): refused is %v, recorded %d", s.ID, s.Cose.Mutation, got, s.Status)
	}
	return 1
}

func identity(t *testing.T, name string) []byte {
	t.Helper()
	var all struct{ Files map[string]string }
	fixture.JSON(t, &all, "http-transcripts", "identities.json")
	return []byte(all.Files[name+"_cert.pem"])
}

// Every recorded message is rebuilt from its logical content. Only the signature differs.
func TestRequestsAreBuiltAsRecorded(t *testing.T) {
	key := newKey(t, elliptic.P384())
	seen := 0
	for _, s := range recordedSteps(t, "05-gov-signed") {
		if s.Cose == nil || s.Cose.Mutation != "" || s.Cose.MsgType == nil ||
			s.Cose.CreatedAt == nil {
			continue
		}
		want := s.body(t)
		h := RequestHeader{
			Kid: s.Cose.Kid, Type: *s.Cose.MsgType, CreatedAt: *s.Cose.CreatedAt,
			ProposalID: s.Cose.ProposalID,
		}
		got := fixture.Must(SignGov(rand.Reader, key, h, []byte(s.Cose.Payload.UTF8)))(t)
		if a, b := got[:max(0, len(got)-96)],
			want[:max(0, len(want)-96)]; len(got) == len(want) && !bytes.Equal(a, b) {
			t.Errorf("%s: got\n%x\nwant\n%x", s.ID, a, b)
		} else if len(got) == len(want) {
			seen++
		}
	}
	if seen < 10 {
		t.Fatalf("only %d messages compared", seen)
	}
}

func govMessage(t testing.TB, key *keys.PrivateKey) []byte {
	b := fixture.Must(SignGov(rand.Reader, key, RequestHeader{
		Kid: "id", Type: TypeBallot, CreatedAt: 7, ProposalID: "p",
	}, []byte("payload")))(t)
	return b
}

func TestRequestsReadBack(t *testing.T) {
	for _, c := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		key := newKey(t, c)
		r := fixture.Must(ParseGov(govMessage(t, key)))(t)
		if r.Kid != "id" || r.Type != TypeBallot || r.CreatedAt != 7 || r.ProposalID != "p" ||
			string(r.Payload) != "payload" {
			t.Fatalf("%+v", r)
		}
		fixture.Check(t, r.Verify(key.Public()))
		if err := r.Verify(newKey(t, c).Public()); !errors.Is(err, ErrSignature) {
			t.Fatalf("another key: %v", err)
		}
	}
}

func TestRequestsSignedElsewhere(t *testing.T) {
	key := newKey(t, elliptic.P384())
	protected, digest, err := PrepareGov(ES384, RequestHeader{Kid: "id", CreatedAt: 7}, []byte("p"))
	fixture.Check(t, err)
	sig := fixture.Must(key.SignRaw(rand.Reader, digest))(t)
	r, err := ParseGov(FinishGov(protected, []byte("p"), sig))
	if err != nil || r.Verify(key.Public()) != nil {
		t.Fatalf("%v", err)
	}
}

// messageWithHeader builds a message around a hand-made protected header.
func messageWithHeader(hexMap string) []byte {
	protected, err := hex.DecodeString(hexMap)
	if err != nil {
		panic(err)
	}
	return FinishGov(protected, []byte("x"), []byte("y"))
}

func TestErrorPrecedence(t *testing.T) {
	alg, kid := "0126", "044162"
	created := "76" + hex.EncodeToString([]byte(labelGovCreatedAt))
	for name, c := range map[string]struct{ header, want string }{
		"empty map":         {"a0", "Failed to decode protected header: 67"},
		"not a map":         {"80", "Failed to decode protected header: 61"},
		"cut short":         {"a3" + alg, "Failed to decode protected header: 31"},
		"twice":             {"a2" + alg + alg, "Failed to decode protected header: 62"},
		"alg is text":       {"a10161" + "61", "Failed to decode protected header: 61"},
		"kid is text":       {"a2" + alg + "0461" + "61", "Failed to decode protected header: 61"},
		"no kid":            {"a2" + alg + created + "07", "Missing kid in protected header"},
		"no alg":            {"a2" + kid + created + "07", "Missing algorithm in protected header"},
		"no created_at":     {"a2" + alg + kid, "Missing created_at in protected header"},
		"negative":          {"a3" + alg + kid + created + "20", "Header parameter created_at must be positive"},
		"above 63 bits":     {"a3" + alg + kid + created + "1bffffffffffffffff", "Failed to decode protected header: 61"},
		"all as it must be": {"a3" + alg + kid + created + "07", ""},
	} {
		_, err := ParseGov(messageWithHeader(c.header))
		fixture.Equal(t, errText(err), c.want, name)
	}
}

func errText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestMemberKeysOfTheFixturesSignAcceptably(t *testing.T) {
	names := fixture.Glob(t, "ccf-services/*/common/member*_cert.pem")
	for _, name := range names {
		key := fixture.Must(keys.ParsePrivateKeyPEM(fixture.File(t,
			strings.Replace(name, "_cert.pem", "_privk.pem", 1))))(t)
		cert := pki.Parse(t, fixture.File(t, name))
		pub := fixture.Must(keys.CertKey(cert))(t)
		r, err := ParseGov(govMessage(t, key))
		if err != nil || r.Verify(pub) != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzParseGov(f *testing.F) {
	key := newKey(f, elliptic.P256())
	f.Add(govMessage(f, key))
	f.Add(messageWithHeader("a20126044162"))
	f.Add([]byte("\xd2\x84\x40\xa0\x40\x40"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, parse := range []func([]byte) (*Request, error){ParseGov, ParseUser} {
			r, err := parse(b)
			var fault *DecodeError
			if err != nil && !errors.As(err, &fault) {
				t.Fatalf("%v is not a DecodeError", err)
			}
			if err == nil && r.Verify(key.Public()) == nil &&
				!bytes.Contains(b, []byte("payload")) {
				t.Fatal("a forged message verifies")
			}
		}
	})
}

// TestCriticalParametersOfMessages: a message is refused if its signer calls a parameter critical
// that is not read.
func TestCriticalParametersOfMessages(t *testing.T) {
	key := newKey(t, elliptic.P384())
	for name, c := range map[string]struct {
		critical any // nil for no such parameter
		good     bool
	}{
		"nothing":               {nil, true},
		"the feed":              {[]any{"feed"}, true},
		"claims and the feed":   {[]any{15, "feed"}, true},
		"an unknown name":       {[]any{"feed", "only-before"}, false},
		"an unknown number":     {[]any{1000}, false},
		"a negative number":     {[]any{-15}, false},
		"something not there":   {[]any{"iss"}, false},
		"an empty list":         {[]any{}, false},
		"no list":               {"feed", false},
		"a list of other lists": {[]any{[]any{1}, map[string]int{"a": 1}, []byte("feed")}, false},
	} {
		header := map[any]any{
			1: ES384, 15: map[int]int{6: 1}, "feed": "f", "only-before": 2000, 1000: 1,
		}
		if c.critical != nil {
			header[2] = c.critical
		}
		protected := fixture.Must(cbor.Marshal(header))(t)
		message := fixture.Must(signMessage(rand.Reader, key, &Sign1{Protected: protected},
			[]byte("text")))(t)
		s, err := ParseSign1(message)
		if err == nil {
			err = s.VerifyAny(key.Public())
		}
		fixture.Equal(t, err == nil, c.good, name, "is critical", err)
	}
}

// Type and time are read under the application's names, and not under CCF's names.
func TestNamesOfAnApplication(t *testing.T) {
	key := newKey(t, elliptic.P256())
	h := RequestHeader{Kid: "kid", Type: "custom_endpoints", CreatedAt: 1700000000, Prefix: "app."}
	b := fixture.Must(SignUser(rand.Reader, key, h, []byte("{}")))(t)
	r := fixture.Must(ParseUser(b))(t)
	fixture.NoError(t, r.Verify(key.Public()))
	for prefix, want := range map[string]RequestHeader{"app.": h, "ccf.": {}, "other.": {}} {
		typ, created, err := r.AppHeaders(prefix)
		if err != nil || typ != want.Type || created != want.CreatedAt {
			t.Errorf("%s: %q, %d, %v; want %q, %d", prefix, typ, created, err,
				want.Type, want.CreatedAt)
		}
	}
	if r.HasType || r.HasCreatedAt {
		t.Error("the names of CCF are there too")
	}
}

// signWithHeader signs a request with this header, as any client could.
func signWithHeader(t *testing.T, curve elliptic.Curve, header map[any]any,
	gov bool) (*Request, error) {
	t.Helper()
	key := newKey(t, curve)
	protected := fixture.Must(cbor.Marshal(header))(t)
	message := fixture.Must(signMessage(rand.Reader, key, &Sign1{Protected: protected},
		[]byte("text")))(t)
	parse := ParseUser
	if gov {
		parse = ParseGov
	}
	r := fixture.Must(parse(message))(t)
	return r, r.Verify(key.Public())
}

// TestCriticalParametersOfRequests: a request is refused if its signer calls a parameter critical
// that is not read (RFC 9052, section 3.1).
func TestCriticalParametersOfRequests(t *testing.T) {
	for name, c := range map[string]struct {
		critical  any // nil for no such parameter
		user, gov bool
	}{
		"nothing":               {nil, true, true},
		"the algorithm":         {[]any{1}, true, true},
		"a member's time":       {[]any{"ccf.gov.msg.created_at"}, false, true},
		"a user's time":         {[]any{4, "ccf.msg.created_at"}, true, false},
		"a proposal":            {[]any{"ccf.gov.msg.proposal_id"}, false, true},
		"an unknown number":     {[]any{999}, false, false},
		"known and unknown":     {[]any{1, "only-before"}, false, false},
		"something not there":   {[]any{"ccf.msg.type", "ccf.gov.msg.type"}, false, false},
		"an empty list":         {[]any{}, false, false},
		"no list":               {1, false, false},
		"a list of other lists": {[]any{[]any{1}}, false, false},
	} {
		header := map[any]any{
			1: ES256, 4: []byte("signer"), 999: true, "only-before": 2000,
			"ccf.gov.msg.created_at": 1, "ccf.msg.created_at": 1, "ccf.gov.msg.proposal_id": "p",
		}
		if c.critical != nil {
			header[2] = c.critical
		}
		for _, gov := range []bool{false, true} {
			want := c.user
			if gov {
				want = c.gov
			}
			if _, err := signWithHeader(t, elliptic.P256(), header, gov); (err == nil) != want ||
				err != nil && !errors.Is(err, ErrSignature) {
				t.Errorf("%s is critical, member %t: %v", name, gov, err)
			}
		}
	}
}

// The names of RFC 9864 are accepted, each with its own curve only.
func TestNewNamesOfAlgorithms(t *testing.T) {
	curves := map[int64]elliptic.Curve{
		-9: elliptic.P256(), -51: elliptic.P384(), -52: elliptic.P521(),
	}
	for alg := range curves {
		for _, curve := range curves {
			r, err := signWithHeader(t, curve, map[any]any{1: alg, 4: []byte("signer")}, false)
			if !IsSupportedAlg(r.Alg) || (err == nil) != (curves[alg] == curve) {
				t.Errorf("algorithm %d with %s: %v", alg, curve.Params().Name, err)
			}
		}
	}
	for _, alg := range []int64{0, -8, -10, -19, -37, -50, -53} {
		if IsSupportedAlg(alg) {
			t.Errorf("algorithm %d is supported", alg)
		}
	}
}
