package follow

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"concordat/node/tools/recover/backup"
	"concordat/tests/fixture"
)

// electingNode ends each connection at its first request in a later view, as a node does.
type electingNode struct {
	view atomic.Int64
	// isUnstable makes an election fall into each request.
	isUnstable atomic.Bool
	firstViews sync.Map // by the client's address
}

func (e *electingNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	first, _ := e.firstViews.LoadOrStore(r.RemoteAddr, e.view.Load())
	if first != e.view.Load() || e.isUnstable.Load() {
		w.Header().Set("Connection", "close")
		http.Error(w, `{"error":{"code":"SessionConsistencyLost"}}`, http.StatusInternalServerError)
		return
	}
	fmt.Fprint(w, `{"transaction_id":"2.5"}`)
}

func TestAnElectionIsNoFaultOfASource(t *testing.T) {
	node := new(electingNode)
	server := httptest.NewTLSServer(node)
	defer server.Close()
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	n, ctx := fixture.Must(NewNode(server.URL, cert))(t), t.Context()
	defer n.Close()
	for name, request := range map[string]func() error{
		"claim":   func() error { return fixture.Err(n.Claim(ctx)) },
		"entries": func() error { return fixture.Err(n.Entries(ctx, 1, 1000)) },
		"resume":  func() error { return fixture.Err(n.resume(ctx, new(backup.Transfer), 1, 1000)) },
	} {
		node.isUnstable.Store(false)
		fixture.Check(t, request(), name)
		node.view.Add(1)
		fixture.NoError(t, request(), name, "after an election")
		node.isUnstable.Store(true)
		fixture.Fails(t, request(), "SessionConsistencyLost", name)
	}
}
