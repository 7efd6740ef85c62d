package api

import (
	"testing"

	"concordat/js-apps/runtime"
	"concordat/tests/fixture"
)

// Handlers have validateConstitution too, which runs a text in an isolate of its own.
func TestTheMeterCountsANestedIsolate(t *testing.T) {
	apps, app := NewTestApps(t), Sources{F.Module: `export function f(request) {
		const text = "const kept = new ArrayBuffer(" + request.query + ")";
		for (let k = 0; k < 8; k++) try { ccf.gov.validateConstitution(text) } catch {}
		return {};
	}`}
	call := func(bytes string) error {
		h := &Host{Tx: EmptyTx(t), Meter: func(bytes int64) bool { return bytes <= 20<<20 }}
		request := &Request{Query: bytes}
		return fixture.Err(apps.Call(t.Context(), F, app, DefaultOptions(), request, h))
	}
	fixture.Check(t, call("4e6"))
	fixture.Fails(t, call("30e6"), runtime.ErrOverBudget)
}
