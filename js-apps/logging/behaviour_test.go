package logging

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"sort"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/tools/develop/testbed"
	"concordat/tests/fixture"
	"concordat/tests/fixture/sample"
)

// transcript is one recorded request and its answer.
type transcript struct {
	ID, As, Method, Path string
	Seq                  int
	Headers              map[string]any `json:"request_headers"`
	Body                 *content       `json:"request_body"`
	Status               int
	Answer               *content `json:"response_body"`
}

type content struct{ UTF8, B64 string }

func (c *content) text() string {
	if c == nil {
		return ""
	}
	if c.B64 != "" {
		b, _ := base64.StdEncoding.DecodeString(c.B64)
		return string(b)
	}
	return c.UTF8
}

func transcripts(t *testing.T, files ...string) []transcript {
	t.Helper()
	var all []transcript
	for _, name := range files {
		var part []transcript
		fixture.JSON(t, &part, "http-transcripts", name)
		all = append(all, part...)
	}
	sort.SliceStable(all, func(i, j int) bool { return all[i].Seq < all[j].Seq })
	return all
}

// These are of the recordings' first user.
const (
	user0ID   = "3fbccb0f49ae2119c360f45ad1b7533a7155d53003dd2287b9caf475d9e8bf5c"
	user0Data = `{"isAdmin":true,"n":11,"name":"zero"}`
)

const user0Cert = "-----BEGIN CERTIFICATE-----\n" +
	"MIIBUDCB16ADAgECAggY6r0qID4YajAKBggqhkjOPQQDAzAQMQ4wDAYDVQQDEwV1\n" +
	"c2VyMDAeFw0yNDAxMDEwMDAwMDBaFw00OTAxMDEwMDAwMDBaMBAxDjAMBgNVBAMT\n" +
	"BXVzZXIwMHYwEAYHKoZIzj0CAQYFK4EEACIDYgAEa/HyvrWCftI9pSG2R6EQWqPl\n" +
	"huKN8Td3Wpk4PG7mcr0yLLZ8lYsCy59n/ds8ujt/tb8rDTpwQ9g6VTCw5jXeP+WU\n" +
	"uhfayDtikh1I2Y8/HQn0Ia3tyZgbz4C8zQQYxMuqMAoGCCqGSM49BAMDA2gAMGUC\n" +
	"MQC7e/f1aiJhzuJ6UgfWS9rJctCLuduc4bVPGWOLr4NaaAS1yvI4Td1+gkty3eNT\n" +
	"A94CMB4kRJRiSZxQeYAdIqk4Fe7FOivQw0Muiw9Ie7/uMUA9K7GfvxEqfnlMUy06\n" +
	"xUdmhQ==\n-----END CERTIFICATE-----\n"

// Replays the recorded requests of the application's endpoints in order. If an answer was stored
// elsewhere, only its effects are checked.
func TestRecordedRequests(t *testing.T) {
	app := sample.Start(t, App())
	app.Put(tables.JSRuntimeOptions, string(tables.Z8), `{"return_exception_details":true}`)
	user0 := app.AddUser("user0", user0Data)
	compared := 0
	for _, r := range transcripts(t, "03-common.json", "08-app.json", "held-out-steps.json") {
		target := strings.TrimPrefix(strings.SplitN(r.Path, "#", 2)[0], "/app")
		ours := strings.HasPrefix(target, "/log/") || strings.HasPrefix(target, "/custom_auth")
		ours = ours && (strings.HasPrefix(r.ID, "08-app.") || r.ID == "03-common.seed-write")
		framework := r.Status == http.StatusUnauthorized &&
			!strings.HasPrefix(target, "/custom_auth") ||
			r.Status == http.StatusMethodNotAllowed || r.Method == http.MethodOptions ||
			strings.HasSuffix(r.ID, ".nope")
		if !ours || framework {
			continue
		}
		caller := new(testbed.Caller)
		if r.As == "user0" {
			caller = user0
		}
		got := app.Do(caller, r.Method, target, r.Body.text(), plainHeaders(r.Headers)...)
		if r.Status == 0 {
			continue
		}
		compared++
		want := strings.ReplaceAll(r.Answer.text(), user0ID, user0.ID)
		if r.Status != got.Status || !sameBody(got, want) {
			t.Errorf("%s %s %s:\n got  %d %s\n want %d %s", r.ID, r.Method, r.Path, got.Status,
				got.Text(), r.Status, want)
		}
	}
	if compared < 35 {
		t.Errorf("only %d requests compared", compared)
	}
}

