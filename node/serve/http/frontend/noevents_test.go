package frontend

import (
	"context"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func TestANodeThatHasNotCaughtUpShowsNoEmptyPage(t *testing.T) {
	withEvents(t, func(t *testing.T, w *eventWorld) {
		w.emit("known", "1")
		w.ledger.commitAll()
		w.emit("applied", "2") // this node has yet to learn of its commit
		w.ledger.index = func(ctx context.Context) (ledger.Seqno, error) {
			<-ctx.Done()
			return 0, ctx.Err()
		}
		fixture.Contains(t, w.read("known", "", "")(), "200 ", `"value":1`)
		reads := []func() string{
			w.read("applied", "", ""), w.read("missing", "", ""), w.read("missing", "wait=1", ""),
			w.read("missing", "", eventStreamType),
		}
		time.Sleep(cursorTimeout)
		for _, got := range reads {
			fixture.Contains(t, got(), "503 ", CodeReadNotConfirmed)
		}
	})
}

func TestANodeThatCatchesUpInTimeShowsTheEvents(t *testing.T) {
	withEvents(t, func(t *testing.T, w *eventWorld) {
		w.emit("applied", "1")
		next := "other"
		w.ledger.index = func(context.Context) (ledger.Seqno, error) {
			w.emit(next, "2")
			w.ledger.commitAll()
			return w.ledger.Committed().Seqno, nil
		}
		fixture.Contains(t, w.read("applied", "", "")(), "200 ", `"value":1`)
		next = "missing"
		fixture.Contains(t, w.read("missing", "", "")(), "200 ", `"value":2`)
		fixture.Contains(t, w.read("nobody", "", "")(), "200 ", `"events":[]`)
	})
}
