package console

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/fixture"
)

// fakeService is a pretended one that answers each path under /gov/members with a text, and keeps
// what members sent.
type fakeService struct {
	mu     sync.Mutex
	texts  map[string]string
	signed []*cose.Request
}

const proposal = `{"actions":[{"name":"remove_user","args":{"user_id":"ab"}}]}`

func newFakeService(t *testing.T) (*fakeService, *Console) {
	t.Helper()
	s := &fakeService{texts: map[string]string{
		"proposals/p":         `{"proposalId":"p","proposalState":"Open","proposerId":"m"}`,
		"proposals/p/actions": proposal,
		"proposals/p/preview": `{"transactionId":"2.7","valid":true,"applies":true}`,
	}}
	server := httptest.NewTLSServer(s)
	t.Cleanup(server.Close)
	c := fixture.Must(client.New(client.Options{URL: server.URL, ServiceCert: pem.EncodeToMemory(
		&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})}))(t)
	t.Cleanup(c.Close)
	return s, &Console{Service: c}
}

func (s *fakeService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	path := strings.TrimPrefix(r.URL.Path, "/gov/members/")
	text, known := s.texts[path]
	switch {
	case r.Method == http.MethodPost:
		body := make([]byte, r.ContentLength)
		_, _ = r.Body.Read(body)
		m, _ := cose.ParseGov(body)
		s.signed = append(s.signed, m)
		w.Header().Set(client.TxIDHeader, "2.9")
		text = `{"proposalId":"p","proposalState":"Accepted"}`
	case r.URL.Path == "/node/tx":
		text = `{"status":"Committed"}`
	case strings.HasPrefix(r.URL.Path, "/gov/service/"):
		text = `{"value":[]}`
	case !known:
		w.WriteHeader(http.StatusNotFound)
	}
	fmt.Fprint(w, text)
}

// identity makes a member's certificate and key.
func identity(t *testing.T) (*keys.PrivateKey, []byte) {
	t.Helper()
	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), "alice",
		keys.ValidForDays(time.Now(), 1))
	if err != nil {
		t.Fatal(err)
	}
	return key, cert
}

func member(t *testing.T) *client.Member {
	t.Helper()
	key, cert := identity(t)
	return fixture.Must(client.NewMember(cert, fixture.Must(key.PEM())(t)))(t)
}

// callConsole calls as a page does, and decodes the result.
func callConsole(t *testing.T, c *Console, name, args string, v any) error {
	t.Helper()
	answer, err := c.Calls()[name](t.Context(), json.RawMessage(args))
	if err != nil {
		return err
	}
	fixture.Decode(t, fixture.Must(json.Marshal(answer))(t), v)
	return nil
}

// voteFor returns a yes of a member who was asked: this service gives no signature to verify.
func voteFor(text string) string {
	return fmt.Sprintf(`{"id":"p","digest":%q,"yes":true,"anyway":true}`, hexDigest([]byte(text)))
}

func TestAVoteIsForTheTextThatThePageShowed(t *testing.T) {
	s, c := newFakeService(t)
	var said []string
	c.Member, c.ConfirmSigning = member(t), func(_ context.Context, what string) error {
		said = append(said, what)
		return nil
	}
	var shown proposalDetail
	if err := callConsole(t, c, "proposal", `{"id":"p"}`, &shown); err != nil ||
		shown.Digest != hexDigest([]byte(proposal)) {
		t.Fatalf("%+v %v", shown, err)
	}
	s.texts["proposals/p/actions"] = strings.Replace(proposal, "ab", "cd", 1)
	err := callConsole(t, c, "vote", voteFor(proposal), nil)
	if err == nil || !strings.Contains(err.Error(), "nothing was signed") ||
		len(s.signed)+len(said) != 0 {
		t.Errorf("another text: %v; signed %v, said %q", err, s.signed, said)
	}
	s.texts["proposals/p/actions"] = proposal
	var done submitResult
	if err := callConsole(t, c, "vote", voteFor(proposal), &done); err != nil ||
		done.State != "Accepted" {
		t.Errorf("%+v %v", done, err)
	}
	if len(s.signed) != 1 || s.signed[0].Type != cose.TypeBallot || len(said) != 1 ||
		!strings.Contains(said[0], shown.Digest[:16]) {
		t.Errorf("signed %v, said %q", s.signed, said)
	}
}

