package dev

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// While other clients write, each response names a newer transaction than the one before.
func TestTheWriteOfAnotherClientIsNotThePages(t *testing.T) {
	live := &Live{deployed: &bundle.Bundle{Metadata: []byte(`{"endpoints":{"/{id}":{"post":{}}}}`)}}
	var seqno atomic.Int32
	service := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := fmt.Sprintf("2.%d", seqno.Add(1))
		w.Header().Set("x-ms-ccf-transaction-id", id)
		own := &Event{Method: r.Method, Path: r.URL.Path}
		if r.URL.Query().Has("write") {
			own.TxID = id
		}
		live.feed.append(feedItem{event: &Event{Method: "POST", Path: "/app/other"}})
		live.feed.append(feedItem{event: own})
	}))
	defer service.Close()
	dir := t.TempDir()
	fixture.Write(t, filepath.Join(dir, serviceCertFile), keys.CertPEM(service.Certificate().Raw))
	p := Page{Live: live, Credentials: dir, URL: func() (string, error) { return service.URL, nil }}
	for _, c := range [][2]string{{"/app/a%20b?read", ""}, {"/app/a%20b?write", "2.4"}} {
		request := &pageRequest{Method: "POST", Path: c[0], MayWrite: true}
		fixture.Equal(t, fixture.Must(p.handleSend(t.Context(), request))(t).Wrote, c[1], c[0])
	}
}
