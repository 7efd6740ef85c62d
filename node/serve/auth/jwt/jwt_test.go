package jwt

import (
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/jwtkeys"
	"concordat/tests/fixture"
)

// sharedCache is shared by all recordings: a token that was accepted once changes no later answer.
var sharedCache TokenCache

type tables map[string]map[string][]byte

func (t tables) Get(table, key string) ([]byte, bool) { v, ok := t[table][key]; return v, ok }

func (t tables) ForEach(table string, f func(string, []byte) bool) {
	for _, k := range slices.Sorted(maps.Keys(t[table])) {
		if !f(k, t[table][k]) {
			return
		}
	}
}

// action is a governance action of a recorded proposal.
type action struct {
	Name string
	Args struct {
		Issuer string
		JWKS   json.RawMessage
	}
}

// apply replays the JWT actions. Those that CCF refused are refused here too, and change nothing.
func (t tables) apply(tt *testing.T, actions []action) {
	tt.Helper()
	for _, a := range actions {
		var changes []jwtkeys.Change
		var err error
		switch a.Name {
		case "set_jwt_issuer", "set_jwt_public_signing_keys":
			if a.Args.JWKS != nil {
				changes, err = jwtkeys.Import(a.Args.Issuer, a.Args.JWKS, t)
			}
		case "remove_jwt_issuer":
			changes, err = jwtkeys.Remove(a.Args.Issuer, t)
		}
		if err != nil {
			tt.Logf("%s: %v", a.Name, err)
			// a failed action undoes its proposal; in the recorded ones the first action fails
			return
		}
		for _, c := range changes {
			if t[c.Table] == nil {
				t[c.Table] = map[string][]byte{}
			}
			if t[c.Table][c.Key] = c.Value; c.Value == nil {
				delete(t[c.Table], c.Key)
			}
		}
	}
}

// errorBody is an OData error as recorded.
type errorBody struct {
	Error *struct {
		Code, Message string
		Details       []struct {
			Policy  string `json:"auth_policy"`
			Message string
		}
	}
}

// recordedNow is about the time of both recordings.
var recordedNow = time.Unix(1795455712, 0)

var clock = regexp.MustCompile(`Current time \d+`)

// libraryText removes wording of CCF's JSON parser, and the time.
func libraryText(s string) string {
	if prefix := "JWT header or payload is not valid JSON: "; strings.HasPrefix(s, prefix) {
		return prefix
	}
	return clock.ReplaceAllString(s, "Current time now")
}

// corrected has the recorded answers that differ here, as tests/compat/DIFFERENCES.md says: the
// reason of the refusal, "" if the token is accepted.
var corrected = map[string]string{
	"auth-jwt/c010": "",
	"auth-jwt/c012": "Malformed JWT: its header is not base64url",
	// the reason of the last of two keys
	"09-auth.jwt.exp-negative": forged,
	"09-auth.jwt.lower-bearer": "",
	"09-auth.jwt.two-spaces":   "",
}

func check(t *testing.T, name, header string, present bool, store tables, status int, body string) {
	t.Helper()
	id, f := Authenticate(header, present, store, recordedNow, &sharedCache)
	if want, ok := corrected[name]; ok {
		if f == nil && want != "" || f != nil &&
			(f.Status != http.StatusUnauthorized || f.Message != want) {
			t.Errorf("%s: %v, want %q", name, f, want)
		}
		return
	}
	if status == http.StatusOK {
		if f != nil {
			t.Errorf("%s: refused: %v", name, f)
		}
		return
	}
	var want errorBody
	if err := json.Unmarshal([]byte(body), &want); err != nil || want.Error == nil {
		t.Fatalf("%s: %s: %v", name, body, err)
	}
	message := want.Error.Message
	if len(want.Error.Details) > 0 {
		message = want.Error.Details[0].Message
	}
	switch {
	case f == nil:
		t.Errorf("%s: accepted as %v", name, id)
	case f.Status != status || f.Code != want.Error.Code ||
		libraryText(f.Message) != libraryText(message):
		t.Errorf("%s:\n got  %d %s %s\n want %d %s %s", name, f.Status, f.Code, f.Message, status,
			want.Error.Code, message)
	}
}

