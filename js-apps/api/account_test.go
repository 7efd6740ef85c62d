package api_test

import (
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

var accountApp = sources{"/main.js": `
export const read = ({ caller }) => ({ body: caller.account });
export const untouched = ({ caller }) => ({ body: [caller, { ...caller }] });
export function assign({ caller }) {
  caller.before = 1;
  caller.account = { iban: "DE89" };
  caller.after = 2;
  return { body: [caller, { ...caller }, JSON.stringify(caller), caller.account] };
}
export const merge = ({ caller }) => ({ body: Object.assign(caller, { account: "own" }) });
export const inherit = ({ caller }) =>
  ({ body: [Object.assign(Object.create(caller), { account: "own" }), caller] });
export function frozen({ caller }) {
  try { Object.freeze(caller).account = "own"; } catch (e) { return { body: e.name }; }
}`}

// A caller without an account is what earlier releases gave to every application.
func TestAnAppKeepsItsOwnAccountProperty(t *testing.T) {
	store, apps := kv.NewMemory(), api.NewTestApps(t)
	call := func(function string, caller api.Caller, reuse *string) string {
		tx := store.Begin()
		defer tx.Release()
		out, err := apps.Call(t.Context(),
			api.Endpoint{Module: "/main.js", Function: function, ReuseKey: reuse}, accountApp,
			api.DefaultOptions(), &api.Request{Caller: &caller}, &api.Host{Tx: tx})
		if err != nil || out.Error != nil {
			t.Fatal(function, err, out.Error)
		}
		return string(out.Body)
	}
	cert := api.Caller{Policy: "user_cert", ID: "ab", Cert: "PEM"}
	for _, released := range []api.Caller{
		cert, {Policy: "jwt", JWT: &api.JWT{KeyIssuer: "i"}}, {AllOf: []*api.Caller{&cert}},
	} {
		present := released
		present.Account = "the node's"
		for _, function := range []string{"untouched", "assign", "merge", "inherit", "frozen"} {
			for _, reuse := range []*string{nil, new("key")} {
				fixture.Equal(t, call(function, present, reuse), call(function, released, reuse))
				fixture.Equal(t, call("read", present, reuse), present.Account)
			}
		}
	}
}
