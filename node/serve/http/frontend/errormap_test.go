package frontend

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// Each cause has one response, however often it was wrapped on its way here.
func TestErrorMappings(t *testing.T) {
	id := ledger.TxID{View: 2, Seqno: 15}
	const lost = `503 {"error":{"code":"TransactionReplicationFailed","message":"Transaction failed to replicate."}}`
	tests := []struct {
		err  error
		want string
	}{
		{refusal.ErrConflict, `503 retry-after=3 {"error":{"code":"TransactionCommitAttemptsExceedLimit","message":"Transaction continued to conflict after 30 attempts. Retry later."}}`},
		{refusal.ErrNotPrimary, lost},
		{refusal.ErrStopped, lost},
		{refusal.ErrTooManyPending, `503 retry-after=1 {"error":{"code":"TooManyPendingTransactions","message":"Too many transactions pending commit on the service."}}`},
		{refusal.ErrDiskFull, `503 retry-after=10 {"error":{"code":"InsufficientStorage","message":"The disks of the service's nodes are nearly full. Nothing of this request was recorded: send it again when the operators have made room."}}`},
		{errNoMemory, `503 retry-after=1 {"error":{"code":"InsufficientMemory","message":"This node has no memory for the request now. Nothing of it was recorded: send it again."}}`},
		{errNoTime, `503 retry-after=1 {"error":{"code":"TimeUnavailable","message":"No majority of the nodes has told this one its clock. Nothing of the request was recorded: send it again."}}`},
		{idempotency.ErrNoRoom, `503 retry-after=10 {"error":{"code":"TooManyIdempotencyKeys","message":"The service cannot remember another key of this caller now, so the request did not run: send it again later. Give new requests a UUIDv7 of the present time as their Idempotency-Key, since those have no limit."}}`},
		{refusal.ErrNoKeyring, `503 retry-after=1 {"error":{"code":"KeyringUnavailable","message":"This node cannot use the keyring of erasable data now. Nothing of the request was recorded: send it again, and run ` + "`concordat status`" + ` if this lasts."}}`},
		{errorWithArgs{errScriptTooBig, []any{256}}, `500 {"error":{"code":"InternalError","message":"The script needs more than the 256 MiB that this node has for one: give the node more memory, or let the request do less."}}`},
		{refusal.ErrReconfiguring, `503 retry-after=1 {"error":{"code":"ReconfigurationInProgress","message":"Another change of the service's nodes is under way. Nothing of this request was recorded: send it again."}}`},
		{fmt.Errorf("%w: it leaves no node; trust another node first", refusal.ErrWouldStall), `503 retry-after=5 {"error":{"code":"ReconfigurationRefused","message":"Nothing of this request was recorded: this change would stop the service: it leaves no node; trust another node first. Then send it again."}}`},
		{refusal.ErrInvalid, `503 {"error":{"code":"TransactionReplicationFailed","message":"The transaction was rolled back: send the request again."}}`},
		{errorWithArgs{errCommitTimeout, []any{id, time.Second}}, `504 {"error":{"code":"CommitTimeout","message":"Transaction 2.15 did not commit within 1s. It may still commit."}}`},
		{errorWithArgs{errNotConfirmed, []any{time.Second}}, `503 retry-after=1 {"error":{"code":"ReadNotConfirmed","message":"The service did not confirm within 1s that this read is up to date: there may be no primary just now, or no quorum. Send it again."}}`},
		{errNotForwarded, `503 {"error":{"code":"InternalError","message":"Unable to establish channel to forward to primary."}}`},
		{errTooManySlow, `503 retry-after=1 {"error":{"code":"InternalError","message":"Too many slow requests wait for the primary. This one was not forwarded: send it again."}}`},
		{refusal.ErrTooLargeToForward, `413 {"error":{"code":"RequestBodyTooLarge","message":"the request is too large to be forwarded: send it to the primary"}}`},
	}
	fixture.Equal(t, len(tests), len(errorMappings), "causes are tested")
	for i, c := range tests {
		if !errors.Is(c.err, errorMappings[i].cause) {
			t.Fatalf("row %d is for %q, not for %q", i, errorMappings[i].cause, c.err)
		}
		var resp server.Response
		toHTTPError(c.err).fillResponse(&resp, nil)
		fixture.Equal(t, formatResponse(&resp), c.want, c.err)
		wrapped := toHTTPError(fmt.Errorf("submitting: %w", c.err))
		if wrapped.Status != resp.Status || wrapped.Code != errorMappings[i].code {
			t.Errorf("%v, wrapped: %v", c.err, wrapped)
		}
	}
	if e := toHTTPError(errors.New("the disk is gone")); e.Status != 500 ||
		e.Code != CodeInternalError {
		t.Errorf("an unknown cause: %v", e)
	}
}

// stoppingLedger stops while somebody waits for a commit.
type stoppingLedger struct{ *testLedger }

func (stoppingLedger) WaitCommitted(context.Context, ledger.TxID) error {
	return fmt.Errorf("consensus: %w", refusal.ErrStopped)
}

// The transaction may still commit, so the response is not that of a request that can be sent
// again.
func TestWaitOfANodeThatStops(t *testing.T) {
	w := newWorld(t, nil)
	w.app.install()
	w.front.cfg.Ledger = func() Ledger { return stoppingLedger{w.ledger} }
	const want = `500 x-ms-ccf-transaction-id=2.1 {"error":{"code":"InternalError","message":"Waiting for transaction 2.1: consensus: this node is stopping"}}`
	fixture.Equal(t, w.send("POST", "/app/put", "a", headerWait, "committed"), want)
}
