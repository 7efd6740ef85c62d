//go:build integration

// Package transparency uses the built-in transparency service over HTTP. tests/clients has its
// official clients.
package transparency

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/ledger/scitt"
	"concordat/node/tools/audit/issuer"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

const settings = `{
	"authentication": {"jwt": {"requiredClaims": {"iss": "https://a.example", "aud": "scitt"}}},
	"policy": {"policyScript": "export const apply = h => h.cwt.sub != 'bad' || 'a bad subject'"},
	"maxSignedStatementBytes": 5000
}`

// user is the first user at a node of a service.
type user struct {
	*service.Service
	url    string
	client *http.Client
	issuer *issuer.Issuer
}

func (u user) send(method, path string, body []byte, header ...string) *service.Reply {
	u.Helper()
	h := http.Header{}
	for i := 0; i < len(header); i += 2 {
		h.Set(header[i], header[i+1])
	}
	return service.Send(u, u.client, method, u.url+path, h, string(body))
}

func (u user) get(path string) *service.Reply { u.Helper(); return u.send("GET", path, nil) }

func (u user) sign(subject string) []byte {
	digest := sha256.Sum256([]byte(subject))
	return fixture.Must(u.issuer.SignDigest(subject, "text/plain", digest, time.Now()))(u)
}

// expectProblem checks an error's status, form and code.
func (u user) expectProblem(r *service.Reply, status int, code string) {
	u.Helper()
	r.Must(status).HasHeader("content-type", scitt.ProblemType)
	p, _ := scitt.ParseProblem([]byte(r.Body))
	fixture.Equal(u, p.Title, code, p.Detail)
	fixture.Equal(u, p.Detail != "" && r.Header.Get("x-ms-request-id") != "", true, code)
}

// list follows the pages of a list.
func (u user) list(query string) (ids []string) {
	for link := "/entries/txIds?" + query; link != ""; {
		var page struct {
			TransactionIDs []string
			NextLink       string
		}
		r := u.get(link)
		if p, _ := scitt.ParseProblem([]byte(r.Body)); p.Title == "IndexingInProgressRetryLater" {
			continue
		}
		r.Must(200).DecodeJSON(&page)
		ids, link = append(ids, page.TransactionIDs...), page.NextLink
	}
	return ids
}

// register returns the id of an entry once it is committed.
func (u user) register(statement []byte, header ...string) string {
	u.Helper()
	r := u.send("POST", "/entries", statement, header...)
	id := r.TxID()
	r.HasHeader("location", u.url+"/entries/"+id.String())
	for r.Status == 202 || r.Status == 204 { // on a busy machine
		r = u.get("/entries/" + id.String())
	}
	r.HasHeader("content-type", "application/cose")
	fixture.Must(receipt.Verify([]byte(r.Body), u.Cert(),
		receipt.Options{Claims: statement, TxID: id}))(u)
	return r.TxID().String()
}

func TestTransparencyService(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 2, Builtin: "transparency", BuiltinSettings: settings, MaxBody: "64KB",
	})
	backup, by := s.Backups()[0], fixture.Must(issuer.Generate("alice", time.Now()))(t)
	for _, part := range []struct {
		name string
		run  func(user)
	}{
		{"bad input writes nothing", checkBadInput}, {"tokens", checkTokens},
		{"repeats", checkRepeats}, {"versions", checkVersions}, {"pages", checkPages},
		{"a broken policy", checkBrokenPolicy},
	} {
		t.Run(part.name, func(t *testing.T) {
			part.run(user{s.On(t), backup.URL, s.On(t).HTTP("user0"), by})
		})
	}
}

