package app_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"concordat/node/app"
	"concordat/tests/fixture"
)

func script(body string) app.Script {
	return app.Script{
		Source:   "let runs = 0; export function f(a, b) { " + body + " }",
		Function: "f", Timeout: time.Minute,
	}
}

func TestAScriptHasItsArgumentsAndNothingElse(t *testing.T) {
	for body, want := range map[string]app.ScriptResult{
		"return JSON.stringify(a)":              {Type: "string", Text: `{"list":[1,{"x":null}],"name":"n"}`},
		"return ccf.bufToStr(b)":                {Type: "string", Text: "bytes"},
		"return ++runs":                         {Type: "number", Text: "1"},
		"return [ccf.kv, ccf.node, ccf.rpc]+''": {Type: "string", Text: ",,"},
		"console.log(a); return Date.now() > 0": {Type: "boolean", Text: "true"},
		"return 'true'":                         {Type: "string", Text: "true"},
	} {
		for range 2 { // the second run reuses the interpreter
			got, err := script(body).Run(t.Context(),
				map[string]any{"name": "n", "list": []any{1, map[string]any{"x": nil}}},
				[]byte("bytes"))
			fixture.Check(t, err, body)
			fixture.Equal(t, got, want, body)
			fixture.Equal(t, got.IsTrue(), want.Type == "boolean", body)
		}
	}
}

func TestAScriptHasTheLimitsOfItsCaller(t *testing.T) {
	large := script("return new Uint8Array(20 << 20).length")
	_, err := large.Run(t.Context())
	fixture.Fails(t, err, "out of memory")
	large.HeapBytes = 32 << 20
	_, err = large.Run(t.Context())
	fixture.Check(t, err)

	// It would end by itself before the least limit of governance scripts.
	slow := script("const end = Date.now() + 3000; while (Date.now() < end); return true")
	slow.Timeout = 20 * time.Millisecond
	_, err = slow.Run(t.Context())
	_, stopped := errors.AsType[*app.ScriptError](err)
	fixture.Equal(t, stopped, true, err)

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = script("for (;;);").Run(ended)
	fixture.Fails(t, err, context.Canceled)
}

func TestErrorsOfScriptsSayWhetherTheyRan(t *testing.T) {
	for source, load := range map[string]bool{
		"export function f( {":               true,
		"export function g() {}":             true,
		"import 'x'; export function f() {}": true,
		"export function f() { throw 1 }":    false,
		"export function f() { f() }":        false,
		"export function f() { snp_attestation.verifySnpAttestation(new ArrayBuffer(1), new ArrayBuffer(1)) }": false,
	} {
		_, err := app.Script{Source: source, Function: "f", Timeout: time.Minute}.Run(t.Context())
		e, ok := errors.AsType[*app.ScriptError](err)
		fixture.Equal(t, ok && e.Load == load, true, source, err)
	}
}
