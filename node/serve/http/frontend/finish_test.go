package frontend

import (
	"context"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// fakeReceipts stands in for Config.Receipts.
func fakeReceipts(encode func(ledger.TxID, ReceiptFormat) ([]byte, error)) func(context.Context,
	ledger.TxID) (ReceiptEncoder, error) {
	return func(_ context.Context, id ledger.TxID) (ReceiptEncoder, error) {
		return func(f ReceiptFormat) ([]byte, error) { return encode(id, f) }, nil
	}
}

var describeReceipt = fakeReceipts(func(id ledger.TxID, _ ReceiptFormat) ([]byte, error) {
	return []byte(id.String()), nil
})

// finishing is an endpoint that answers with the status of its transaction, or fails as asked.
var finishing = Endpoint{
	Verb: "POST", Path: "/finish/{how}", Idempotency: &Idempotency{},
	Handler: func(c *Context) error {
		c.Tx().Map("m").Put([]byte("k"), nil)
		if c.SetApplyWrites(true); c.Param("how") == "refused" {
			return c.Raw(400, "", []byte("no"))
		}
		return c.Raw(200, "", []byte("handler"))
	},
	Finish: func(c *Context, id ledger.TxID) error {
		switch c.Param("how") {
		case "error":
			return Errorf(503, "X", "own")
		case "cause":
			return refusal.ErrDiskFull
		case "panic":
			panic("a defect")
		case "broken":
			c.Resp.Set("x-a", "\n")
		}
		status := c.Await(id, time.Millisecond)
		return c.Raw(303, "", []byte(string(c.Resp.Body)+" "+status+c.Req.Get("x-a")))
	},
}

func TestFinishChoosesTheResponse(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.addToApp(finishing); c.Receipts = describeReceipt })
	fixture.Equal(t, w.send("POST", "/finish/a", "", keyHeader, "k"),
		"303 x-ms-ccf-transaction-id=2.1 handler Pending")
	fixture.Equal(t, w.ledger.options.Awaited, true)
	fixture.Contains(t, w.send("POST", "/finish/a", "", keyHeader, "k", headerWait,
		"committed;timeout=1ms"), "504 ")
	w.ledger.commitAll()
	fixture.Equal(t, w.send("POST", "/finish/a", "", keyHeader, "k", headerWait, "committed+receipt"),
		"303 idempotent-replayed=true x-concordat-receipt=Mi4x x-ms-ccf-transaction-id=2.1 handler Committed")
	fixture.Equal(t, w.send("POST", "/finish/refused", ""), "400 x-ms-ccf-transaction-id=2.2 no")
	for how, status := range map[string]int{"error": 503, "cause": 500, "panic": 500, "broken": 500} {
		r := w.call("POST", "/finish/"+how, "")
		fixture.Equal(t, r.Status, status, how)
		fixture.Equal(t, r.Get(headerTxID), w.ledger.Last().String(), how)
	}
}

func TestFinishRunsAfterTheConnectionWentOn(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.addToApp(finishing) })
	value := strings.Repeat("v", 1000)
	req := &server.Request{
		Method: "POST", Target: "/finish/a", Fields: []server.Field{{Name: "x-a", Value: value}},
	}
	resp := &server.Response{Status: 200}
	w.front.Handle(t.Context(), w.session, req, resp)
	if resp.Retained < len(value) {
		t.Errorf("the server learns of %d bytes that are kept", resp.Retained)
	}
	req.Fields[0].Value = "of the next request"
	w.ledger.rollback(0)
	resp.Later(resp)
	fixture.Equal(t, string(resp.Body), "handler Invalid"+value)
}

func TestFinishRunsOnceOnTheBackupThatForwarded(t *testing.T) {
	p := newPair(t, func(c *Config) { c.addToApp(finishing) })
	p.at = newWorld(t, func(c *Config) { c.addToApp(finishing) })
	p.ledger.committed = 1 // only the backup says so
	fixture.Equal(t, p.sendInNewSession("POST", "/finish/a", ""),
		"303 x-ms-ccf-transaction-id=2.1 handler Committed")
}
