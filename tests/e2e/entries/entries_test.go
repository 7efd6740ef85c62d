//go:build integration

// Package entries tests the built-in ledger over HTTP. tests/clients uses it with Azure's clients.
package entries

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// caller sends requests to the application.
type caller struct {
	*service.Service
	client *http.Client
	header http.Header
}

func (c caller) send(method, path, body string) *service.Reply {
	c.Helper()
	return service.Send(c, c.client, method, c.Nodes()[0].URL+path, c.header, body)
}

func (c caller) get(path string) *service.Reply {
	c.Helper()
	return c.send("GET", path, "")
}

func (c caller) write(query, contents string) ledger.TxID {
	c.Helper()
	return c.send("POST", "/app/transactions?"+query, `{"contents":"`+contents+`"}`).Must(200).TxID()
}

func (c caller) grant(id, role string) {
	c.Helper()
	c.send("PATCH", "/app/users/"+id, `{"assignedRole":"`+role+`"}`).Must(200)
}

func (c caller) withHeader(name, value string) caller {
	c.header = http.Header{name: {value}}
	return c
}

func (c caller) withToken(token string) caller {
	c.client = c.HTTP("")
	return c.withHeader("Authorization", "Bearer "+token)
}

// list follows the links of a list, and returns one member of each item and the largest page.
func (c caller) list(path, items, member string) (values []string, largest int) {
	c.Helper()
	for path != "" {
		r := c.get(path).Must(200)
		page := r.Value(items).([]any)
		for _, item := range page {
			values = append(values, item.(map[string]any)[member].(string))
		}
		path, largest = r.Str("nextLink"), max(largest, len(page))
	}
	return values, largest
}

func (c caller) checkContents(query string, want ...string) {
	c.Helper()
	got, _ := c.list("/app/transactions?"+query, "entries", "contents")
	fixture.SlicesEqual(c, got, want, query)
}

// As in concordat dev, only the first of the users is an administrator.
func TestLedger(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 1, Users: 2, Builtin: "ledger", Bare: true, ChunkSize: "5MB",
	})
	for _, test := range []struct {
		name string
		run  func(*testing.T, caller)
	}{
		{"collections and tags", testCollectionsAndTags}, {"receipts", testReceipts},
		{"repeats", testRepeats}, {"bad input", testBadInput}, {"pages", testPages},
		{"certificates", testCertificates}, {"renewal", testRenewal}, {"tokens", testTokens},
		{"waitForCommit", testWaitForCommit}, {"ignoreClientRequestId", testIgnoredRequestID},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, caller{s.On(t), s.HTTP("user0"), nil}) })
	}
}

func testCollectionsAndTags(t *testing.T, admin caller) {
	const rd = "collectionId=R%26D"
	before := admin.write("", "elsewhere")
	first := admin.write(rd+"&tags=red,big", "one")
	between := admin.write("tags=red", "elsewhere too")
	second := admin.write(rd+"&tags=big", "two")

	admin.get("/app/transactions/current?" + rd).IsJSON(fmt.Sprintf(
		`{"collectionId":"R&D","contents":"two","tags":["big"],"transactionId":"%s"}`, second))
	admin.get("/transactions/current").HasValue("subledger:0", "collectionId")
	admin.get(fmt.Sprintf("/app/transactions/%s/status", second)).HasValue("Committed", "state")
	newestAt := map[ledger.TxID]ledger.TxID{first: first, between: first, second: second}
	for at, want := range newestAt {
		admin.get(fmt.Sprintf("/app/transactions/%s?%s", at, rd)).
			HasValue("Ready", "state").HasValue(want.String(), "entry", "transactionId")
	}
	admin.get(fmt.Sprintf("/app/transactions/%s?%s", before, rd)).Refused(404, "ResourceNotFound")

	admin.checkContents(rd, "one", "two")
	admin.checkContents(rd+"&tag=red", "one")
	admin.checkContents(rd+"&tag=big", "one", "two")
	admin.checkContents(rd + "&tag=blue")
	admin.checkContents(fmt.Sprintf("%s&fromTransactionId=%s", rd, second), "two")
	admin.checkContents(fmt.Sprintf("%s&toTransactionId=%s", rd, first), "one")
	admin.checkContents(rd + "&fromTransactionId=2.99999999")

	admin.write("tags=a,b&tags=c&"+rd+"&"+rd, "three")
	admin.get("/app/transactions/current?" + rd).Contains(`"tags":["a","b","c"]`)
}

