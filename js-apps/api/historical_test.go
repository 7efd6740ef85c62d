package api_test

import (
	"context"
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// pastStates has three states of a table. Each is opened when a script uses it.
type pastStates struct{ opened []ledger.Seqno }

func (p *pastStates) StateRange(context.Context, api.RangeRequest) (states []*api.State, _ error) {
	for seqno := ledger.Seqno(2); seqno < 5; seqno++ {
		states = append(states, &api.State{ID: ledger.TxID{View: 2, Seqno: seqno},
			Begin: func() (*kv.Tx, error) {
				p.opened = append(p.opened, seqno)
				store := kv.NewMemory()
				if err := store.Load(ledger.TxID{View: 2, Seqno: seqno - 1},
					func() (kv.MapBatch, bool, error) {
						return kv.MapBatch{}, false, nil
					}); err != nil {
					return nil, err
				}
				w := ledger.MapWrites{Name: "t"}
				for _, key := range []string{"a", "b"} {
					w.Writes = append(w.Writes, ledger.Write{
						Key: []byte(key), Value: []byte{'0' + byte(seqno)},
					})
				}
				store.Apply(ledger.TxID{View: 2, Seqno: seqno}, ledger.WriteSet{w})
				return store.Begin(), nil
			}})
	}
	return states, nil
}

func (*pastStates) Drop(uint64) bool { return false }

// The cost of a range depends on what a script reads of it, even when it iterates over one state
// and reads others meanwhile.
func TestHistoricalStatesOpenLazily(t *testing.T) {
	apps := api.NewTestApps(t)
	app := sources{"/m.js": `export function f() {
  const [x, y, z] = ccf.historical.getStateRange(1, 2, 4, 60), seen = [];
  const text = ccf.bufToStr, a = ccf.strToBuf("a"), table = x.kv.t, unread = z.kv.t;
  table.forEach((v, k) => seen.push(text(k) + text(v) + text(y.kv.t.get(a)) + text(table.get(a))));
  return { body: seen.join() };
}`}
	tx := api.EmptyTx(t)
	past := &pastStates{}
	r, err := apps.Call(context.Background(), api.F, app,
		api.DefaultOptions(), &api.Request{}, &api.Host{Tx: tx, Historical: past})
	if err != nil || r.Error != nil || string(r.Body) != "a232,b232" {
		t.Fatalf("%s, %+v, %v", r.Body, r.Error, err)
	}
	for _, seqno := range past.opened {
		if seqno == 4 {
			t.Errorf("opened %v, also what was not read", past.opened)
		}
	}
}

// tableAccessApp is an application that uses tables in every way.
var tableAccessApp = sources{"/m.js": `export function f() {
		const t = ccf.kv["t"], k = ccf.strToBuf("k");
		t.set(k, ccf.strToBuf("v")); t.get(k); t.has(k); t.forEach(() => {}); t.size; t.getVersionOfPreviousWrite(k); t.delete(k); t.clear();
		try { ccf.kv["public:ccf.gov.x"].set(k, k); } catch (e) {}
		try { t.get("no buffer"); } catch (e) {}
		return {};
	}`}

// The host is told of a script's operations on tables, but not of refused ones.
func TestTableAccessCallback(t *testing.T) {
	tx := api.EmptyTx(t)
	apps := api.NewApps()
	defer apps.Close()
	var seen []string
	host := &api.Host{Tx: tx, OnTableAccess: func(operation, table string, key []byte) {
		seen = append(seen, operation+" "+table+" "+string(key))
	}}
	out, err := apps.Call(context.Background(), api.F,
		tableAccessApp, api.DefaultOptions(), &api.Request{}, host)
	if err != nil || out.Error != nil {
		t.Fatalf("%v, %+v", err, out)
	}
	want := []string{
		"set t k", "get t k", "has t k", "forEach t ", "size t ", "getVersionOfPreviousWrite t k",
		"delete t k", "clear t ", "get t ",
	}
	fixture.SlicesEqual(t, seen, want)
}
