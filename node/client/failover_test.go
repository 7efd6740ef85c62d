package client

import (
	"net/http"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func TestAWaitOutlastsAFailover(t *testing.T) {
	s, id := newTestService(t), ledger.TxID{View: 2, Seqno: 9}
	for _, failure := range []http.HandlerFunc{
		refusalBody(503, "RequestAlreadyForwarded", "RPC was already forwarded."),
		refusalBody(503, "InternalError", "RPC could not be forwarded to unknown primary."),
		refusalBody(503, "PrimaryNotFound", ""),
		refusalBody(500, "SessionConsistencyLost", ""),
		respond(504, "no response"),
	} {
		url, _ := s.node(failure, respond(200, `{"status":"Committed"}`), failure, respond(200, "{}"))
		c := s.client(0, url)
		fixture.Check(t, c.WaitCommitted(t.Context(), id))
		fixture.Equal(t, string(fixture.Must(c.Receipt(t.Context(), id))(t)), "{}")
	}
}

func TestAWaitEndsWithAnyOtherFailure(t *testing.T) {
	s, id := newTestService(t), ledger.TxID{View: 2, Seqno: 9}
	for _, failure := range []http.HandlerFunc{
		respond(503, ""), refusalBody(500, "InternalError", ""), refusalBody(404, "ResourceNotFound", ""),
	} {
		url, _ := s.node(failure, respond(200, `{"status":"Committed"}`))
		if s.client(0, url).WaitCommitted(t.Context(), id) == nil {
			t.Error("the wait went on")
		}
	}
}
