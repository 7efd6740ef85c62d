//go:build integration

package apps

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// requestObject is a request as an endpoint saw it.
type requestObject struct {
	Headers                                   map[string]string
	Query, Path, Method, Hostname, Route, URL string
	Params                                    map[string]string
	Body                                      map[string]any
	Caller                                    map[string]any
}

var requestChecks = []check{
	{16, "request_fields", func(t *tester) {
		for _, method := range []string{"GET", "POST", "DELETE"} {
			r := t.send(testRequest{
				method: method, path: "/app/echo/bar?x=1&y=a%20b",
				header: http.Header{"X-Some": {"Thing"}},
			}).Must(200)
			var got requestObject
			r.DecodeJSON(&got)
			host := strings.TrimPrefix(t.nodes[0].URL, "https://")
			for _, h := range []string{"accept-encoding", "user-agent", "content-length"} {
				delete(got.Headers, h)
			}
			want := requestObject{
				Headers: map[string]string{"host": host, "x-some": "Thing"}, Query: "x=1&y=a%20b",
				Path: "/app/echo/bar", Method: method,
				Hostname: host, Route: "/app/echo/{foo}", URL: "/app/echo/bar?x=1&y=a%20b",
				Params: map[string]string{"foo": "bar"},
				Body:   map[string]any{}, Caller: map[string]any{"policy": "no_auth"},
			}
			fixture.DeepEqual(t, got, want)
		}
	}},
	{17, "hostname_without_host", func(t *tester) {
		answer := service.SendRaw(t, t.nodes[0].URL, "GET /app/echo/x HTTP/1.1\r\nx-a: b\r\n\r\n")
		mustContain(t.T, "the answer", answer, "HTTP/1.1 200 OK")
		mustContain(t.T, "the answer", answer, `"hostname":null`)
	}},
	{18, "lower_case_header_names", func(t *tester) {
		answer := service.SendRaw(t, t.nodes[0].URL, "GET /app/echo/x HTTP/1.1\r\nHOST: h\r\n"+
			"X-UPPER-Name: VALUE\r\nX-Upper-Name: second\r\n\r\n")
		mustContain(t.T, "the answer", answer, `"headers":{"host":"h","x-upper-name":"VALUE"}`)
	}},
	{19, "body_functions", func(t *tester) {
		t.js(`const b = request.body; return { body: [b.text() === b.text(), b.text().length === b.arrayBuffer().byteLength, threw(() => b.json()).threw !== undefined, threw(() => b.text(1)), threw(() => b.json(1, 2)), threw(() => b.arrayBuffer(undefined))] }`).
			Must(200).Text(`[true,true,true,{"threw":"TypeError: Passed 1 arguments, but expected none"},{"threw":"TypeError: Passed 2 arguments, but expected none"},{"threw":"TypeError: Passed 1 arguments, but expected none"}]`)
	}},
	{20, "invalid_json", func(t *tester) {
		t.js(`try { request.body.json() } catch (e) { return { body: [e instanceof SyntaxError, e.stack.includes("<body>")] } }`).Must(200).Text(`[true,true]`)
		t.js(`request.body.json()`).Failed("Exception thrown while executing.")
	}},
	{21, "stringify_request", func(t *tester) {
		t.js(`return { body: Object.keys(JSON.parse(JSON.stringify(request))) }`).Must(200).Text(`["headers","query","path","method","hostname","route","url","params","body","caller"]`)
	}},
	{22, "callers", checkCallers},
	{23, "no_policy_no_caller", func(t *tester) {
		t.send(testRequest{method: "POST", path: "/app/who/nobody", who: "user0"}).Must(200).
			Text("null")
	}},
	{24, "first_policy_that_holds", func(t *tester) {
		policy := func(who string, h http.Header) string {
			return t.send(testRequest{
				who: who, method: "POST", path: "/app/who/either", header: h,
			}).Must(200).Str("policy")
		}
		bearer := http.Header{"Authorization": {"Bearer " + t.token(nil)}}
		if got := []string{
			policy("user0", bearer), policy("user0", nil), policy("", nil),
		}; fmt.Sprint(got) != "[jwt user_cert no_auth]" {
			t.Errorf("%s", got)
		}
		r := t.send(testRequest{method: "POST", path: "/app/who/cert"}).Fails(401,
			"InvalidAuthenticationInfo", "Invalid authentication credentials.")
		r.Contains(`{"auth_policy":"member_cert","code":"InvalidAuthenticationInfo","message":"No caller member certificate"},{"auth_policy":"user_cert"`)
	}},
}