func plainHeaders(h map[string]any) (pairs []string) {
	for name, value := range h {
		if s, ok := value.(string); ok {
			pairs = append(pairs, name, s)
		}
	}
	return pairs
}

// sameBody compares bodies byte by byte, and failures by message and reason.
func sameBody(r sample.Response, recorded string) bool {
	if r.Status != http.StatusInternalServerError {
		return r.Text() == recorded
	}
	var got, want struct {
		Error struct {
			Message string
			Details []struct{ Message string }
		}
	}
	return json.Unmarshal(r.Body, &got) == nil && json.Unmarshal([]byte(recorded), &want) == nil &&
		got.Error.Message == want.Error.Message &&
		(len(want.Error.Details) == 0 || slices.Equal(got.Error.Details, want.Error.Details))
}

// tokenHeader matches what depends on the key of a token's issuer.
var tokenHeader = regexp.MustCompile(`("alg"|"kid"): "[^"]+"`)

// Compares multi_auth's answers about callers with the recordings, apart from their keys.
func TestRecordedCallers(t *testing.T) {
	app := sample.Start(t, App())
	user0 := app.AddUser("user0", user0Data)
	user0.Authorization = fixture.Must(app.Token(map[string]any{
		"exp": int64(4102444800), "iss": "https://issuer.example.com/path", "nbf": 1, "sub": "alice",
	}))(t).Authorization
	var cert string
	fixture.Check(t, app.Update(func(tx *kv.Tx) error {
		cert, _ = tables.UserCerts.PEM(tx, user0.ID)
		return nil
	}))
	callers := map[string]*testbed.Caller{
		"09-auth.multi.anonymous": {}, "09-auth.multi.jwt-and-user": user0, "09-auth.multi.all-of": user0,
	}
	for _, r := range transcripts(t, "09-auth.json") {
		caller, ok := callers[r.ID]
		if !ok {
			continue
		}
		delete(callers, r.ID)
		got := fixture.Must(app.Call(caller, testbed.Request{
			Method: "POST", Target: "/app/multi_auth", Body: []byte("payload"),
			Signed: strings.HasSuffix(r.ID, "all-of"),
		}))(t)
		want := strings.NewReplacer(user0ID, user0.ID, user0Cert, cert).Replace(r.Answer.text())
		fixture.Equal(t, tokenHeader.ReplaceAllString(string(got.Body), "$1"),
			tokenHeader.ReplaceAllString(want, "$1"), r.ID)
	}
	if len(callers) > 0 {
		t.Errorf("not recorded: %v", callers)
	}
}

func TestAdminOnly(t *testing.T) {
	app := sample.Start(t, App())
	for data, want := range map[string]int{
		`{"isAdmin":true}`: 200, `{"isAdmin":"true"}`: 403, `{}`: 403, `null`: 403,
	} {
		app.Expect(app.AddUser("u", data), want, "POST", "/log/private/admin_only", `{"id":1,"msg":"x"}`)
	}
}

func TestClaims(t *testing.T) {
	app := sample.Start(t, App())
	claims := func(body string) ledger.Digest {
		return app.Expect(app.AddUser("u", "null"), 200, "POST", "/log/public", body).Claims
	}
	asked := claims(`{"id":100,"msg":"version 1","record_claim":true}`)
	fixture.Equal(t, fmt.Sprintf("%x", asked[:]), "b19f8edae2ee6c225b7278b289c2823ab9accfa225c5d67c4bef270b88ea55f0")
	fixture.Equal(t, claims(`{"id":100,"msg":"version 1"}`), ledger.Digest{})
}
