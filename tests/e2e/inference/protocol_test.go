//go:build integration

package inference

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/js-apps/onnx/protocol"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const infer = "POST /v2/models/risk/infer"

// user0 calls, user1 audits, user2 is neither. All requests go to a backup, which would wait
// only a millisecond for the primary if they were not for models.
func TestTheProtocolThroughABackup(t *testing.T) {
	w := startService(t, service.Options{Nodes: 2, Users: 3,
		Adjust: func(_ int, config map[string]any) {
			for name := range service.Interfaces(config) {
				service.ConfigObject(service.Interfaces(config), name)["forwarding_timeout_ms"] = 1
			}
		}})
	for _, what := range []string{"GET /v2", "GET /v2/health/live", infer} {
		w.send("user0", what, "").Refused(404, "ResourceNotFound", "Unknown path")
	}
	terms := service.Args{
		"users": []string{w.id("user0")}, "auditors": []string{w.id("user1")}, "record": "tensors",
	}
	w.vote("risk", loanRisk(t), terms)
	service.Wait(t, "the vote", func() bool { return w.send("", "GET /v2", "").Status == 200 })
	w.expectRefused(w.send("user0", infer, request), 503, "upload")
	w.expectRefused(w.send("", "GET /v2/health/ready", ""), 503, "risk is not ready")
	digest := w.deploy("risk", loanRisk(t), terms)
	w.deploy("quiet", loanRisk(t), service.Args{"anyone": true, "auditors": terms["auditors"]})

	w.send("", "GET /v2/health/ready", "").Must(200)
	w.send("user0", "GET /v2/models/risk/versions/"+digest+"/ready", "").Must(200)
	w.send("user0", "GET /v2/models/risk", "").Must(200).
		Contains(digest, `{"name":"features","datatype":"FP32","shape":[-1,3]}`)
	t.Run("errors", func(t *testing.T) { w.on(t).checkErrors() })
	t.Run("proofs", func(t *testing.T) { w.on(t).checkProofs() })
	t.Run("binary", func(t *testing.T) { w.on(t).checkBinaryTensors() })
	t.Run("verify", func(t *testing.T) { w.on(t).checkVerifyEndpoint() })
	t.Run("tokens", func(t *testing.T) { w.on(t).checkTokens() })
	t.Run("records", func(t *testing.T) { w.on(t).checkRecords() })

	w.Pass(service.Action{Name: "remove_model", Args: service.Args{"name": "risk"}},
		service.Action{Name: "remove_model", Args: service.Args{"name": "quiet"}},
		service.Action{Name: "remove_model", Args: service.Args{"name": "borne"}})
	service.Wait(t, "the removal", func() bool {
		return w.send("", "GET /v2", "").Failure().Code == "ResourceNotFound"
	})
}

func (w *testService) checkErrors() {
	changed := func(old, now string) string { return strings.Replace(request, old, now, 1) }
	for _, c := range []struct {
		who, what, body string
		status          int
		words           string
	}{
		{"", infer, request, 401, "user_cert: No caller user certificate."},
		{"user1", infer, request, 403, "may not use"},
		{"member0", infer, request, 403, "may not use"},
		{"user2", "GET /v2/models/risk", "", 403, "may not use"},
		{"user0", "POST /v2/models/none/infer", request, 404, "no model"},
		{"user0", "POST /v2/models/risk/versions/1/infer", request, 404, "no version"},
		{"user0", "GET /v2/models/risk/config", "", 404, "Unknown path"},
		{"user0", "GET /v2/models/risk/infer", "", 405, "POST"},
		{"user0", infer, "", 400, "want an object"},
		{"user0", infer, changed("features", "x"), 400, "features"},
		{"user0", infer, changed("FP32", "FP64"), 400, "float32"},
		{"user0", infer, changed("[1,3]", "[3,1]"), 400, "[-1,3]"},
		{"user0", infer, changed("[1,3]", "[2,3]"), 400, "needs 6"},
		{"user0", infer, changed("{", `{"outputs":[{"name":"y"}],`), 400, "probabilities"},
		{"user0", infer, request + strings.Repeat(" ", 1<<20), 413, "too large"},
	} {
		w.expectRefused(w.send(c.who, c.what, c.body), c.status, c.words)
	}
	w.expectRefused(w.send("user0", infer, request, "x-concordat-wait", "?"), 400,
		"x-concordat-wait")
}

