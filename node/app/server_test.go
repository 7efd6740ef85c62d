package app

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/node/serve/auth/policy"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// testLedger sequences transactions on a store in memory. The test decides whether they are
// committed.
type testLedger struct {
	frontend.Ledger
	store     *kv.Store
	mu        sync.Mutex
	seqno     ledger.Seqno
	conflicts int // number of submits that conflict first
	outcomes  map[ledger.Seqno]chan bool
	claims    ledger.Digest
}

func (l *testLedger) Begin() *kv.Tx      { return l.store.Begin() }
func (l *testLedger) View() ledger.View  { return 2 }
func (l *testLedger) CanReplicate() bool { return true }

func (l *testLedger) Submit(tx *kv.Tx, o frontend.SubmitOptions) (ledger.TxID, error) {
	defer tx.Release()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conflicts > 0 {
		l.conflicts--
		return ledger.TxID{}, refusal.ErrConflict
	}
	l.seqno++
	l.claims = o.Claims
	id := ledger.TxID{View: 2, Seqno: l.seqno}
	l.store.Apply(id, tx.WriteSet())
	l.outcomes[l.seqno] = make(chan bool, 1)
	return id, nil
}

func (l *testLedger) outcome(s ledger.Seqno) chan bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outcomes[s]
}

// decide commits a transaction or rolls it back.
func (l *testLedger) decide(s ledger.Seqno, committed bool) { l.outcome(s) <- committed }

func (l *testLedger) WaitCommitted(_ context.Context, id ledger.TxID) error {
	fate := l.outcome(id.Seqno)
	committed := <-fate
	fate <- committed
	if !committed {
		return errors.New("rolled back")
	}
	return nil
}

func (l *testLedger) TxStatus(id ledger.TxID) string {
	fate := l.outcome(id.Seqno)
	select {
	case committed := <-fate:
		fate <- committed
		if committed {
			return "Committed"
		}
		return "Invalid"
	default:
		return "Pending"
	}
}

type testServer struct {
	t      *testing.T
	ledger *testLedger
	front  *frontend.Frontend
	log    strings.Builder
}

func newTestHost(log *slog.Logger) native.Host {
	set := policy.Set{Now: time.Now}
	return native.Host{Policies: set.ForApps(), AllOf: policy.AllOf, Now: time.Now, Log: log,
		COSE: func() (string, string) {
			return "i", "s"
		}}
}

func newTestServer(t *testing.T, build func(*App) error) *testServer {
	t.Helper()
	w := &testServer{t: t, ledger: &testLedger{
		store: kv.NewMemory(), outcomes: map[ledger.Seqno]chan bool{},
	}}
	t.Cleanup(func() { w.ledger.store.Close() })
	likeCCF := func(a *App) error { // the ledger of these tests commits only when it is told to
		a.LikeCCF()
		return build(a)
	}
	host := newTestHost(slog.New(slog.NewTextHandler(&w.log, nil)))
	built := fixture.Must(Build(likeCCF)(host))(t)
	w.front = fixture.Must(frontend.New(frontend.Config{
		Actors: []frontend.Actor{{Name: "app", Endpoints: built.Endpoints, Info: built.Info}},
		Ledger: func() frontend.Ledger { return w.ledger },
		Log:    slog.New(slog.NewTextHandler(&w.log, nil)),
	}))(t)
	return w
}

func (w *testServer) call(method, target, body string, header ...string) (int, string) {
	w.t.Helper()
	r := w.send(method, target, body, header...)
	return r.Status, string(r.Body)
}

func (w *testServer) send(method, target, body string, header ...string) *server.Response {
	w.t.Helper()
	req := &server.Request{Method: method, Target: target, Proto: "HTTP/1.1", Body: []byte(body)}
	for i := 0; i < len(header); i += 2 {
		req.Fields = append(req.Fields, server.Field{Name: header[i], Value: header[i+1]})
	}
	var resp server.Response
	resp.Reset()
	w.front.Handle(context.Background(), server.NewSession(&server.Interface{Name: "main"},
		"", nil), req, &resp)
	return &resp
}
