package dev

import (
	"bytes"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func TestOnlyAGenuineReceiptIsVerified(t *testing.T) {
	from, other := fixture.Dir(t, "ccf-services", "solo_js"), fixture.Dir(t, "ccf-services", "owner_p256")
	text, cert := fixture.File(t, from, "receipts/2.15.json"), fixture.File(t, from, "common", serviceCertFile)
	id := ledger.TxID{View: 2, Seqno: 15}
	if r := verifyReceipt(text, cert, id); !r.Verified || r.Problem != "" || r.Root == "" {
		t.Errorf("the genuine one: %+v", r)
	}
	moved := bytes.Replace(text, []byte("ce:2.15:"), []byte("ce:2.16:"), 1)
	next := ledger.TxID{View: 2, Seqno: 16}
	for what, r := range map[string]*pageReceipt{
		"of another transaction": verifyReceipt(text, cert, next),
		"altered":                verifyReceipt(moved, cert, next),
		"of another service":     verifyReceipt(text, fixture.File(t, other, "common", serviceCertFile), id),
		"empty":                  verifyReceipt([]byte("{}"), cert, id),
	} {
		if r.Verified || r.Signature || r.Problem == "" || r.Root != "" {
			t.Errorf("%s: %+v", what, r)
		}
	}
}