// forgeResponse returns an answer of the sample's model whose label is another, with claims that
// fit it.
func forgeResponse(t testing.TB, answer string) *protocol.Answer {
	a := parseResponse(t, answer)
	a.Outputs["label"] = tensor.Vector(1 - tensor.Data[int64](a.Outputs["label"])[0])
	return withChangedClaims(t, a, func(c *protocol.Claims) { c.Output = a.Outputs.Digest() })
}

func withChangedClaims(t testing.TB, a *protocol.Answer,
	change func(*protocol.Claims)) *protocol.Answer {
	c, other := parseClaims(t, a.Claims), *a
	change(&c)
	other.Claims, other.Version = c.String(), c.Model
	return &other
}

func (w *testService) checkProofs() {
	text := w.send("user0", infer, request).Must(200).Body
	model, asked, answer := saveFile(w, "m.onnx", loanRisk(w)), saveFile(w, "r", request), saveFile(w, "a", text)
	claims, cert := filepath.Join(w.TempDir(), "claims"), saveFile(w, "cert", w.Cert())
	replay := func(code int, words, model, asked, answer string) {
		w.Helper()
		runCommand(w, code, words, "model", "replay", model, asked, answer, "--save-claims", claims)
	}
	receipt := func(code int, claims string) {
		w.Helper()
		runCommand(w, code, "", "receipt", "verify", answer, "--service-cert", cert, "--claims-file", claims)
	}
	saved := func(a *protocol.Answer) string { return saveFile(w, "a", fixture.Must(a.MarshalJSON())(w)) }
	replay(0, "is exact", model, asked, answer)
	receipt(0, claims)
	genuine := parseResponse(w, text)
	offline := parseResponse(w, runCommand(w, 0, "", "model", "run", model, asked))
	fixture.Equal(w, offline.Outputs.Digest(), genuine.Outputs.Digest())

	// A forged output, with the true claims and with claims that fit it.
	lie := forgeResponse(w, text)
	replay(4, "computes other outputs", model, asked, saved(lie))
	receipt(4, saveFile(w, "claims", lie.Claims))
	lie.Claims = genuine.Claims
	replay(4, "not those of its claims", model, asked, saved(lie))
	replay(4, "inputs of the request", model, saveFile(w, "r", strings.Replace(request, "1.5", "1.6", 1)), answer)

	moved := strings.Replace(text, `"transaction_id":"`, `"transaction_id":"1`, 1)
	replay(4, "another transaction than its receipt", model, asked, saveFile(w, "a", moved))

	// Another model, even one that computes the same: it has one more line of documentation.
	twin := append(loanRisk(w), "\x32\x01x"...)
	replay(4, "they name the model", saveFile(w, "twin.onnx", twin), asked, answer)
	var twins struct{ Digest string }
	fixture.Decode(w, []byte(runCommand(w, 0, "", "model", "inspect", saveFile(w, "twin.onnx", twin), "--output", "json")), &twins)
	replay(0, "is exact", saveFile(w, "twin.onnx", twin), asked,
		saved(withChangedClaims(w, genuine, func(c *protocol.Claims) { c.Model = twins.Digest })))
	receipt(4, claims)

	// Another salt, which only the receipt can tell.
	replay(0, "is exact", model, asked,
		saved(withChangedClaims(w, genuine, func(c *protocol.Claims) {
			c.Salt = strings.Repeat("0", 32)
		})))
	receipt(4, claims)
	fixture.Check(w, os.Remove(claims))
	replay(4, "", model, asked, saved(lie))
	if _, err := os.Stat(claims); err == nil {
		w.Error("the claims of a refused answer were written")
	}
}

