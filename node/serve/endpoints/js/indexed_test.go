package js

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/host/outputs"
	"concordat/node/serve/auth/policy"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/historical/index"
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

// A script's lines are those of a request, at every level: a full log drops them first.
func TestScriptLinesAreDroppedFirst(t *testing.T) {
	reader, stuck := io.Pipe()
	defer reader.Close()
	log := outputs.NewLog(stuck)
	a := New(Config{Host: native.Host{Log: slog.New(log.Text(slog.LevelInfo))}})
	for range 30 {
		a.logScriptLine(slog.LevelError, "app", strings.Repeat("x", 100_000))
	}
	if d := log.Dropped(); d.Requests == 0 || d.Others > 0 {
		t.Errorf("the log has dropped %+v", d)
	}
}
