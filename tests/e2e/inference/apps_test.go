//go:build integration

package inference

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"concordat/js-apps/onnx/protocol"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const loan = `{"customer":"c","amount":20000,"income":50000}`

// Runs the sample in both languages, and compares their inputs and outputs bit for bit.
func TestThreeBanksScoreALoan(t *testing.T) {
	var claims []protocol.Claims
	for _, language := range []string{"JavaScript", "Go"} {
		t.Run(language, func(t *testing.T) {
			o := service.Options{Nodes: 1, Users: 3, App: "js-apps/loans"}
			if language == "Go" {
				o.App = ""
				t.Setenv(nativeEnv, "yes")
			}
			claims = append(claims, startService(t, o).runLoanSample())
		})
	}
	if len(claims) == 2 && claims[0].Input+claims[0].Output != claims[1].Input+claims[1].Output {
		t.Errorf("the languages differ: %v", claims)
	}
}

// runLoanSample returns the claims of a declined loan.
func (w *testService) runLoanSample() protocol.Claims {
	terms := service.Args{"all_users": true, "record": "tensors", "auditors": []string{w.id("member0")}}
	w.deploy("loan-risk", loanRisk(w), terms)
	w.send("user0", "PUT /loans/1", loan).Must(500)
	w.send("user0", "GET /loans/1", "").Must(404)
	terms["all_users"], terms["app"] = false, true
	w.deploy("loan-risk", loanRisk(w), terms)
	w.expectRefused(w.send("user0", "POST /v2/models/loan-risk/infer", request), 403, "may not use")

	w.send("user0", "PUT /loans/1", loan).Must(200).HasValue("granted", "decision")
	for _, bank := range []string{"user1", "user2"} {
		w.send(bank, "PUT /debts/c", `{"debt":70000,"late_payments":0}`).Must(204)
	}
	answer := w.send("user0", "PUT /loans/2", loan).Must(200).HasValue("declined", "decision").
		HasValue("the debts at all banks are high for the income", "reason")
	w.send("user0", "PUT /loans/2", loan).Must(409)
	w.send("user1", "GET /loans/2", "").Must(404)
	runCommand(w, 0, "is valid", "receipt", "verify", saveFile(w, "a", answer.Body),
		"--service-cert",
		saveFile(w, "c", w.Cert()), "--claims-file", saveFile(w, "d", w.send("user0", "GET /loans/2", "").Body))

	var got records
	w.send("member0", "GET /v2/models/loan-risk/records/"+answer.TxID().String(), "").Must(200).DecodeJSON(&got)
	r := got.Records[0]
	fixture.Equal(w, r.ClaimsDigest, answer.Str("inference"))
	fixture.Equal(w, r.Endpoint, "PUT /app/loans/{id}")
	runCommand(w, 0, r.ClaimsDigest, "model", "replay", saveFile(w, "m", loanRisk(w)),
		saveFile(w, "r", []byte(r.Request)), saveFile(w, "a", []byte(r.Answer)),
		"--save-claims", saveFile(w, "claims", ""))
	return parseClaims(w, parseResponse(w, string(r.Answer)).Claims)
}

const module = `
export const own = () => ({ statusCode: 418, body: { error: { code: "Own" } } })
export function ask(r) {
	const counter = ccf.kv["counter"], key = ccf.strToBuf("n")
	const n = Number(ccf.bufToStr(counter.get(key) ?? ccf.strToBuf("0")))
	try {
		let answer
		for (let i = 0; i < Number(r.query || 1); i++) answer = concordat.models.infer(r.params.model, r.body.json())
		if (r.method === "POST") counter.set(key, ccf.strToBuf(String(n + 1)))
		const claims = r.headers["x-claims"] ?? answer.parameters.claims
		ccf.rpc.setClaimsDigest(ccf.crypto.digest("SHA-256", ccf.strToBuf(claims)))
		return { body: answer }
	} catch (e) {
		return { statusCode: 400, body: e.name + ": " + e.message }
	}
}`

func TestApplicationsBesideTheProtocol(t *testing.T) {
	endpoint := func(function, mode, more string) string {
		return fmt.Sprintf(`{"js_module":"m.js","js_function":%q,"mode":%q,"authn_policies":[],`+
			`"forwarding_required":"always"%s}`, function, mode, more)
	}
	const declared = `,"models":["risk","kept"]`
	w := startService(t, service.Options{Nodes: 1, App: service.WriteApp(t, fmt.Sprintf(
		`{"endpoints":{"/v2/models/kept/infer":{"post":%s},"/ask/{model}":{"post":%s,"put":%s},"/bare/{model}":{"post":%s}}}`,
		endpoint("own", "readwrite", ""), endpoint("ask", "readwrite", declared),
		endpoint("ask", "readonly", declared), endpoint("ask", "readwrite", "")), module)})
	terms := service.Args{"app": true, "anyone": true, "auditors": []string{w.id("user0")}}
	w.deploy("risk", loanRisk(t), terms)
	w.deploy("other", loanRisk(t), terms)
	terms["record"] = "tensors"
	w.deploy("kept", loanRisk(t), terms)

	w.send("", "POST /v2/models/kept/infer", request).Must(418)
	w.send("", "POST /v2/models/kept/infer", strings.Repeat(" ", 1<<20+1)).Refused(413, "RequestBodyTooLarge")
	w.send("", infer, request).Must(200)
	w.send("", "PUT /ask/risk", request).Must(200)
	for what, words := range map[string]string{
		"POST /bare/risk":    "property 'infer' of undefined",
		"POST /ask/other":    "declare it in app.json",
		"PUT /ask/kept":      "only an endpoint that may write",
		"POST /ask/risk?300": "256 times",
	} {
		w.send("", what, request).Must(400).Contains(words)
	}
	w.send("", "POST /ask/risk", `{"inputs":[]}`).Must(400).Contains("TypeError: Failed to infer", "features")

	// The node stamps the claims of an inference, but no others of a transaction that has one.
	asked := w.send("", "POST /ask/risk?2", request).Must(200)
	own := asked.Str("parameters", "claims")
	verifyInferenceReceipt(t, w.Cert(), fetchReceipt(t, w.Cert(), w.at.URL, asked.TxID().String()),
		own)
	chosen := w.send("", "POST /ask/risk", request, "x-claims", own).Must(200).TxID().String()
	runCommand(t, 4, "no model gave", "receipt", "verify", saveFile(t, "r", fetchReceipt(t, w.Cert(), w.at.URL, chosen)),
		"--service-cert", saveFile(t, "c", w.Cert()), "--claims-file", saveFile(t, "claims", own))

	// These conflict with each other, and each transaction records only its last run.
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			answer := w.send("", "POST /ask/kept?3", request)
			var got records
			w.send("user0", "GET /v2/models/kept/records/"+answer.TxID().String(), "").
				DecodeJSON(&got)
			if len(got.Records) != 3 ||
				!strings.Contains(answer.Body, string(got.Records[2].Answer)) {
				t.Errorf("%s is recorded as %s", answer.Body, got)
			}
		})
	}
	wg.Wait()
}
