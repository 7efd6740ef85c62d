package api

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// bodyOf returns the body of the answer of a handler with these statements.
func bodyOf(t *testing.T, a *Apps, statements string, r *Request) string {
	t.Helper()
	source := "export function f(r) { const b = ccf.strToBuf; " + statements + " }"
	out, err := a.Call(t.Context(), F, versionedApp(statements, source), DefaultOptions(), r,
		&Host{Tx: EmptyTx(t), Access: AppRW})
	if err != nil {
		t.Fatal(err)
	}
	if out.Error != nil {
		return out.Error.HTTPMessage
	}
	return string(out.Body)
}

func TestValuesAreNotCutAtNUL(t *testing.T) {
	mac := hmac.New(sha256.New, []byte("k\x00\xff"))
	const (
		sign      = `return { body: ccf.crypto.sign({ name: "HMAC", hash: "SHA-256" }, %s, b("")) }`
		caught    = `try { %s } catch (e) { return { body: String(e) } }`
		resizable = `const m = new ArrayBuffer(4, { maxByteLength: 8 }), v = %s; m.resize(%d); new Uint8Array(m).fill(97); return { body: v }`
		bytes     = `new Uint8Array([1, 107, 0, 255, 1])`
	)
	f, a := fmt.Sprintf, NewTestApps(t)
	for _, c := range [][2]string{
		{`return { body: "a\0b" }`, "a\x00b"},
		{`return { body: b("a\0\ud800") }`, "a\x00\xed\xa0\x80"},
		{`return { body: [ccf.bufToStr(b("\udc00\0\ud800"))] }`, `["\udc00\u0000\ud800"]`},
		{`const t = ccf.kv.t; t.set(b("a"), b("1")).set(b("a\0x"), b("2")); return { body: t.get(b("a")) }`, "1"},
		{`ccf.kv["t\0x"].set(b("a"), b("1")); return { body: [ccf.kv.t.size, ccf.kv["t\0x"].size] }`, "[0,1]"},
		{`return { headers: { a: "b\0c" } }`, invalidReturnMessage("header value") + "."},
		{`return { headers: { "a\0b": "c" } }`, invalidReturnMessage("header name") + "."},
		{`return { body: new DataView(b("abcd"), 1, 2) }`, "bc"},
		{f(resizable, "new Uint8Array(m, 1)", 8), "aaaaaaa"},
		{f(resizable, "new Uint8Array(m, 1)", 3), "aa"},
		{f(resizable, "new Uint16Array(m)", 7), "aaaaaa"},
		{f(resizable, "new DataView(m, 2)", 5), "aaa"},
		{f(resizable, "new Uint8Array(m, 1, 3)", 2), ""},
		{f(resizable, "new DataView(m, 3)", 1), ""},
		{`const m = b("abc"), v = new Uint8Array(m); m.transfer(); return { body: v }`, ""},
		{f(sign, bytes+".slice(1, 4).buffer"), string(mac.Sum(nil))},
		{f(sign, bytes+".subarray(1, 4)"), string(mac.Sum(nil))},
		{f(sign, "new DataView("+bytes+".buffer, 1, 3)"), string(mac.Sum(nil))},
		{f(caught, f(sign, "{}")), "TypeError: The key of an HMAC must be a string, an ArrayBuffer or a view"},
		{f(caught, f(sign, "undefined")), "TypeError: The key of an HMAC must be a string, an ArrayBuffer or a view"},
		{f(caught, `ccf.crypto.sign({ name: "EdDSA" }, b("k"), b(""))`), "TypeError: " + wantString},
		{f(caught, `ccf.crypto.wrapKey(b(""), b(""), { name: "RSA-OAEP", label: "l" })`), "TypeError: label must be an ArrayBuffer"},
		{f(caught, `ccf.crypto.pemToJwk("a secret")`), "InternalError: Failed to convert pem to jwk: PEM constructed with non-PEM data"},
	} {
		fixture.Equal(t, bodyOf(t, a, c[0], &Request{}), c[1], c[0])
	}
}

func TestSearchParams(t *testing.T) {
	const statements = `const p = r.searchParams; return { body: [p.get("a"), p.get("c"), p.getAll("a"), p.has("b"), p.has("c"), p.entries(), "searchParams" in { ...r }] }`
	a := NewTestApps(t)
	r := &Request{SearchParams: []Param{{"a", "1&c=2"}, {"b", ""}, {"a", "\x00"}}}
	fixture.Equal(t, bodyOf(t, a, statements, r),
		`["1&c=2",null,["1&c=2","\u0000"],true,false,[["a","1&c=2"],["b",""],["a","\u0000"]],false]`)
	fixture.Equal(t, bodyOf(t, a, statements, &Request{}), `[null,null,[],false,false,[],false]`)
}

// A replay cuts texts exactly if the node that ran the script did.
func TestReplayConvertsAsTheNodeDid(t *testing.T) {
	s := NewTestScripts(t)
	length := func(text string, r *Record) string {
		r.Now = time.Now
		script := Script{
			Name: "ballot", Export: "f", ArgsDigest: new(ledger.Digest),
			Source: `export const f = () => ccf.strToBuf("` + text + `").byteLength`,
		}
		host := &Host{Tx: EmptyTx(t), Access: GovRO, Record: r}
		return fixture.Must(s.Run(t.Context(), script, nil, host, DefaultLimits))(t).Text
	}
	live := &Record{}
	fixture.Equal(t, length("ab", live), "2")
	fixture.Equal(t, live.Inputs.WholeValues, false, "without a NUL nothing is recorded")
	fixture.Equal(t, length(`a\0b`, live), "3")
	fixture.Equal(t, length(`a\0b`, &Record{Replay: true, Inputs: live.Inputs}), "3")
	fixture.Equal(t, length(`a\0b`, &Record{Replay: true}), "1", "an entry of an earlier release")
}
