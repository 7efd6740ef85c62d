//go:build integration

package logging

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cose"
	ccfreceipt "concordat/ledger/receipt"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

func TestConformance(t *testing.T) {
	g, j := startService(t, inGo, 1), startService(t, inJavaScript, 1)
	for i, r := range requests {
		inGo, inJavaScript := g.sendAndPoll(r), j.sendAndPoll(r)
		where := r.method + " " + r.path
		if d := r.differ; d != nil {
			if inGo.status != d.inGo || inJavaScript.status != d.inJavaScript {
				t.Errorf("%d: %s: %d in Go, %d in JavaScript; want %d and %d, since %s\n%s\n%s", i,
					where, inGo.status, inJavaScript.status, d.inGo, d.inJavaScript, d.why,
					inGo.body, inJavaScript.body)
			}
			continue
		}
		r.stripETag(t, inGo)
		stripMissingRecordMessage(inGo)
		if a, b := g.normalizeResponse(inGo), j.normalizeResponse(inJavaScript); a != b {
			t.Errorf("%d: %s as %s %v\nin Go         %s\nin JavaScript %s", i, where,
				r.as, r.header, a, b)
		}
	}
	for _, s := range []*testService{g, j} {
		checkEndpointCoverage(t, s)
		checkSignedTargets(t, s)
		for _, problem := range s.api.Problems() {
			t.Errorf("%s, against its OpenAPI document: %s", s.in, problem)
		}
	}
}

// checkSignedTargets sends a message that was signed for a read, and one that names no request.
func checkSignedTargets(t *testing.T, s *testService) {
	t.Helper()
	p := s.people["user0"]
	for want, h := range map[string]cose.RequestHeader{
		"signed for another method": {Kid: p.id, Method: "GET", Target: "/app/log/private"},
		"demands a signed method":   {Kid: p.id},
	} {
		message := fixture.Must(cose.SignUser(rand.Reader, p.key, h, []byte("x")))(t)
		r := s.sendAndPoll(post("/app/log/cose_signed_content", string(message)).
			with(headers{"content-type": "application/cose"}))
		fixture.Equal(t, r.status, http.StatusUnauthorized, s.in, want)
		fixture.Contains(t, string(r.body), want)
	}
}

// stripETag removes the entity tag from a response in Go to a request without conditions. The
// application in Go always sends it. The one in JavaScript sends it only if the request has a
// condition, because the recorded responses of CCF's JavaScript sample have none.
func (r request) stripETag(t *testing.T, a *response) {
	t.Helper()
	conditional := r.header["if-match"] != "" || r.header["if-none-match"] != ""
	record := strings.HasPrefix(r.path, "/app/log/public?") && r.method != "DELETE" ||
		r.path == "/app/log/public" && r.method == "POST"
	if record && a.status == http.StatusOK && a.header.Get("etag") == "" {
		t.Errorf("%s %s: no etag in Go", r.method, r.path)
	}
	if !conditional {
		a.header.Del("etag")
	}
}

// stripMissingRecordMessage removes the sentence about a missing record from a response in Go.
// CCF's C++ sample has it, and the recorded responses of its JavaScript sample do not.
func stripMissingRecordMessage(a *response) {
	if a.status == http.StatusNotFound {
		a.body = noSuch.ReplaceAll(a.body, nil)
	}
}

var noSuch = regexp.MustCompile(`,"message":"No such record: [^"]*"`)

// checkEndpointCoverage compares the list of requests with the application's own document.
func checkEndpointCoverage(t *testing.T, s *testService) {
	t.Helper()
	var doc struct {
		Paths map[string]map[string]json.RawMessage
	}
	fixture.Decode(t, s.sendAndPoll(get("/app/api")).body, &doc)
	if len(doc.Paths) < 25 {
		t.Errorf("%s: %d paths", s.in, len(doc.Paths))
	}
	for path, methods := range doc.Paths {
		if strings.HasPrefix(path, "/app/log") || strings.HasPrefix(path, "/app/multi") ||
			strings.HasPrefix(path, "/app/custom") {
			for method := range methods {
				if method != "parameters" && !isRequested(strings.ToUpper(method), path) {
					t.Errorf("%s: nobody asks %s %s", s.in, method, path)
				}
			}
		}
	}
}

func isRequested(method, template string) bool {
	re := regexp.MustCompile("^" + regexp.MustCompile(`\{[^}]*\}`).ReplaceAllString(template,
		"[^/]+") + `(\?|$)`)
	for _, r := range requests {
		if r.method == method && re.MatchString(r.path) {
			return true
		}
	}
	return false
}

// Receipts of both applications verify with the service's certificate, and cover the application's
// claims.
func TestReceiptsAreProof(t *testing.T) {
	for _, in := range []language{inGo, inJavaScript} {
		t.Run(string(in), func(t *testing.T) {
			s := startService(t, in, 1)
			const msg = "a statement"
			record := post("/app/log/blocking/public/receipt",
				`{"id":1,"msg":"a statement","record_claim":true}`)
			verify := func(what string, b []byte, tx string) {
				t.Helper()
				id := fixture.Must(ledger.ParseTxID(tx))(t)
				v, err := ccfreceipt.Verify(b, s.Cert(),
					ccfreceipt.Options{Claims: []byte(msg), TxID: id})
				if err != nil {
					t.Errorf("%s: %v\n%s", what, err, b)
				} else if v.TxID != id {
					t.Errorf("%s: about %v, want %v", what, v.TxID, id)
				}
			}
			answerOf := func(a *response) json.RawMessage {
				var body struct{ Receipt json.RawMessage }
				fixture.Decode(t, a.body, &body)
				return body.Receipt
			}
			a := s.sendAndPoll(record)
			verify("JSON in the body", answerOf(a), a.tx())
			verify("JSON of the past",
				answerOf(s.sendAndPoll(get("/app/log/public/historical_receipt?id=1").with(headers{"x-ms-ccf-transaction-id": a.tx()}).polled())), a.tx())
			a = s.sendAndPoll(record.with(headers{
				"x-concordat-wait": "committed+receipt;format=cose",
			}))
			verify("JSON in the body beside a header", answerOf(a), a.tx())
			b := fixture.Must(base64.RawURLEncoding.DecodeString(a.header.Get("x-concordat-receipt")))(t)
			verify("COSE in the header", b, a.tx())
			record.path = "/app/log/blocking/public/cose_receipt"
			a = s.sendAndPoll(record)
			var text string
			fixture.Decode(t, answerOf(a), &text)
			b = fixture.Must(base64.StdEncoding.DecodeString(text))(t)
			verify("COSE in the body", b, a.tx())
			if in == inGo {
				s.checkCOSEProofs(a.tx(), verify)
			}
		})
	}
}