func (w *testService) checkBinaryTensors() {
	head := `{"parameters":{"binary_data_output":true},"inputs":[{"name":"features","datatype":"FP32",` +
		`"shape":[1,3],"parameters":{"binary_data_size":12}}]}`
	body := head + string(tensor.Vector[float32](0.25, 1.5, 2).Bytes())
	r := w.send("user0", infer, body, protocol.HeaderLength, fmt.Sprint(len(head))).Must(200).
		HasHeader("content-type", "application/octet-stream").Contains(`"receipt":{"cert"`)
	got := parseResponse(w, r.Body)
	r.HasHeader(protocol.HeaderLength, protocol.JSONLength([]byte(r.Body)))

	later := w.send("user0", infer, `{"parameters":{"receipt":"later"},`+request[1:]).Must(200)
	later.HasValue(later.TxID().String(), "parameters", "transaction_id").HasValue(nil, "receipt")
	a := parseClaims(w, got.Claims)
	b := parseClaims(w, later.Str("parameters", "claims"))
	if a.Input != b.Input || a.Output != b.Output || a.Salt == b.Salt {
		w.Errorf("binary: %s\nJSON: %s", a, b)
	}
	raw := w.send("user0", infer, body[len(head):], protocol.HeaderLength, "0").Must(200).
		HasHeader("content-type", "application/octet-stream")
	fixture.Equal(w, parseClaims(w, parseResponse(w, raw.Body).Claims).Input, a.Input,
		"a raw request")
	claims := filepath.Join(w.TempDir(), "claims")
	receipt := filepath.Join(w.TempDir(), "receipt")
	runCommand(w, 0, "is exact", "model", "replay", saveFile(w, "m", loanRisk(w)),
		saveFile(w, "r", body),
		saveFile(w, "a", r.Body), "--save-claims", claims, "--save-receipt", receipt)
	runCommand(w, 0, "is valid", "receipt", "verify", receipt, "--service-cert",
		saveFile(w, "c", w.Cert()),
		"--claims-file", claims)
}

func (w *testService) checkVerifyEndpoint() {
	text := w.send("user0", infer, request).Must(200).Body
	genuine := parseResponse(w, text)
	verify := func(who, request string, p protocol.Proof) *service.Reply {
		return w.send(who, toVerify, verifyRequest(w, request, p))
	}
	verify("user0", request, genuine.Proof).IsJSON(`{"verified":true}`)
	verify("user1", request, genuine.Proof).IsJSON(`{"verified":true}`)
	w.expectRefused(verify("user2", request, genuine.Proof), 403, "may not use")
	w.expectRefused(verify("", request, genuine.Proof), 401, "credentials")
	w.expectRefused(verify("user1", request, protocol.Proof{Claims: genuine.Claims}), 400, "transaction_id")
	w.expectRefused(verify("user1", request, protocol.Proof{}), 400, "claims")
	verify("user1", strings.Replace(request, "1.5", "1.6", 1), genuine.Proof).HasValue(false,
		"verified")

	// A right guess of an output and a wrong one get the same answer.
	const unknown = `{"verified":false,"reason":"the transaction has no inference with these claims"}`
	right := withChangedClaims(w, genuine, func(c *protocol.Claims) {
		c.Salt = strings.Repeat("0", 32)
	})
	verify("user1", request, right.Proof).IsJSON(unknown)
	verify("user1", request, forgeResponse(w, text).Proof).IsJSON(unknown)
	verify("user1", request, protocol.Proof{Claims: genuine.Claims, Transaction: "2.1"}).
		IsJSON(unknown)

	ask := func(code int, words, who, answer string) {
		w.Helper()
		runCommand(w, code, words, "model", "replay", "--ask", saveFile(w, "r", request),
			saveFile(w, "a", answer),
			"--url", w.at.URL, "--service-cert", saveFile(w, "s", w.Cert()),
			"--cert", saveFile(w, "c", w.Read(who+"_cert.pem")), "--key", saveFile(w, "k", w.Read(who+"_privk.pem")),
			"--save-claims", filepath.Join(w.TempDir(), "claims"))
	}
	ask(0, "a node of the service computed", "user1", text)
	ask(4, "no inference with these claims", "user1", string(fixture.Must(forgeResponse(w, text).MarshalJSON())(w)))
	ask(1, "may not use", "user2", text)
}