func checkBadInput(u user) {
	good, forger := u.sign("tool"), u
	other := fixture.Must(issuer.Generate("alice", time.Now()))(u)
	forger.issuer = &issuer.Issuer{DID: u.issuer.DID, Chain: u.issuer.Chain, Key: other.Key}
	for _, c := range []struct {
		body   []byte
		status int
		code   string
	}{
		{nil, 400, "InvalidInput"},
		{good[:len(good)-1], 400, "InvalidInput"},
		{[]byte("\xd2\x84\x40\xa1\x00" + strings.Repeat("\x81", 4000)), 400, "InvalidInput"},
		{forger.sign("tool"), 400, "InvalidInput"},
		{u.sign("bad"), 400, "PolicyFailed"},
		{make([]byte, 5001), 400, "PayloadTooLarge"},
		{make([]byte, 70_000), 413, "PayloadTooLarge"},
	} {
		u.expectProblem(u.send("POST", "/entries", c.body), c.status, c.code)
	}
	id := u.register(good)
	fixture.SlicesEqual(u, u.list(""), []string{id})
	fixture.SlicesEqual(u, u.list(fmt.Sprintf("digest=%X", sha256.Sum256([]byte("tool")))),
		[]string{id})
	fixture.SlicesEqual(u, u.list("subject=bad"), nil)
	fixture.SlicesEqual(u, u.list("from=1000000"), nil)

	u.expectProblem(u.get("/entries/x"), 400, "InvalidInput")
	u.expectProblem(u.get("/entries/2.1"), 404, "ResourceNotFound")
	u.expectProblem(u.get("/entries/2.1/statement?api-version=2026-03-26"), 400, "InvalidInput")
	u.expectProblem(u.get("/entries/9.1"), 404, "TransactionInvalid")
	u.expectProblem(u.get("/entries/txIds?from=x"), 400, "QueryParameterError")
	u.expectProblem(u.get("/nothing"), 404, "ResourceNotFound")
	u.expectProblem(u.send("DELETE", "/entries", nil, "x-ms-client-request-id", "7").
		HasHeader("x-ms-client-request-id", "7"), 405, "UnsupportedHttpVerb")
}

// trustTokens makes members trust an issuer of tokens, and returns its signer.
func (u user) trustTokens(name string) func(iss, aud string) string {
	b64 := base64.RawURLEncoding.EncodeToString
	key := fixture.Must(keys.NewPrivateKey(
		fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(u)))(u)
	point := fixture.Must(key.Public().Bytes())(u)
	u.Pass(service.Action{Name: "set_jwt_issuer", Args: service.Args{
		"issuer": name, "jwks": service.Args{"keys": []service.Args{{
			"kty": "EC", "crv": "P-256", "kid": key.ID(), "x": b64(point[1:33]), "y": b64(point[33:]),
		}}},
	}})
	return func(iss, aud string) string {
		text := b64(fixture.Encode(u, service.Args{"alg": "ES256", "kid": key.ID()})) + "." +
			b64(fixture.Encode(u, service.Args{
				"iss": iss, "aud": aud, "sub": "alice", "exp": time.Now().Add(time.Hour).Unix(),
			}))
		digest := sha256.Sum256([]byte(text))
		return "Bearer " + text + "." + b64(fixture.Must(key.SignRaw(rand.Reader, digest[:]))(u))
	}
}

func checkTokens(u user) {
	const a, b = "https://a.example", "https://b.example"
	byA, byB := u.trustTokens(a), u.trustTokens(b)
	statement, holder := u.sign("by token"), u
	holder.client = u.HTTP("")
	for _, token := range []string{
		"", "Bearer x", byA(a, "another"), byA(b, "scitt"), byB(b, "scitt"), byB(a, "scitt"),
	} {
		holder.expectProblem(holder.send("POST", "/entries", statement, "authorization", token).
			HasHeader("www-authenticate", "Bearer"), 401, "InvalidAuthenticationInfo")
	}
	id := holder.send("POST", "/entries?api-version=2026-03-26", statement,
		"authorization", byA(a, "scitt")).Must(303).TxID().String()
	holder.expectProblem(holder.get("/entries/"+id), 401, "InvalidAuthenticationInfo")
	holder.get("/jwks").Must(200)
	u.register(u.sign("later"))
	fixture.SlicesEqual(u, u.list("subject=by+token"), []string{id})

	repeat := func() *service.Reply {
		return holder.send("POST", "/entries?api-version=2026-03-26", statement,
			"authorization", byA(a, "scitt"), "idempotency-key", "before the vote")
	}
	repeat().Must(303)
	u.Pass(service.Action{Name: "set_scitt_configuration", Args: service.Args{
		"configuration": json.RawMessage(strings.Replace(settings, `"scitt"`, `"another"`, 1)),
	}})
	holder.expectProblem(repeat(), 401, "InvalidAuthenticationInfo")
}