// checkCOSEProofs checks the parts of a COSE receipt that the application in Go returns.
func (s *testService) checkCOSEProofs(tx string, verify func(string, []byte, string)) {
	t := s.TB
	t.Helper()
	past := func(path string) *response {
		a := s.sendAndPoll(get(path).with(headers{"x-ms-ccf-transaction-id": tx}).polled())
		if a.status != http.StatusOK {
			t.Fatalf("%s: %d %s", path, a.status, a.body)
		}
		return a
	}
	whole := past("/app/log/public/cose_receipt")
	verify("COSE of the past", whole.body, tx)
	proof, signed := past("/app/log/public/cbor_merkle_proof"),
		past("/app/log/public/cose_signature")
	for a, kind := range map[*response]string{
		whole: "application/cose", signed: "application/json", proof: "application/cbor",
	} {
		fixture.Equal(t, a.header.Get("content-type"), kind, "content type")
	}
	var signature struct {
		COSE []byte `json:"cose_signature"`
	}
	fixture.Decode(t, signed.body, &signature)
	put := fixture.Must(cose.BuildReceipt(signature.COSE, proof.body))(t)
	verify("COSE from its parts", put, tx)
	fixture.Equal(t, string(past("/app/log/public/cose_endorsements").body),
		`{"endorsements":[]}`, "endorsements")
}

// Requests run on the right node, and every node gives responses after commit.
func TestThreeNodes(t *testing.T) {
	for _, in := range []language{inGo, inJavaScript} {
		t.Run(string(in), func(t *testing.T) { checkThreeNodes(t, startService(t, in, 3)) })
	}
}

func checkThreeNodes(t *testing.T, s *testService) {
	forwarding, redirects := s.nodeURLs("primary_rpc_interface"), s.nodeURLs(redirecting)
	primary, backup := forwarding[0], forwarding[1]
	a := s.send(backup, post("/app/log/private",
		`{"id":1,"msg":"through a backup"}`).with(headers{"x-concordat-wait": "committed"}))
	if a.status != http.StatusOK {
		t.Fatalf("forwarded: %d %s", a.status, a.body)
	}
	for _, url := range forwarding[1:] { // a read that waits sees the committed state
		a := s.send(url,
			get("/app/log/private?id=1").with(headers{"x-concordat-read": "linearizable"}).by("user1"))
		fixture.Equal(t, string(a.body), `{"msg":"through a backup"}`, "read on", url, a.status)
	}
	for url, want := range map[string]int{
		redirects[0]: http.StatusTemporaryRedirect, redirects[1]: http.StatusOK,
		redirects[2]: http.StatusOK,
	} {
		a := s.send(url, get("/app/log/private/backup?id=1"))
		location := a.header.Get("location")
		if a.status != want || want == http.StatusTemporaryRedirect &&
			location != redirects[1]+"/app/log/private/backup?id=1" &&
			location != redirects[2]+"/app/log/private/backup?id=1" {
			t.Errorf("to_backup on %s: %d %q %s", url, a.status, location, a.body)
		}
	}
	a = s.send(redirects[1], post("/app/log/private", `{"id":2,"msg":"x"}`))
	if want := redirects[0] + "/app/log/private"; a.status != http.StatusTemporaryRedirect ||
		a.header.Get("location") != want {
		t.Errorf("to_primary: %d %q, want %q", a.status, a.header.Get("location"), want)
	}
	for _, url := range []string{primary, backup} {
		for path, format := range map[string]frontend.ReceiptFormat{
			"receipt": frontend.ReceiptJSON, "cose_receipt": frontend.ReceiptCOSE,
		} {
			s.checkReceiptFrom(url, path, format)
		}
	}
}

// checkReceiptFrom requests a response after commit with a receipt from a node, and verifies it.
func (s *testService) checkReceiptFrom(url, path string, format frontend.ReceiptFormat) {
	t := s.TB
	t.Helper()
	a := s.send(url, post("/app/log/blocking/public/"+path,
		`{"id":3,"msg":"wait","record_claim":true}`))
	var body struct {
		ID      int
		Receipt json.RawMessage
	}
	fixture.Decode(t, a.body, &body)
	b := []byte(body.Receipt)
	if format == frontend.ReceiptCOSE {
		b = fixture.Must(base64.StdEncoding.DecodeString(strings.Trim(string(b), `"`)))(t)
	}
	id := fixture.Must(ledger.ParseTxID(a.tx()))(t)
	if _, err := ccfreceipt.Verify(b, s.Cert(),
		ccfreceipt.Options{Claims: []byte("wait"), TxID: id}); err != nil || body.ID != 3 {
		t.Errorf("%s of %s: %v\n%s", path, url, err, a.body)
	}
}