func (w *testService) checkTokens() {
	const issuer = "https://issuer.example"
	key := fixture.Must(rsa.GenerateKey(rand.Reader, 2048))(w)
	text := base64.RawURLEncoding.EncodeToString
	w.Pass(service.Action{Name: "set_jwt_issuer", Args: service.Args{
		"issuer": issuer, "jwks": service.Args{"keys": []service.Args{
			{"kty": "RSA", "kid": "k", "n": text(key.N.Bytes()), "e": "AQAB", "issuer": issuer},
		}},
	}})
	w.deploy("borne", loanRisk(w), service.Args{"token_issuer": issuer, "token_audience": "risk"})
	ask := func(audience string, expires int64) *service.Reply {
		token := text([]byte(`{"alg":"RS256","kid":"k"}`)) + "." +
			text(fmt.Appendf(nil, `{"iss":%q,"aud":%q,"nbf":1,"exp":%d}`, issuer, audience, expires))
		digest := sha256.Sum256([]byte(token))
		signature := fixture.Must(rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest[:]))(w)
		return w.send("", "POST /v2/models/borne/infer", request, "authorization",
			"Bearer "+token+"."+text(signature))
	}
	ask("risk", 1<<32).Must(200)
	w.expectRefused(ask("other", 1<<32), 403, "may not use")
	w.expectRefused(ask("risk", 2), 401, "Expiration Time")
}

type records struct {
	Records []struct {
		ClaimsDigest    string `json:"claims_digest"`
		Endpoint        string
		Caller          struct{ ID string }
		Request, Answer json.RawMessage
	}
}

func (w *testService) checkRecords() {
	answer := w.send("user0", infer, request).Must(200)
	tx := answer.TxID().String()
	var got records
	w.send("user1", "GET /v2/models/risk/records/"+tx, "").Must(200).DecodeJSON(&got)
	r := got.Records[0]
	fixture.Equal(w, string(r.Request), request)
	fixture.Equal(w, r.Caller.ID, w.id("user0"))
	fixture.Equal(w, r.ClaimsDigest,
		fmt.Sprintf("%x", sha256.Sum256([]byte(answer.Str("parameters", "claims")))))
	fixture.Equal(w, parseResponse(w, string(r.Answer)).Claims,
		answer.Str("parameters", "claims"))
	w.expectRefused(w.send("", "GET /v2/models/risk/records/"+tx, ""), 401, "credentials")
	w.expectRefused(w.send("", "GET /v2/models/quiet/records", ""), 403, "Only the auditors")
	for _, who := range []string{"user0", "user2", "member0"} {
		w.expectRefused(w.send(who, "GET /v2/models/risk/records/"+tx, ""), 403, "model")
		w.expectRefused(w.send(who, "GET /v2/models/risk/records", ""), 403, "model")
	}
	service.Wait(w, "the index", func() bool {
		var list struct{ Transactions []string }
		w.send("user1", fmt.Sprint("GET /v2/models/risk/records?from=", answer.TxID().Seqno), "").
			Must(200).DecodeJSON(&list)
		return slices.Equal(list.Transactions, []string{tx})
	})

	// The same file under another name, which records only digests.
	w.expectRefused(w.send("user1", "GET /v2/models/quiet/records/"+tx, ""), 404, "did not ask")
	tx = w.send("", "POST /v2/models/quiet/infer", request).Must(200).TxID().String()
	got = records{}
	w.send("user1", "GET /v2/models/quiet/records/"+tx, "").Must(http.StatusOK).DecodeJSON(&got)
	if r := got.Records[0]; r.Request != nil || r.Answer != nil {
		w.Errorf("tensors were recorded: %s", r)
	}
	salt := parseClaims(w, answer.Str("parameters", "claims")).Salt
	for _, name := range fixture.Find(w, w.at.Dir, "ledger", "ledger_*") {
		if text, _ := os.ReadFile(name); strings.Contains(string(text), salt) {
			w.Errorf("%s shows a salt", name)
		}
	}
}