func checkRepeats(u user) {
	const uuid = "11111111-2222-4333-8444-555555555555"
	statement := u.sign("repeated")
	var ids []string
	for _, header := range []string{"idempotency-key", "x-ms-client-request-id"} {
		id := u.register(statement, header, uuid)
		fixture.Equal(u, u.register(statement, header, uuid), id, header)
		ids = append(ids, id)
	}
	ids = append(ids, u.register(statement))
	u.register(u.sign("another"), "x-ms-client-request-id", uuid)
	for _, id := range []string{uuid, "job-17", "job-17"} {
		ids = append(ids, u.register(statement, "x-ms-client-request-id", id))
	}
	u.expectProblem(u.get("/entries/txIds?subject=a&subject=b"), 400, "QueryParameterError")
	u.expectProblem(u.send("POST", "/entries?waitForCommit=false&waitForCommit=true", statement),
		400, "QueryParameterError")
	fixture.SlicesEqual(u, u.list(fmt.Sprintf("digest=%x", sha256.Sum256(statement))), ids)

	off := strings.Replace(settings, "{", `{"ignoreClientRequestId": true,`, 1)
	u.Pass(service.Action{
		Name: "set_scitt_configuration", Args: service.Args{"configuration": json.RawMessage(off)},
	})
	header := []string{"x-ms-client-request-id", "2" + uuid[1:]}
	first := u.register(statement, header...)
	fixture.Equal(u, u.register(statement, header...) != first, true, "the id is ignored")
	fixture.Equal(u, u.register(statement, "idempotency-key", uuid), ids[0])
}

func checkVersions(u user) {
	const newer, older = "?api-version=2026-03-26", "?api-version=2025-01-31-preview"
	r := u.send("POST", "/entries"+older, u.sign("tool")).Must(202).Contains("running")
	r.HasHeader("location", u.url+"/operations/"+r.TxID().String())
	id := u.register(u.sign("tool"))
	u.get("/operations/"+id).Must(200).Contains("succeeded", id)
	u.get("/entries/"+id+newer).HasHeader("content-type", "application/scitt-receipt+cose").
		HasHeader("x-ms-ccf-transaction-id", id)
	r = u.get("/entries/"+id+"/statement"+newer).
		HasHeader("content-type", "application/scitt-statement+cose")
	verdict := fixture.Must(receipt.Verify([]byte(r.Body), u.Cert(), receipt.Options{}))(u)
	fixture.Equal(u, verdict.Statement, true)
	u.get("/.well-known/scitt-keys/" + base64.RawURLEncoding.EncodeToString([]byte(verdict.SignedBy))).
		Must(200).Contains(verdict.SignedBy)

	future := fmt.Sprintf("%d.1000000", verdict.TxID.View)
	u.get("/entries/" + future).Must(204)
	u.get("/entries/"+future+newer).Must(302).HasHeader("location", u.url+"/entries/"+future)
	u.get("/operations/" + future).Must(202).Contains("running")
	u.expectProblem(u.get("/entries/"+future+older).HasHeader("retry-after", "1"), 503,
		"TransactionNotCached")
}

func checkPages(u user) {
	statement, direct := u.sign("many"), u
	direct.url = u.Leader().URL
	var ids []string
	for range 1000 {
		r := direct.send("POST", "/entries?api-version=2026-03-26", statement).Must(303)
		ids = append(ids, r.TxID().String())
	}
	ids = append(ids, u.register(statement))
	fixture.SlicesEqual(u, u.list("subject=many"), ids)
	link := u.get("/entries/txIds?subject=many").Must(200).Str("nextLink")
	u.expectProblem(u.get(link[:len(link)-1]), 400, "QueryParameterError")
}