func TestGoldenProbes(t *testing.T) {
	var recorded struct {
		Calls []struct {
			ID, Probe, Kind string
			Request         struct {
				Actions []action
				Headers [][2]string
			}
			Status int
			Body   struct{ Text string }
		}
	}
	fixture.JSON(t, &recorded, "js-probes", "calls.json")
	store, cache := tables{}, 0
	for _, c := range recorded.Calls {
		if c.Probe != "auth-jwt" {
			continue
		}
		if c.Kind == "proposal" && c.Status == http.StatusOK {
			store.apply(t, c.Request.Actions)
		}
		if c.Kind != "call" {
			continue
		}
		cache++
		header, present := "", false
		for _, h := range c.Request.Headers {
			if h[0] == "authorization" {
				header, present = h[1], true
			}
		}
		check(t, c.ID, header, present, store, c.Status, c.Body.Text)
		if c.Status == http.StatusOK {
			compareCaller(t, c.ID, header, store, c.Body.Text)
		}
	}
	fixture.Equal(t, cache, 28, "calls compared")
}

// compareCaller checks the identity against the caller object in JavaScript. The engine reads
// numbers as doubles, so both sides are read that way.
func compareCaller(t *testing.T, name, header string, store tables, body string) {
	t.Helper()
	var want struct {
		Caller struct {
			JWT struct {
				KeyIssuer       string
				Header, Payload json.RawMessage
			}
		}
	}
	fixture.Decode(t, []byte(body), &want)
	id, f := Authenticate(header, true, store, recordedNow, &sharedCache)
	if f != nil {
		return
	}
	fixture.Equal(t, id.KeyIssuer, want.Caller.JWT.KeyIssuer, name, "key issuer")
	// the nearest double
	exact := strings.NewReplacer("12345678901234567890", "12345678901234567000")
	fixture.Equal(t, string(id.Header), string(want.Caller.JWT.Header), name,
		"header")
	fixture.Equal(t, exact.Replace(string(id.Payload)), string(want.Caller.JWT.Payload), name,
		"payload")
}

// transcript has the parts of a recorded request that are used here.
type transcript struct {
	ID      string
	Seq     int
	Path    string
	Headers map[string]any `json:"request_headers"`
	COSE    *struct {
		Payload *struct{ UTF8 string }
	}
	JWT    *struct{ Mutation string }
	Status int
	Body   *struct{ UTF8 string } `json:"response_body"`
}

func TestGoldenTranscripts(t *testing.T) {
	var all []transcript
	for _, file := range []string{"07-actions.json", "09-auth.json", "held-out-steps.json"} {
		var part []transcript
		fixture.JSON(t, &part, "http-transcripts", file)
		all = append(all, part...)
	}
	slices.SortStableFunc(all, func(a, b transcript) int { return a.Seq - b.Seq })
	store, cache := tables{}, 0
	for _, r := range all {
		if strings.HasSuffix(r.ID, ".create") && r.COSE != nil && r.COSE.Payload != nil {
			var proposal struct{ Actions []action }
			if json.Unmarshal([]byte(r.COSE.Payload.UTF8), &proposal) == nil {
				store.apply(t, proposal.Actions)
			}
		}
		header, present := r.Headers["authorization"].(string)
		if !strings.HasPrefix(r.ID, "09-auth.jwt.") || r.Body == nil ||
			r.ID == "09-auth.jwt.with-user-cert" {
			continue
		}
		cache++
		check(t, r.ID, header, present, store, r.Status, r.Body.UTF8)
	}
	if cache < 30 {
		t.Errorf("only %d requests compared", cache)
	}
}
