package js

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/serve/auth/policy"
	"concordat/node/serve/endpoints/native"
)

// The modules of an application are loaded once it is applied, before any request, and not again
// for the first one.
func TestDeployedApplicationsArePreloaded(t *testing.T) {
	store := kv.NewMemory()
	loaded := make(chan string, 8) // the tables that top-level code names
	apps := api.NewApps()
	defer apps.Close()
	a := New(Config{
		Apps: apps,
		Host: native.Host{
			Policies: policy.Set{Now: time.Now}.ForApps(), AllOf: policy.AllOf,
			Log: slog.New(slog.DiscardHandler),
		},
		Restrict: func(table string) (r api.Restriction) { loaded <- table; return r },
	})
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	begun := make(chan struct{}, 8)
	running.Go(func() {
		a.RunPreloader(ctx, func() *kv.Tx {
			defer func() { begun <- struct{}{} }()
			return store.Begin()
		})
	})
	<-begun // its first look must come before the deployment below
	defer running.Wait()
	defer stop()
	for n, mark := range []string{"first", "second"} {
		store.Apply(ledger.TxID{View: 2, Seqno: uint64(n + 1)}, ledger.WriteSet{
			{Name: tables.EndpointsTable, Writes: []ledger.Write{
				{Key: []byte("GET /a"), Value: []byte(`{"js_module":"/m.js","js_function":"f","authn_policies":[]}`)},
				{Key: []byte("GET /b"), Value: []byte(`{"js_module":"/none.js","js_function":"f","authn_policies":[]}`)},
			}},
			{Name: tables.InterpreterFlush, Writes: []ledger.Write{{Key: tables.Z8, Value: []byte("true")}}},
			{Name: tables.ModulesTable, Writes: []ledger.Write{
				{Key: []byte("/m.js"), Value: []byte("const t = ccf.kv['" + mark + "']; export const f = () => ({ body: '" + mark + "' });")},
			}},
		})
		a.NotifyApplied()
		if got := <-loaded; got != mark {
			t.Fatalf("%s was loaded, not %s", got, mark)
		}
		tx := store.Begin()
		e := api.Endpoint{Module: "/m.js", Function: "f"}
		out, err := apps.Call(ctx, e, deployedModules{tx, a}, api.DefaultOptions(), &api.Request{},
			&api.Host{Tx: tx, Restrict: a.cfg.Restrict})
		tx.Release()
		if err != nil || out.Error != nil || string(out.Body) != mark {
			t.Errorf("%v, %+v", err, out)
		}
		select {
		case <-loaded:
			t.Error("the first request loaded the application again")
		default:
		}
	}
}