const issuerName = "https://issuer.example"

var issuerKey = sync.OnceValues(func() (*rsa.PrivateKey, error) {
	return rsa.GenerateKey(rand.Reader, 2048)
})

// token returns a token of an issuer that the service trusts from the first call on.
func (t *tester) token(claims args) string {
	t.Helper()
	key := fixture.Must(issuerKey())(t)
	b64 := base64.RawURLEncoding.EncodeToString
	if t.send(testRequest{path: "/gov/service/jwk?api-version=2024-07-01"}).Value("keys", "k1") ==
		nil {
		jwk := args{
			"kid": "k1", "kty": "RSA", "n": b64(key.N.Bytes()), "e": "AQAB", "issuer": issuerName,
		}
		t.passProposal(action("set_jwt_issuer", args{
			"issuer": issuerName, "jwks": args{"keys": []any{jwk}},
		}))
	}
	all := args{"iss": issuerName, "exp": time.Now().Add(time.Hour).Unix(), "sub": "alice"}
	maps.Copy(all, claims)
	signed := b64([]byte(`{"alg":"RS256","kid":"k1"}`)) + "." + b64([]byte(toJSON(all)))
	digest := sha256.Sum256([]byte(signed))
	return signed + "." + b64(fixture.Must(rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest[:]))(t))
}

func checkCallers(t *tester) {
	cert := t.Read("user0_cert.pem")
	t.passProposal(action("set_user", args{
		"cert": string(cert), "user_data": args{"role": "auditor", "a": 1},
	}))
	t.Cleanup(func() { t.passProposal(action("set_user", args{"cert": string(cert)})) })
	memberCert := t.Read("member0_cert.pem")
	user := `"id":"` + t.ids["user0"] + `","data":{"a":1,"role":"auditor"},"cert":` +
		toJSON(string(cert)) + `}`
	who := func(policy, who string, h http.Header, body string) *reply {
		return t.send(testRequest{
			who: who, method: "POST", path: "/app/who/" + policy, header: h, body: body,
		}).Must(200)
	}
	who("no_auth", "", nil, "").Text(`{"policy":"no_auth"}`)
	who("user_cert", "user0", nil, "").Text(`{"policy":"user_cert",` + user)
	who("member_cert", "member0", nil, "").Text(`{"policy":"member_cert","id":"` +
		t.ids["member0"] + `","data":null,"cert":` + toJSON(string(memberCert)) + `}`)
	who("any_cert", "user0", nil, "").Text(`{"policy":"any_cert","cert":` +
		toJSON(string(cert)) + `}`)
	token := t.token(args{"exp": 4102444800})
	jwt := `{"policy":"jwt","jwt":{"keyIssuer":"https://issuer.example","header":{"alg":"RS256","kid":"k1"},"payload":{"exp":4102444800,"iss":"https://issuer.example","sub":"alice"}}}`
	bearer := http.Header{"Authorization": {"Bearer " + token}}
	who("jwt", "", bearer, "").Text(jwt)
	who("all", "user0", bearer, "").Text(`{"jwt":` + jwt + `,"user_cert":{"policy":"user_cert",` +
		user + `,"policy":["jwt","user_cert"]}`)
	key := fixture.Must(keys.ParsePrivateKeyPEM(t.Read("user0_privk.pem")))(t)
	envelope := fixture.Must(cose.SignGov(rand.Reader, key,
		cose.RequestHeader{Kid: t.ids["user0"], CreatedAt: 1, Type: "log"}, []byte("signed")))(t)
	who("user_cose_sign1", "", http.Header{"Content-Type": {"application/cose"}},
		string(envelope)).Text(`{"cose":{"content":{}},"policy":"user_cose_sign1",` + user)
	for _, policy := range []string{
		"user_cert", "member_cert", "any_cert", "jwt", "user_cose_sign1", "all",
	} {
		t.send(testRequest{method: "POST", path: "/app/who/" + policy}).Fails(401,
			"InvalidAuthenticationInfo", "Invalid authentication credentials.")
	}
}
