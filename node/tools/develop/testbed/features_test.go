package testbed

import (
	"encoding/base64"
	"fmt"
	"testing"
	"testing/fstest"

	"concordat/js-apps/bundle"
	"concordat/ledger/answer"
	"concordat/tests/fixture"
)

var allFeatures = fstest.MapFS{
	"app.json": {Data: []byte(`{"endpoints": {
		"/order/{status}/{job}": {"post": {"js_module": "m.js", "js_function": "order",
			"mode": "readwrite", "authn_policies": ["user_cert"], "provable": true,
			"idempotency_key": true}},
		"/job/{how}": {"post": {"js_module": "m.js", "js_function": "job", "mode": "readwrite",
			"authn_policies": ["scheduler"], "provable": true, "respond_after": "commit"}},
		"/events": {"get": {"js_module": "m.js", "js_function": "admit", "mode": "readonly",
			"authn_policies": ["user_cert"], "serve_events": true}}}}`)},
	"src/m.js": {Data: []byte(`
		export function order({ caller, params }) {
			concordat.events.emit(caller.account, 1);
			concordat.schedule(0, "/job/" + params.job, caller.account);
			return { statusCode: Number(params.status) };
		}
		export function job({ body, params }) {
			concordat.events.emit(body.json(), 2);
			if (params.how === "insists") ccf.rpc.setApplyWrites(true);
			return { statusCode: params.how === "succeeds" ? 200 : 409 };
		}
		export const admit = async ({ query }) => ({ statusCode: Number(await query) });`)},
}

func startAllFeatures(t *testing.T) (*Service, *Caller) {
	b := fixture.Must(bundle.Read(allFeatures))(t)
	s := fixture.Must(Start(t.Context(), Config{Bundle: b, Log: discardLog}))(t)
	t.Cleanup(func() { fixture.Check(t, s.Close()) })
	return s, fixture.Must(s.User("alice", nil))(t)
}

func TestProofsKeysJobsAndEventsTogether(t *testing.T) {
	for order, want := range map[string]string{
		"409/succeeds": "[]", "200/succeeds": "[1 2]", "200/refuses": "[1]", "200/insists": "[1 2]",
	} {
		s, alice := startAllFeatures(t)
		for range 2 {
			r := fixture.Must(s.Call(alice, Request{
				Method: "POST", Target: "/app/order/" + order,
				Headers: map[string]string{"idempotency-key": "k", "x-concordat-wait": answer.Wait},
			}))(t)
			fixture.Equal(t, r.Headers[answer.Header] != "", true, order)
			fixture.Must(s.SetTime(s.Now().AddDate(0, 0, 1)))(t)
		}
		fixture.Equal(t, fmt.Sprintf("%s", fixture.Must(s.Events(alice))(t)), want, order)
	}
}

func TestAnAsyncFunctionCanRefuseAReaderOfEvents(t *testing.T) {
	s, alice := startAllFeatures(t)
	for _, status := range []int{200, 403} {
		request := Request{Method: "GET", Target: fmt.Sprint("/app/events?", status)}
		fixture.Equal(t, fixture.Must(s.Call(alice, request))(t).Status, status)
	}
	b := fixture.Must(bundle.Read(allFeatures))(t)
	fixture.Equal(t, fmt.Sprint(fixture.Must(b.CheckHandlers(t.Context()))(t)), "[]")
}

func TestClaimsNameTheAppAsItIsProposed(t *testing.T) {
	b := fixture.Must(bundle.Read(allFeatures))(t)
	b.Modules[0].Module += "\n//# sourceMappingURL=data:application/json;base64,e30="
	s := fixture.Must(Start(t.Context(), Config{Bundle: b, Log: discardLog}))(t)
	defer s.Close()
	alice := fixture.Must(s.User("alice", nil))(t)
	r := fixture.Must(s.Call(alice, Request{Method: "POST", Target: "/app/order/200/succeeds"}))(t)
	claims := fixture.Must(base64.RawURLEncoding.DecodeString(r.Headers[answer.Header]))(t)
	fixture.Contains(t, claims, fixture.Must(b.Digest())(t))
}
