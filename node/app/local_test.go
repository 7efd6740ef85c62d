package app

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/node/serve/historical"
)

// A function of OnLocalCommit gets the id before the client does, and may put it anywhere in the
// answer.
func TestOnLocalCommitAmendsResponse(t *testing.T) {
	m := NewMap("m", String, String)
	calls := 0
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/{how}", func(c *Ctx) error {
			c.OnLocalCommit(func(id ledger.TxID) error {
				calls++
				switch c.Param("how") {
				case "good":
					return c.JSON(map[string]string{"tx": id.String()})
				case "reads":
					v, ok, err := m.Get(c, "k")
					c.Text(200, fmt.Sprint(v, ok))
					return err
				case "late":
					return m.Put(c, "too", "late")
				case "broken":
					c.SetHeader("x-id", "a\nb")
				case "panic":
					panic("a defect")
				case "bad":
					return errors.New("no paper in the printer")
				}
				return nil
			})
			err := m.Put(c, "k", "v")
			switch c.Param("how") {
			case "noted":
				c.ApplyWrites(true)
				fallthrough
			case "refused":
				return Errorf(400, CodeInvalidInput, "no")
			}
			return err
		}, open)
		return nil
	})
	w.ledger.conflicts = 1
	for _, c := range []struct {
		how, body string
		status    int
	}{
		{"good", `{"tx":"2.1"}`, 200}, {"quiet", ``, 200}, {"refused", `"no"`, 400}, {"noted", `"no"`, 400},
		{"bad", `Failed to execute local commit handler func: no paper in the printer`, 500},
		{"reads", `vtrue`, 200}, {"late", `the transaction is over: write in the handler`, 500},
		{"broken", `response header \"x-id\" has a control character`, 500}, {"panic", `the application's function panicked`, 500},
	} {
		calls = 0
		r := w.send("POST", "/app/"+c.how, "")
		if r.Status != c.status || !strings.Contains(string(r.Body), c.body) {
			t.Errorf("%s: %d %s, want %d %s", c.how, r.Status, r.Body, c.status, c.body)
		}
		want := 1
		if c.how == "refused" {
			want = 0
		}
		if id := r.Get("x-ms-ccf-transaction-id"); calls != want || (id != "") != (want == 1) {
			t.Errorf("%s: %d calls, transaction %q", c.how, calls, id)
		}
	}
	if log := w.log.String(); strings.Contains(log, "a defect") ||
		!strings.Contains(log, "local_test.go line=") {
		t.Errorf("the log must have the line of the panic, and not its value: %s", log)
	}
}

// The node that founds the service gets them.
func TestGenesisClaimsReachTheNode(t *testing.T) {
	built, err := Build(func(a *App) error {
		a.GenesisClaims(func(constitution string) ledger.Digest {
			return ledger.Digest{byte(len(constitution))}
		})
		return nil
	})(newTestHost(slog.Default()))
	if err != nil || built.Genesis == nil || built.Genesis("abc") != (ledger.Digest{3}) {
		t.Errorf("%v, %v", built, err)
	}
}

// Callbacks after the commit read maps in their state at that time, and no transaction stays open.
func TestTheStoreAfterCommit(t *testing.T) {
	m, read := NewMap("m", String, String), make(chan string, 1)
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/", func(c *Ctx) error {
			c.OnCommit(func(ledger.TxID, bool) {
				v, _, err := m.Get(c, "k")
				read <- fmt.Sprint(v, err, m.Put(c, "k", "late"))
			})
			return m.Put(c, "k", "v")
		}, open)
		return nil
	})
	w.call("POST", "/app/", "")
	w.ledger.decide(1, true)
	if got := <-read; !strings.HasPrefix(got, "v<nil> ") ||
		!strings.Contains(got, "the transaction is over") {
		t.Error(got)
	}
}

// An endpoint that reads a whole range takes little more memory than the cache.
func TestLongHistoricalRangeFitsInMemory(t *testing.T) {
	notes := NewMap("notes", String, String)
	const many = 5000
	txs := make([]*historical.Transaction, many)
	for i := range txs {
		w := []ledger.Write{{Key: []byte("k"), Value: fmt.Append(nil, i)}}
		txs[i] = &historical.Transaction{
			ID:     ledger.TxID{View: 2, Seqno: uint64(i + 1)},
			Writes: ledger.WriteSet{{Name: "notes", Writes: w}},
		}
	}
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // pools are only emptied by the second collection
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	before := heap()
	c := &Ctx{}
	defer c.releasePastTxs()
	list := make([]*Past, many)
	for i, tx := range txs {
		list[i] = &Past{t: tx, c: c}
	}
	for i, p := range list {
		if v, ok, err := notes.Get(p, "k"); err != nil || !ok || v != fmt.Sprint(i) {
			t.Fatalf("%d: %q %v %v", i, v, ok, err)
		}
	}
	if each := (heap() - before) / many; each > 1000 {
		t.Errorf("each transaction of a range takes %d bytes beside itself", each)
	}
	count := 0
	// others are read while this one is being read
	err := notes.Each(list[0], func(string, string) bool {
		for _, p := range list {
			if ok, err := notes.Has(p, "k"); ok && err == nil {
				count++
			}
		}
		return true
	})
	if err != nil || count != many {
		t.Errorf("read inside of another: %d, %v", count, err)
	}
}