func testReceipts(t *testing.T, admin caller) {
	id := admin.write("collectionId=confidential-name&tags=confidential-tag", "confidential-text")
	r := admin.get(fmt.Sprintf("/app/transactions/%s/receipt", id)).Contains(`"confidential-text"`)
	verify := func(text string) error {
		return fixture.Err(receipt.Verify([]byte(text), admin.Cert(), receipt.Options{}))
	}
	fixture.Check(t, verify(r.Body))
	fixture.Fails(t, verify(strings.Replace(r.Body, "-text", "-test", 1)), receipt.ErrInvalid)

	again := admin.write("collectionId=confidential-name", "confidential-text")
	digest := r.Str("receipt", "leafComponents", "claimsDigest")
	if strings.Contains(admin.get(fmt.Sprintf("/app/transactions/%s/receipt", again)).Body, digest) {
		t.Error("equal entries have the same claims digest, which is public")
	}
	files := ""
	for _, name := range fixture.Find(t, testcluster.LedgerDir(admin.Nodes()[0]), "ledger_*") {
		files += string(fixture.File(t, name))
	}
	fixture.Contains(t, files, string(fixture.Must(hex.DecodeString(digest))(t)))
	if strings.Contains(files, "confidential-") {
		t.Error("the ledger's files show a part of the entry")
	}
}

func testRepeats(t *testing.T, admin caller) {
	const query, header = "collectionId=repeats", "X-Ms-Client-Request-Id"
	same := admin.withHeader(header, someOID)
	fixture.Equal(t, same.write(query, "once"), same.write(query, "once"))
	same.write(query, "another")
	same.write(query, "once")
	for range 2 {
		admin.withHeader(header, "night-shift").write(query, "traced")
	}
	admin.checkContents(query, "once", "another", "once", "traced", "traced")
	same.get("/app/transactions/x").Must(400).HasHeader(header, someOID)
}

func testIgnoredRequestID(_ *testing.T, admin caller) {
	admin.Pass(service.Action{Name: "set_builtin_app", Args: service.Args{
		"name": "ledger", "settings": service.Args{"ignoreClientRequestId": true},
	}})
	const query, id = "collectionId=ignored", "11111111-2222-4333-8444-555555555555"
	for range 2 {
		admin.withHeader("X-Ms-Client-Request-Id", id).write(query, "id")
		admin.withHeader("Idempotency-Key", id).write(query, "key")
	}
	admin.checkContents(query, "id", "key", "id")
}

func testWaitForCommit(t *testing.T, admin caller) {
	const path, body = "/app/transactions?collectionId=waits&waitForCommit=", `{"contents":"x"}`
	for _, replayed := range []string{"", "true"} {
		r := admin.withHeader("Idempotency-Key", "waits").send("POST", path+"true", body).Must(200).
			HasHeader("idempotent-replayed", replayed).Contains(`"contents":"x"`).
			HasValue("Committed", "state").HasValue("waits", "collectionId")
		fixture.Must(receipt.Verify([]byte(r.Body), admin.Cert(), receipt.Options{}))(t)
	}
	admin.send("POST", path+"false", body).IsJSON(`{"collectionId":"waits"}`)
}

func testBadInput(t *testing.T, admin caller) {
	const post, good = "POST /app/transactions?collectionId=bad", `{"contents":"x"}`
	user := "/" + strings.Repeat("ab", 32)
	last := admin.write("", "the last")
	for _, c := range [][2]string{
		{post, ``}, {post, `{"contents":"x`}, {post, `{"contents":1}`}, {post, `{"contents":null}`},
		{post, "{\"contents\":\"\xff\"}"}, {post, strings.Repeat("[", 20_000)},
		{post, `{"contents":"x","preHooks":[{}]}`}, {post, `{"contents":"x","postHooks":[{}]}`},
		{post + "&tags=a,b,c,d,e,f", good}, {post + "%ff", good},
		{post + "&tags=a,b,c&tags=d,e,f", good}, {post + "&collectionId=other", good},
		{post + "&waitForCommit=yes", good}, {post + "&waitForCommit=false&waitForCommit=true", good},
		{"GET /app/transactions?tag=a&tag=b"},
		{"GET /app/transactions/current?collectionId=a&collection%49d=b"},
		{"GET /app/transactions/2"}, {"GET /app/transactions/0.0/receipt"},
		{"GET /app/transactions/x/status"}, {"GET /app/transactions?tag=a,b"},
		{"GET /app/transactions?fromTransactionId=x"}, {"GET /app/transactions?toTransactionId=2"},
		{"GET /app/transactions?fromTransactionId=2.9&toTransactionId=2.8"},
		{"GET /app/transactions?cursor="}, {"GET /app/users?cursor=AAAAAAAAAAAAAAAAe30"},
		{"GET /app/users/alice"}, {"PATCH /app/users" + user, `{"assignedRole":"King"}`},
		{"PATCH /app/users" + user, `{}`}, {"PATCH /app/ledgerUsers" + user, `{"assignedRoles":[]}`},
		{"PATCH /app/users/" + someOID, `{"assignedRole":"Reader"}`}, // no issuer is set
		{"DELETE /app/users/" + service.CertID(t, admin.Read("user0_cert.pem"))},
	} {
		method, path, _ := strings.Cut(c[0], " ")
		admin.send(method, path, c[1]).Refused(400, "InvalidInput")
	}
	admin.get("/app/transactions/current?collectionId=bad").Refused(404, "ResourceNotFound")
	admin.get("/app/users"+user).Refused(404, "ResourceNotFound")
	for _, path := range []string{"", "/status", "/receipt"} {
		admin.get(fmt.Sprintf("/app/transactions/99.%d%s", last.Seqno, path)).
			Refused(404, "InvalidTransactionId")
	}
	admin.get("/app/transactions/99.99999999/status").Refused(404, "UnknownTransactionId")
	admin.get("/app/transactions/current").HasValue(last.String(), "transactionId")
}