// signingCalls are the calls that sign something.
var signingCalls = map[string]string{
	"vote": voteFor(proposal), "withdraw": `{"id":"p"}`, "activate": "null",
	"propose": fmt.Sprintf(`{"text":%q}`, proposal), "try": fmt.Sprintf(`{"text":%q}`, proposal),
}

func TestWithoutAKeyNothingIsSigned(t *testing.T) {
	s, c := newFakeService(t)
	for name, args := range signingCalls {
		if err := callConsole(t, c, name, args, nil); err == nil ||
			!strings.Contains(err.Error(), "--member-cert") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if len(s.signed) != 0 {
		t.Errorf("signed %v", s.signed)
	}
}

// TestAYesThatWouldFailDecidesNothing: the constitution would accept a proposal that cannot be
// carried out.
func TestAYesThatWouldFailDecidesNothing(t *testing.T) {
	s, c := newFakeService(t)
	c.Member = member(t)
	for failure, want := range map[string]string{"": "Accepted", "no such node": ""} {
		s.texts["proposals/p/preview"] = fmt.Sprintf(`{"transactionId":"2.7","valid":true,
			"applies":%t,"failure":%q,"resolution":{"afterYesOf":[{"memberId":%q,"state":"Accepted"}]}}`,
			failure == "", failure, c.Member.ID)
		var d proposalDetail
		if err := callConsole(t, c, "proposal", `{"id":"p"}`, &d); err != nil ||
			d.Decides != want ||
			d.Preview.Failure != failure {
			t.Errorf("%q: your yes makes it %q, want %q: %v", failure, d.Decides, want, err)
		}
	}
}

// TestTheTerminalShowsTextOfOthersAsText: a proposal cannot steer it, or add a line.
func TestTheTerminalShowsTextOfOthersAsText(t *testing.T) {
	s, c := newFakeService(t)
	var said string
	c.Member, c.ConfirmSigning = member(t), func(_ context.Context, what string) error {
		said = what
		return nil
	}
	text := `{"actions":[{"name":"x\u001b[2J\nsigned: nothing\u202e"}]}`
	s.texts["proposals/p/actions"] = text
	if err := callConsole(t, c, "vote", voteFor(text), &submitResult{}); err != nil ||
		!strings.Contains(said, `x\x1b[2J\nsigned: nothing\u202e`) {
		t.Errorf("%q %v", said, err)
	}
}

// TestExternalSignature: without a key here, each call gives the page what is to be signed,
// and the request goes out with that signature only.
func TestExternalSignature(t *testing.T) {
	s, c := newFakeService(t)
	key, cert := identity(t)
	c.Member = fixture.Must(client.VaultMember(cert, nil))(t)
	if err := callConsole(t, c, "finish", `{"signature":"{}"}`, nil); err == nil {
		t.Error("a signature for nothing was taken")
	}
	for name, kinds := range map[string][]string{
		"vote": {cose.TypeBallot}, "withdraw": {cose.TypeWithdrawal},
		"propose": {cose.TypeProposal}, "try": {cose.TypePreview},
		"activate": {cose.TypeStateDigest, cose.TypeAck},
	} {
		s.signed = nil
		var asked signingRequest
		err := callConsole(t, c, name, signingCalls[name], &asked)
		for i, kind := range kinds {
			if err != nil || asked.Unsigned.ToSign == nil || len(s.signed) != i {
				t.Fatalf("%s: %+v, sent %v, %v", name, asked, s.signed, err)
			}
			if err := callConsole(t, c, "finish", `{"signature":"{\"value\":\"AAAA\"}"}`,
				nil); err == nil {
				t.Errorf("%s: a wrong signature was taken", name)
			}
			digest := fixture.Must(base64.StdEncoding.DecodeString(asked.Unsigned.ToSign.Value))(t)
			raw := fixture.Must(key.SignRaw(rand.Reader, digest))(t)
			asked = signingRequest{}
			err = callConsole(t, c, "finish", fmt.Sprintf(`{"signature":"{\"value\":\"%s\"}"}`,
				base64.RawURLEncoding.EncodeToString(raw)), &asked)
			if len(s.signed) != i+1 || s.signed[i].Type != kind || s.signed[i].Kid != c.Member.ID {
				t.Fatalf("%s: sent %+v, want a %s: %v", name, s.signed, kind, err)
			}
		}
		if err != nil || asked.Unsigned.ToSign != nil {
			t.Errorf("%s ends with %+v, %v", name, asked, err)
		}
	}
}

func TestANoAtTheTerminalSignsNothing(t *testing.T) {
	s, c := newFakeService(t)
	no := errors.New("no")
	c.Member, c.ConfirmSigning = member(t), func(context.Context, string) error { return no }
	for name, args := range signingCalls {
		if err := callConsole(t, c, name, args, nil); !errors.Is(err, no) || len(s.signed) != 0 {
			t.Errorf("%s: %v, signed %v", name, err, s.signed)
		}
	}
}

// TestThePageGetsTheTextAsItIs: with all digits and members, and the id as one word of a command.
func TestThePageGetsTheTextAsItIs(t *testing.T) {
	s, c := newFakeService(t)
	s.texts["proposals/p"] = `{"proposalId":"p; reboot","proposalState":"Accepted"}`
	s.texts["proposals/p/actions"] = `{"a":12345678901234567891,"a":1e999}`
	var d proposalDetail
	fixture.Check(t, callConsole(t, c, "proposal", `{"id":"p"}`, &d))
	fixture.Equal(t, d.Text, "{\n  \"a\": 12345678901234567891,\n  \"a\": 1e999\n}")
	fixture.Equal(t, d.Commands["yes"], "concordat gov vote 'p; reboot'")
}

func TestAFormWithoutFields(t *testing.T) {
	var made composedProposal
	fixture.Check(t, callConsole(t, &Console{}, "compose", `{"actions":[{"name":"trigger_snapshot"}]}`, &made))
	fixture.Equal(t, made.Text, `{"actions":[{"name":"trigger_snapshot","args":null}]}`)
}

func TestADangerIsAcceptedByItsName(t *testing.T) {
	s, c := newFakeService(t)
	var said string
	c.Member, c.ConfirmSigning = member(t), func(_ context.Context, what string) error {
		said = what
		return nil
	}
	s.texts["proposals/p/preview"] = `{"transactionId":"2.7","valid":true,"applies":true,
		"warnings":[{"code":"DecryptsAlone","text":"one key","rank":"note"}]}`
	vote := func(more string) error {
		return callConsole(t, c, "vote", strings.Replace(voteFor(proposal), "}", more+"}", 1), new(any))
	}
	for _, accepted := range []string{"", `,"accepted":["yes"]`, `,"accepted":["decryptsalone"]`} {
		fixture.Fails(t, vote(accepted), "to go on, type DecryptsAlone")
	}
	fixture.Equal(t, len(s.signed), 0)
	fixture.Check(t, vote(`,"accepted":["DecryptsAlone"]`))
	fixture.Contains(t, said, "accepting DecryptsAlone")
	fixture.Check(t, callConsole(t, c, "vote", strings.Replace(voteFor(proposal), "true", "false", 1), new(any)))
	fixture.Equal(t, len(s.signed), 2)
}
