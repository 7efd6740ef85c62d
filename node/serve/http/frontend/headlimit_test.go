package frontend

import (
	"context"
	"fmt"
	"testing"

	"concordat/ledger"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// newReceiptWorld has a committed write, whose repeats get receipts of 4,000 or 2,000 characters.
func newReceiptWorld(t *testing.T) *keyedWorld {
	w := newKeyedWorld(t)
	w.front.cfg.Receipts = fakeReceipts(func(_ ledger.TxID, f ReceiptFormat) ([]byte, error) {
		return make([]byte, map[ReceiptFormat]int{ReceiptJSON: 3000, ReceiptCOSE: 1500}[f]), nil
	})
	w.post("x", keyHeader, "k")
	w.ledger.commitAll()
	return w
}

func TestAReceiptFitsTheClientsLimit(t *testing.T) {
	const at = "0 /node/receipt?transaction_id=2.1"
	w := newReceiptWorld(t)
	for _, tt := range []struct{ limit, option, origin, want string }{
		{"", "", "", "4000 "}, {"many", "", "", "4000 "}, {"8192", "", "", "4000 "},
		{"4096", "", "", "2000 "}, {"4096", ";format=json", "", at}, {"2048", "", "", at},
		{"2048", ";format=cose", "", at + "&format=cose"},
		{"2600", "", "", "2000 "}, {"2600", "", "https://shop.example", at},
	} {
		r := w.call("POST", "/app/once/a", "x", keyHeader, "k", headerLimit, tt.limit,
			headerWait, "committed+receipt"+tt.option, "origin", tt.origin)
		fixture.Equal(t, fmt.Sprint(len(r.Get(headerReceipt)), " ", r.Get(headerReceiptAt)), tt.want, tt)
	}
}

func TestALibraryGetsNoReceiptOfWhatItOnlyRead(t *testing.T) {
	w := newReceiptWorld(t)
	r := w.call("GET", "/app/get", "", headerWait, "committed+receipt")
	fixture.Equal(t, len(r.Get(headerReceipt)), 4000)
	r = w.call("GET", "/app/get", "", headerWait, "committed+receipt", server.HeaderAttempt, "a")
	fixture.Equal(t, r.Get(headerReceipt), "")
}

func TestATransactionIsReadOnceForBothFormats(t *testing.T) {
	w := newReceiptWorld(t)
	reads, read := 0, w.front.cfg.Receipts
	w.front.cfg.Receipts = func(ctx context.Context, id ledger.TxID) (ReceiptEncoder, error) {
		reads++
		return read(ctx, id)
	}
	r := w.call("POST", "/app/once/a", "x", keyHeader, "k", headerLimit, "4096",
		headerWait, "committed+receipt")
	fixture.Equal(t, len(r.Get(headerReceipt)), 2000)
	fixture.Equal(t, reads, 1)
}
