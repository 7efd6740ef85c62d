//go:build integration

package apps

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"concordat/ledger/receipt"
	"concordat/tests/fixture"
)

const (
	octets   = "application/octet-stream"
	plain    = "text/plain"
	document = "application/json"
)

var responseChecks = []check{
	{25, "bodies", func(t *tester) {
		for _, c := range [][3]string{
			{`"text"`, "text", plain}, {`""`, "", plain}, {`{ a: 1 }`, `{"a":1}`, document}, {`[1, "x"]`, `[1,"x"]`, document}, {`1.5`, "1.5", document},
			{`null`, "null", document}, {`true`, "true", document}, {`ccf.strToBuf("bytes")`, "bytes", octets},
			{`new Uint8Array(ccf.strToBuf("bytes"), 1, 3)`, "yte", octets}, {`new Uint16Array(2)`, "\x00\x00\x00\x00", octets}, {`new ArrayBuffer(0)`, "", octets},
			{`new DataView(ccf.strToBuf("x"))`, "x", octets}, {`() => 1`, "undefined", document},
		} {
			t.js("return { body: "+c[0]+" }").Must(200).Text(c[1]).HasHeader("Content-Type", c[2])
		}
	}},
	{26, "no_body", func(t *tester) {
		for _, source := range []string{
			"return {}", "return { body: undefined }", "return { statusCode: null }", "return []",
		} {
			t.js(source).Must(200).Text("").HasHeader("Content-Type", "")
		}
	}},
	{27, "headers", func(t *tester) {
		t.js(`return { body: "<x>", headers: { "content-type": "text/html", "x-number": 7, "x-null": null, "x-list": [1, 2] } }`).Must(200).
			HasHeader("Content-Type", "text/html").HasHeader("X-Number", "7").HasHeader("X-Null",
			"null").HasHeader("X-List", "1,2")
		t.js(`return { body: "x", headers: { "x-a": Symbol("s") } }`).Failed("Invalid endpoint function return value (header value type).")
		for _, c := range [][2]string{
			{`"x-a": "1\r\nx-b: 2"`, "header value"}, {`"x a": "1"`, "header name"}, {`"": "1"`, "header name"},
		} {
			t.js(`return { headers: { ` + c[0] +
				` } }`).Failed("Invalid endpoint function return value (" + c[1] + ").")
		}
	}},
	{28, "status_codes", func(t *tester) {
		for _, bad := range []string{
			"200.5", `"200"`, "2e10", "NaN", "{}", "true", "200n", "99", "600", "-1",
		} {
			t.js("return { statusCode: " + bad +
				" }").Failed("Invalid endpoint function return value (status code type).")
		}
		for _, code := range []string{"201", "299", "404", "418", "599", "200.0", "400 / 2"} {
			if r := t.js("return { statusCode: " + code + " }"); r.Status == 500 {
				t.Errorf("%s: %s", code, r.Body)
			}
		}
	}},
	{29, "results_that_are_no_objects", func(t *tester) {
		for _, bad := range []string{
			"", "return null", "return 200", `return "x"`, "return true",
			"return Symbol()", "return 1n",
		} {
			t.js(bad).Failed("Invalid endpoint function return value (not an object).")
		}
	}},
	{30, "body_that_is_no_json", func(t *tester) {
		const text = "Invalid endpoint function return value (error during JSON conversion of body)."
		t.js("const o = {}; o.o = o; return { body: o }").Failed(text)
		t.js("return { body: 1n }").Failed(text)
		t.js("return { body: { toJSON() { throw 1 } } }").Failed(text)
		t.js("return { get body() { throw 1 } }").Failed(text)
	}},
	{31, "exceptions", checkExceptions},
	{32, "which_writes_are_kept", checkWritesPersist},
	{33, "claims", checkClaims},
}

