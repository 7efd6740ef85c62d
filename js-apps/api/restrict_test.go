package api_test

import (
	"context"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// restrictions are those of a programmable service. The callback restricts no tables of governance,
// which must not add rights to the matrix.
func restrictions(name string) api.Restriction {
	switch name {
	case "hidden":
		return api.Restriction{NoRead: true, NoWrite: true, Explanation: "It is hidden."}
	case "shown":
		return api.Restriction{NoWrite: true, Explanation: "It is only shown."}
	}
	return api.Restriction{}
}

// Tries every method of restricted tables in all ways of the matrix test, on the present state and
// on a past one.
func TestRestrictionsNarrow(t *testing.T) {
	store := memory.Store(t)
	apps := api.NewTestApps(t)
	for table, readable := range map[string]bool{
		"hidden": false, "shown": true, "public:ccf.gov.t": true, "ccf.gov.t": false,
		"public:ccf.internal.t": true,
	} {
		tx := store.Begin()
		r := callHandler(t, apps, matrixApp,
			&api.Host{Tx: tx, Access: api.AppRW, Restrict: restrictions},
			`["`+table+`","public:donor"]`)
		for attempt, what := range r {
			trick, method, _ := strings.Cut(attempt, " ")
			fixture.Equal(t, what == "", trick == "renamedDonor" ||
				readable && !handleMethods[method],
				table, attempt, what)
		}
		if got := r["direct set"]; !strings.HasSuffix(got, restrictions(table).Explanation) {
			t.Errorf("%s: %s", table, got)
		}
		for _, m := range tx.WriteSet() {
			fixture.Equal(t, m.Name, "public:donor", "working on", table, "wrote")
		}
		tx.Release()
	}
}

func TestRestrictionsApplyToHistoricalState(t *testing.T) {
	store := memory.Store(t)
	apps := api.NewTestApps(t)
	tx, past := store.Begin(), store.Begin()
	defer tx.Release()
	defer past.Release()
	state := &api.State{ID: ledger.TxID{View: 2, Seqno: 1}, Receipt: &api.Receipt{}, Tx: past}
	h := &api.Host{Tx: tx, Access: api.AppRO, Restrict: restrictions, HistoricalState: state}
	got := callHandler(t, apps, pastApp, h, `["hidden","shown","other"]`)
	for table, want := range map[string]string{
		"hidden": `TypeError: Cannot call "has" on table named hidden. It is hidden.`,
		"shown":  "", "other": "",
	} {
		fixture.Equal(t, got[table], want, table)
	}
}

var pastApp = sources{"/m.js": `export function handler(request) {
  const out = {};
  for (const t of request.body.json()) {
    try { ccf.historicalState.kv[t].has(new ArrayBuffer(1)); out[t] = "" } catch (e) { out[t] = String(e) }
  }
  return { body: out };
}`}

func callHandler(t *testing.T, apps *api.Apps, m api.ModuleSource, h *api.Host,
	body string) (out map[string]string) {
	t.Helper()
	e := api.Endpoint{Module: "/m.js", Function: "handler", Method: "POST", Route: "/m"}
	r, err := apps.Call(context.Background(), e, m, api.DefaultOptions(),
		&api.Request{Method: "POST", Body: []byte(body)}, h)
	if err != nil || r.Error != nil {
		t.Fatal(err, r.Error)
	}
	fixture.Decode(t, r.Body, &out)
	return out
}