func testPages(t *testing.T, admin caller) {
	const writers, each = 7, 143 // one more than a page
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for i := range each {
				for _, collection := range []string{"long", fmt.Sprintf("many-%d-%d", w, i)} {
					r := admin.send("POST", "/app/transactions?collectionId="+collection, `{"contents":""}`)
					fixture.Equal(t, r.Status, 200, r.Body)
				}
			}
		})
	}
	all.Wait()
	ids, largest := admin.list("/app/transactions?collectionId=long", "entries", "transactionId")
	fixture.Equal(t, len(ids), writers*each)
	fixture.Equal(t, len(slices.Compact(ids)), writers*each)
	fixture.Equal(t, largest <= 1000, true, "a page has", largest)

	names, largest := admin.list("/app/collections", "collections", "collectionId")
	names = slices.DeleteFunc(names, func(s string) bool { return !strings.HasPrefix(s, "many") })
	fixture.Equal(t, len(names), writers*each)
	fixture.Equal(t, largest, 1000)
	next := admin.get("/app/collections").Str("nextLink")
	admin.get(next[:len(next)-4]).Refused(400, "InvalidInput", "cursor")
	admin.get(strings.Replace(next, "collections", "users", 1)).Refused(400, "InvalidInput", "cursor")

	for range 6 {
		admin.write("collectionId=large", strings.Repeat("x", 900_000))
	}
	ids, largest = admin.list("/app/transactions?collectionId=large", "entries", "transactionId")
	fixture.Equal(t, len(ids), 6)
	fixture.Equal(t, largest < 6, true, "5 MB are on one page")
}

// checkRole checks the statuses of a read, a write, and a request of an administrator.
func (c caller) checkRole(want ...int) {
	c.Helper()
	const current = "/app/transactions/current?collectionId=roles"
	admin := caller{c.Service, c.HTTP("user0"), nil}
	before := admin.write("collectionId=roles", "before")
	fixture.SlicesEqual(c, []int{
		c.get(current).Status,
		c.send("POST", "/app/transactions?collectionId=roles", `{"contents":"after"}`).Status,
		c.send("DELETE", "/app/users/"+strings.Repeat("0", 64), "").Status,
	}, want)
	written := admin.get(current).Str("transactionId") != before.String()
	fixture.Equal(c, written, want[1] == 200, "whether the entry was written")
}