func checkExceptions(t *tester) {
	const thrown, marker = "Exception thrown while executing.", "a mark in the log"
	t.js(`throw new TypeError("hidden")`).Failed(thrown)
	t.js(`throw new TypeError("hidden")`).HasValue(nil, "error", "details")
	t.setRuntimeOptions(args{"return_exception_details": true, "log_exception_details": true})
	for source, want := range map[string]string{
		`throw new TypeError("shown")`: "TypeError: shown", `throw "text"`: "text",
		`throw { a: [1] }`: `{"a":[1]}`, `throw 7`: "7", `throw null`: "null",
		`throw Symbol("s")`: "", `null.x`: "TypeError: cannot read property 'x' of null",
		`throw new Error("` + marker + `")`: "Error: " + marker,
	} {
		if got, _ := exception(t.js(source).Failed(thrown)); got != want {
			t.Errorf("%s: %q, want %q", source, got, want)
		}
	}
	r := t.js(`throw new Error("x")`)
	if _, trace := exception(r); trace == "" {
		t.Errorf("no trace in %s", r.Body)
	}
	r.Contains(`"code":"JSException"`)
	t.WaitLogLine(t.nodes[0], marker)
}

// rowExists reports whether a row exists.
func (t *tester) rowExists(key string) bool {
	t.Helper()
	return t.js(`return { body: ccf.kv["written"].has(ccf.strToBuf("`+key+`")) }`).Must(200).Body == "true"
}

func checkWritesPersist(t *tester) {
	write := func(key, rest string) *reply {
		return t.js(`ccf.kv["written"].set(ccf.strToBuf("` + key + `"), ccf.strToBuf("1"));` + rest)
	}
	for _, c := range []struct {
		key, rest string
		kept      bool
	}{
		{"200", "return {}", true}, {"204", "return { statusCode: 204 }", true}, {"300", "return { statusCode: 300 }", false},
		{"400", "return { statusCode: 400 }", false}, {"500", "return { statusCode: 500 }", false}, {"throw", "throw 1", false},
		{"400 kept", "ccf.rpc.setApplyWrites(true); return { statusCode: 400 }", true}, {"throw kept", "ccf.rpc.setApplyWrites(true); throw 1", true},
		{"200 dropped", "ccf.rpc.setApplyWrites(false); return {}", false}, {"last", "ccf.rpc.setApplyWrites(false); ccf.rpc.setApplyWrites(1); return {}", true},
		{"reserved", `ccf.rpc.setApplyWrites(true); ccf.kv["ccf.x"]`, false},
	} {
		write(c.key, c.rest)
		fixture.Equal(t, t.rowExists(c.key), c.kept, c.key, "kept")
	}
	t.expectThrows("ccf.rpc.setApplyWrites()", "TypeError: Passed 0 arguments but expected 1")
}

func checkClaims(t *tester) {
	t.js(`ccf.kv["t"].set(ccf.strToBuf("c"), ccf.strToBuf("1")); ccf.rpc.setClaimsDigest(ccf.crypto.digest("SHA-256", ccf.strToBuf("claim"))); return {}`).Must(200)
	t.waitCommitted(0)
	want := sha256.Sum256([]byte("claim"))
	body := t.poll(testRequest{path: "/app/receipt?transaction_id=" + t.last.String()}).
		Must(200).Body
	var r struct {
		Leaf struct {
			Claims string `json:"claims_digest"`
		} `json:"leaf_components"`
	}
	if err := json.Unmarshal([]byte(body), &r); err != nil ||
		r.Leaf.Claims != hex.EncodeToString(want[:]) {
		t.Errorf("%v, %s", err, body)
	}
	if _, err := receipt.Verify([]byte(body), t.Cert(), receipt.Options{}); err != nil {
		t.Error(err)
	}
	const size = "TypeError: Argument must be an ArrayBuffer of the right size: 32"
	t.expectThrows("ccf.rpc.setClaimsDigest(new ArrayBuffer(31))", size,
		"ccf.rpc.setClaimsDigest(new ArrayBuffer(33))", size,
		`ccf.rpc.setClaimsDigest("x".repeat(32))`, "TypeError: ")
}
