package js

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/auth/policy"
	"concordat/node/endpoints/native"
	"concordat/node/history/index"
	"concordat/node/outputs"
)

// The index watches the maps of all endpoints from each deployment on. An endpoint that cannot be
// served adds none.
func TestDeployedMapsAreWatched(t *testing.T) {
	store := kv.NewMemory()
	seqno := uint64(0)
	deploy := func(rows ...string) {
		w := ledger.MapWrites{Name: tables.EndpointsTable}
		for i, row := range rows {
			w.Writes = append(w.Writes, ledger.Write{
				Key: []byte("GET /" + string(rune('a'+i))), Value: []byte(row),
			})
		}
		seqno++
		store.Apply(ledger.TxID{View: 2, Seqno: seqno}, ledger.WriteSet{w})
		store.Commit(seqno)
	}
	x := index.New(index.Config{
		Committed: func() ledger.TxID { return ledger.TxID{} }, Log: slog.New(slog.DiscardHandler),
	})
	defer x.Close()
	a := New(Config{Host: native.Host{
		Policies: policy.Set{Now: time.Now}.ForApps(), AllOf: policy.AllOf, Index: x,
		Log: slog.New(slog.DiscardHandler),
	}})
	deploy(`{"authn_policies":[],"indexed_maps":["m","n"]}`,
		`{"authn_policies":[],"indexed_maps":["public:o","m"]}`,
		`{"authn_policies":["nope"],"indexed_maps":["p"]}`, `{"authn_policies":[]}`)
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { a.SyncIndexedMaps(ctx, store.Begin) })
	defer running.Wait()
	defer stop()
	watched := func(name string, want bool) {
		t.Helper()
		for end := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
			_, err := x.Find(name, nil, 1, 1)
			if got := !errors.Is(err, index.ErrNotWatched); got == want {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("%s watched: %v", name, !want)
			}
		}
	}
	watched("public:o", true)
	watched("m", true)
	watched("p", false)
	deploy(`{"authn_policies":[],"indexed_maps":["q"]}`, `{"authn_policies":[]}`)
	a.NotifyDeployed()
	watched("q", true)
	watched("m", false)
	v := indexView{x, []string{"q"}}
	if _, _, err := v.Find("public:o", nil, 1, 1, 0); err == nil {
		t.Error("an endpoint looks up a map that it did not declare")
	}
	if _, _, err := v.Find("q", nil, 1, 1, 0); err != nil {
		t.Error(err)
	}
}

// Lines of requests are written together. An error is written at once, with all lines before it.
func TestRequestLogLinesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var file bytes.Buffer
		book := outputs.NewLog(&file)
		a := New(Config{Host: native.Host{Log: slog.New(book.Text(slog.LevelInfo))}})
		lines := func() int { return strings.Count(file.String(), "\n") }
		for range 3 {
			a.logScriptLine(slog.LevelInfo, "js", "JS execution complete")
			a.logScriptLine(slog.LevelDebug, "js", "nobody asked for this")
		}
		if n := lines(); n != 1 {
			t.Errorf("%d lines are written of three that came at once, want the first", n)
		}
		a.logScriptLine(slog.LevelError, "app", "Error: no such account")
		if text := file.String(); lines() != 4 ||
			!strings.HasSuffix(text, "level=ERROR msg=\"[app] Error: no such account\"\n") {
			t.Errorf("after an error the log is\n%s", text)
		}
	})
}