func testCertificates(t *testing.T, admin caller) {
	caller{admin.Service, admin.HTTP(""), nil}.checkRole(401, 401, 401)

	voted := caller{admin.Service, admin.HTTP("user1"), nil}
	voted.checkRole(403, 403, 403)
	voted.get("/app/collections").Refused(403, "AuthorizationFailed", "Reader")
	admin.grant(service.CertID(t, admin.Read("user1_cert.pem")), "Reader")
	voted.checkRole(200, 403, 403)

	ended := pki.Issue(t, x509.Certificate{
		NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(-time.Hour),
	}, nil)
	id := service.CertID(t, ended.PEM)
	client := service.HTTP(t, admin.Cert(), []tls.Certificate{ended.TLS()})
	user := caller{admin.Service, client, nil}
	user.checkRole(401, 401, 401)
	admin.grant(id, "Administrator")
	user.checkRole(200, 200, 204)
	repeater := user.withHeader("Idempotency-Key", "before the demotion")
	repeater.write("collectionId=roles", "once")
	admin.grant(id, "Reader")
	user.checkRole(200, 403, 403)
	for _, body := range []string{`{"contents":"once"}`, `{`} {
		repeater.send("POST", "/app/transactions?collectionId=roles", body).
			Refused(403, "AuthorizationFailed")
	}
	admin.send("PATCH", "/app/ledgerUsers/"+id, `{"assignedRoles":["Contributor"]}`).
		Contains(`["Contributor"]`)
	admin.get("/app/ledgerUsers/" + id).Contains(`["Contributor","Reader"]`)
	user.checkRole(200, 200, 403)
	roles, _ := admin.list("/app/users", "ledgerUsers", "assignedRole")
	fixture.SlicesEqual(t, slices.Sorted(slices.Values(roles)), []string{"Contributor", "Reader"})
	admin.send("DELETE", "/app/users/"+id, "").Must(204)
	user.checkRole(401, 401, 401)
}

func testRenewal(t *testing.T, admin caller) {
	renew := func(old string) (caller, string) {
		next := pki.Issue(t, x509.Certificate{}, nil)
		admin.Pass(service.Action{
			Name: "renew_user", Args: service.Args{"user_id": old, "cert": string(next.PEM)},
		})
		client := service.HTTP(t, admin.Cert(), []tls.Certificate{next.TLS()})
		return caller{admin.Service, client, nil}, service.CertID(t, next.PEM)
	}
	first := pki.Issue(t, x509.Certificate{}, nil).PEM
	admin.Pass(service.Action{Name: "set_user", Args: service.Args{"cert": string(first)}})
	second, id := renew(service.CertID(t, first))
	admin.grant(id, "Contributor")
	third, id := renew(id)
	second.checkRole(401, 401, 401)
	third.checkRole(200, 200, 403)
	admin.send("DELETE", "/app/users/"+id, "").Must(204)
	third.checkRole(403, 403, 403)

	named := service.CertID(t, admin.Read("user0_cert.pem"))
	successor, _ := renew(named)
	successor.get("/app/users").Must(200)
	admin.get("/app/users").Must(401)
	admin.Pass(service.Action{Name: "renew_user", Args: service.Args{
		"user_id": named, "cert": string(admin.Read("user0_cert.pem")),
	}})
}

const someOID = "0a1b2c3d-0000-1111-2222-333344445555"

// Its settings name no administrators, so all users whom members voted in are.
func testTokens(t *testing.T, admin caller) {
	ours := pki.NewTokenIssuer(t, "https://ours.example")
	other := pki.NewTokenIssuer(t, "https://other.example")
	settings := func(issuer *pki.TokenIssuer) service.Action {
		return service.Action{Name: "set_builtin_app", Args: service.Args{
			"name": "ledger", "settings": service.Args{"issuer": issuer.Name, "audience": "ledger"},
		}}
	}
	bearer := func(issuer *pki.TokenIssuer, audience string) caller {
		return admin.withToken(issuer.Token(t, service.Args{"aud": audience, "oid": someOID}))
	}
	admin.Pass(service.Action{Name: "set_jwt_issuer", Args: ours.Args(t)},
		service.Action{Name: "set_jwt_issuer", Args: other.Args(t)}, settings(ours))
	caller{admin.Service, admin.HTTP("user1"), nil}.checkRole(200, 200, 204)
	admin.send("DELETE", "/app/users/"+service.CertID(t, admin.Read("user1_cert.pem")), "").
		Refused(400, "InvalidInput", "only their vote")

	bearer(ours, "ledger").checkRole(403, 403, 403)
	admin.grant(someOID, "Contributor")
	bearer(ours, "ledger").checkRole(200, 200, 403)
	bearer(ours, "another").checkRole(401, 401, 401)
	bearer(other, "ledger").checkRole(401, 401, 401)
	bearer(other, "ledger").get("/app/collections").Refused(401, "InvalidAuthenticationInfo").
		HasHeader("www-authenticate", `Bearer error="invalid_token"`)

	admin.Pass(settings(other))
	bearer(ours, "ledger").checkRole(401, 401, 401)
	bearer(other, "ledger").checkRole(403, 403, 403)
	admin.send("PATCH", "/app/ledgerUsers/"+someOID, `{"assignedRoles":["Reader"]}`).Must(200)
	bearer(other, "ledger").checkRole(200, 403, 403)
}
