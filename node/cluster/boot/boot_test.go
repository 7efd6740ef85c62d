package boot

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// idleNode is in no service.
type idleNode struct{ Node }

func (idleNode) BeginTx() *kv.Tx { return nil }
func (idleNode) Fetched() int    { return 0 }

func (idleNode) OtherNodes() []string { return nil }

func (idleNode) IsStuck() bool { return false }

func (idleNode) IsTrusted() bool { return false }

func newIdleBoot(t *testing.T, target string) *Boot {
	return New(Config{
		Node: idleNode{}, Folders: Folders{Ledger: t.TempDir()}, Target: target,
		Row: new(tables.NodeInfo), Now: func() time.Time { return time.Unix(noon, 0) },
		Log: slog.New(slog.DiscardHandler),
	})
}

func TestANodeTellsItsClockAndWhomItHears(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	other := httptest.NewUnstartedServer(nil)
	b := newIdleBoot(t, other.Listener.Addr().String())
	other.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if len(b.Answer().Hears) > 0 {
			cancel()
		}
		_ = json.NewEncoder(w).Encode(Answer{Node: "A", Phase: Waiting, Time: noon - 7200})
	})
	other.StartTLS()
	defer other.Close()

	fixture.Fails(t, b.Run(ctx), "canceled")
	a := b.Answer()
	fixture.Equal(t, a.Time, noon)
	fixture.SlicesEqual(t, a.Hears, []string{"A"})
	fixture.Contains(t, a.WaitingFor, "its clock is 2h0m0s ahead")
}

func TestTheNextNodeKnowsWhichSuccessorToPassOver(t *testing.T) {
	v := &View{
		Self: member(Answer{Phase: Joining, Service: "m"}), ElectionTimeout: time.Second,
		Seen: []Seen{offers("a", "m", later), waits("c", here)},
	}
	var timers Timers
	timers.Advance(time.Unix(0, 0), v)
	timers.Advance(time.Unix(15, 0), v)
	d := Decide(v)
	fixture.Equal(t, d.Action, GiveUp)

	b := newIdleBoot(t, "")
	setback, again := b.Setback(b.carryOut(t.Context(), d))
	fixture.Equal(t, again, true)
	fixture.Equal(t, setback.Refusal.Service, "m")
}

func TestTheLedgerOverrulesARetiredNode(t *testing.T) {
	other := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(Answer{Node: "A", Phase: Open, HasPrimary: true})
	}))
	defer other.Close()
	b, state := newIdleBoot(t, other.Listener.Addr().String()), memory.Store(t)
	for _, isComplete := range []bool{false, true} {
		memory.Write(state, func(tx *kv.Tx) {
			row := tables.NodeInfo{Status: tables.NodeRetired, RetiredCommitted: isComplete}
			fixture.Check(t, tables.Nodes.Put(tx, "A", row))
			b.retired = listRetired(tx)
		})
		fixture.Equal(t, b.observe(t.Context()).Seen[0].isServing(), !isComplete)
	}
}
