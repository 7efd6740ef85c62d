//go:build integration

package inference

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"concordat/js-apps/onnx/protocol"
	"concordat/ledger"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const toVerify = "POST /v2/models/risk/verify"

// verifyRequest returns the request that asks a node to verify an answer.
func verifyRequest(t testing.TB, request string, p protocol.Proof) string {
	r := fixture.Must(protocol.ParseRequest([]byte(request), ""))(t)
	r.Proof = p
	return string(r.JSON())
}

func expectEqualExceptSalt(t testing.TB, claims, others string) {
	t.Helper()
	a, b := parseClaims(t, claims), parseClaims(t, others)
	b.Salt = a.Salt
	fixture.Equal(t, b, a)
}

func TestAnAnswerOutlivesItsPrimaryAndItsModel(t *testing.T) {
	w := startService(t, service.Options{Nodes: 3, Users: 2})
	auditors := []string{w.id("user1")}
	w.deploy("risk", loanRisk(t),
		service.Args{"users": []string{w.id("user0")}, "auditors": auditors, "record": "tensors"})
	first := parseResponse(t, w.send("user0", infer, request).Must(200).Body)

	w.Kill(w.Leader())
	w.at = w.Leader()
	var reply *service.Reply
	service.Wait(t, "the next primary has the file", func() bool {
		reply = w.send("user0", infer, request)
		return reply.Status != http.StatusServiceUnavailable
	})
	expectEqualExceptSalt(t, first.Claims, parseResponse(t, reply.Must(200).Body).Claims)
	w.send("user1", toVerify, verifyRequest(t, request, first.Proof)).IsJSON(`{"verified":true}`)

	w.Pass(service.Action{Name: "trigger_ledger_rekey"})
	for _, a := range []*protocol.Answer{first, parseResponse(t, w.send("user0", infer, request).Must(200).Body)} {
		for _, format := range []string{"", "&format=cose"} {
			verifyInferenceReceipt(t, w.Cert(),
				fetchReceipt(t, w.Cert(), w.at.URL, a.Transaction+format), a.Claims)
		}
	}

	// An id whose seqno was committed in another view, as that of an undone transaction.
	undone := first.Proof
	_, seqno, _ := strings.Cut(undone.Transaction, ".")
	undone.Transaction = fmt.Sprint(reply.TxID().View, ".", seqno)
	w.expectRefused(w.send("user1", toVerify, verifyRequest(t, request, undone)), 404, "Invalid")

	// A vote without callers and without an upload opens the records of a removed version.
	w.vote("other", []byte("keeps the protocol offered"), nil)
	w.Pass(service.Action{Name: "remove_model", Args: service.Args{"name": "risk"}})
	read := "GET /v2/models/risk/versions/" + first.Version + "/records/" + first.Transaction
	w.expectRefused(w.send("user1", read, ""), 404, "no model")
	w.vote("risk", loanRisk(t), service.Args{"auditors": auditors, "standby": true})
	var got records
	w.send("user1", read, "").Must(200).DecodeJSON(&got)
	fixture.Equal(t, string(got.Records[0].Request), request)
	w.expectRefused(w.send("user0", "POST /v2/models/risk/versions/"+first.Version+"/infer",
		request), 403,
		"may not use")
}

// notaryModule lets its clients choose the claims digests of their transactions.
const notaryModule = `export function note(r) {
	ccf.kv["notes"].set(r.body.arrayBuffer(), new ArrayBuffer(0))
	ccf.rpc.setClaimsDigest(r.body.arrayBuffer())
	return { body: { concordat: typeof concordat } }
}`

// Its endpoint has a property models with a meaning of its own, which the first release ignored.
func TestAnApplicationThatKnowsNoModels(t *testing.T) {
	w := startService(t, service.Options{
		Nodes: 1, App: service.WriteApp(t, `{"endpoints":{"/note":{"post":{"js_module":"m.js",
			"js_function":"note","mode":"readwrite","authn_policies":[],"forwarding_required":"always",
			"respond_after":"commit+receipt","models":{"Note":"string"}}}}}`, notaryModule),
		Adjust: func(_ int, config map[string]any) {
			service.Interfaces(config)["two"] = map[string]any{
				"bind_address": "127.0.0.1:0", "app_protocol": "HTTP2",
			}
		},
	})
	w.send("", "POST /note", strings.Repeat("a", 32)).Must(200).HasValue("undefined", "concordat")
	w.deploy("risk", loanRisk(t), service.Args{"anyone": true})
	genuine := w.send("", infer, request).Must(200).Body
	t.Run("claims", func(t *testing.T) { w.on(t).checkChosenClaims(genuine) })
	t.Run("HTTP2", func(t *testing.T) { w.on(t).checkHTTP2() })
	t.Run("large files", func(t *testing.T) { // as the JSON of the largest outputs
		runCommand(t, 0, "is exact", "model", "replay", saveFile(t, "m", loanRisk(t)),
			saveFile(t, "r", request),
			saveFile(t, "a", genuine+strings.Repeat(" ", 64<<20)), "--save-claims", saveFile(t, "claims", ""))
	})
}

// checkChosenClaims gets true receipts for claims that no node made. They prove no inference.
func (w *testService) checkChosenClaims(genuine string) {
	right := withChangedClaims(w, parseResponse(w, genuine),
		func(c *protocol.Claims) { c.Salt = strings.Repeat("0", 32) })
	for a, replayed := range map[*protocol.Answer]int{forgeResponse(w, genuine): 4, right: 0} {
		note := func(digest ledger.Digest, refusal string) *service.Reply {
			noted := w.send("", "POST /note", string(digest[:])).Must(200)
			runCommand(w, 4, refusal, "receipt", "verify", saveFile(w, "receipt", noted.Body),
				"--service-cert", saveFile(w, "c", w.Cert()), "--claims-file", saveFile(w, "claims", a.Claims))
			return noted
		}
		digest := sha256.Sum256([]byte(a.Claims))
		noted := note(digest, "no model gave")
		a.Transaction = noted.TxID().String()
		newest := noted.Str("receipt", "leaf_components", "commit_evidence") // that a client can know
		note(ledger.Stamp(digest, ledger.CommitEvidenceDigest(newest)), "the claims shown have")
		runCommand(w, replayed, "", "model", "replay", saveFile(w, "m", loanRisk(w)),
			saveFile(w, "r", request),
			saveFile(w, "a", fixture.Must(a.MarshalJSON())(w)),
			"--save-claims", filepath.Join(w.TempDir(), "claims"))
		w.send("", toVerify, verifyRequest(w, request, a.Proof)).HasValue(false, "verified")
	}
}

func (w *testService) checkHTTP2() {
	client := w.HTTP("", func(t *http.Transport) { t.ForceAttemptHTTP2 = true })
	ask := func(path, body string) *service.Reply {
		return service.Send(w, client, http.MethodPost,
			"https://"+service.Addresses(w, w.at.Dir)["two"]+path, nil, body)
	}
	ask("/app/v2/models/risk/infer", request).Must(200).Contains(`"receipt":{"cert"`)
	large := strings.Repeat(" ", 1<<20+1)
	w.expectRefused(ask("/app/v2/models/risk/infer", large), 413, "too large")
	ask("/app/note", large).Refused(413, "RequestBodyTooLarge")
}
