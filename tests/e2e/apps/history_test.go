//go:build integration

package apps

import (
	"fmt"
	"net/http"
	"strings"

	"concordat/tests/service"
)

// runHistorical runs the text of a function on the state of a transaction.
func (t *tester) runHistorical(id, source string) *reply {
	t.Helper()
	return t.poll(testRequest{
		method: "POST", path: "/app/past", header: http.Header{txIDHeader: {id}}, body: source,
	})
}

var historyChecks = []check{
	{59, "which_transaction", func(t *tester) {
		const none, invalid = "Could not extract Transaction Id", "TransactionInvalid"
		t.send(testRequest{method: "POST", path: "/app/past"}).Fails(404, invalid, none)
		for _, id := range []string{"", "x", "2", "2.0", "0.0", "-1.2", "99999999999999999999.1"} {
			t.send(testRequest{
				method: "POST", path: "/app/past", header: http.Header{txIDHeader: {id}},
			}).Fails(404, invalid, none)
		}
		t.js(`ccf.kv["past"].set(ccf.strToBuf("k"), ccf.strToBuf("one")); return {}`).Must(200)
		t.waitCommitted(0)
		wrong := fmt.Sprintf("%d.%d", t.last.View+7, t.last.Seqno)
		t.send(testRequest{
			method: "POST", path: "/app/past", header: http.Header{txIDHeader: {wrong}},
		}).Fails(404, invalid,
			"Only committed transactions can be queried. Transaction "+wrong+" is Invalid")
		future := fmt.Sprintf("%d.%d", t.last.View, t.last.Seqno+100000)
		r := t.send(testRequest{
			method: "POST", path: "/app/past", header: http.Header{txIDHeader: {future}},
		}).Must(404).HasHeader("Cache-Control", "no-cache")
		r.HasValue("TransactionPendingOrUnknown", "error", "code")
		first := t.send(testRequest{
			method: "POST", path: "/app/past", header: http.Header{txIDHeader: {t.last.String()}},
			body: "return { body: ccf.historicalState.transactionId }",
		})
		if first.Status == 202 {
			first.HasHeader("Retry-After", "3").HasHeader("Content-Type", "text/plain")
		}
		t.runHistorical(t.last.String(),
			"return { body: ccf.historicalState.transactionId }").Must(200).Text(t.last.String())
	}},
	{60, "historical_state", func(t *tester) {
		t.js(`const h = ccf.kv["past"]; h.set(ccf.strToBuf("k"), ccf.strToBuf("then")); return {}`).Must(200)
		id := t.last
		t.js(`const h = ccf.kv["past"]; h.set(ccf.strToBuf("k"), ccf.strToBuf("now")); return {}`).Must(200)
		t.waitCommitted(0)
		const denied = `TypeError: Cannot call \"set\" on table named past. All tables are read-only during historical transaction.`
		t.runHistorical(id.String(),
			`const s = ccf.historicalState, k = ccf.strToBuf("k"); return { body: [Object.keys(s), ccf.bufToStr(s.kv["past"].get(k)), ccf.bufToStr(ccf.kv["past"].get(k)), threw(() => s.kv["past"].set(k, k)).threw] }`).
			Must(200).Text(`[["transactionId","receipt","kv"],"then","now","` + denied + `"]`)
		t.runHistorical(id.String(),
			`const r = ccf.historicalState.receipt; return { body: [Object.keys(r).sort(), Object.keys(r.leaf_components), r.is_signature_transaction, r.leaf_components.claims_digest, r.proof.length > 0] }`).Must(200).
			Text(`[["cert","is_signature_transaction","leaf_components","node_id","proof","signature"],["write_set_digest","commit_evidence","claims_digest"],false,"` + strings.Repeat("0", 64) + `",true]`)
		t.checkSignatureReceipt(id.View, id.Seqno)
	}},
	{61, "ranges", func(t *tester) {
		var first, last uint64
		for k := range 3 {
			t.js(fmt.Sprintf(`ccf.kv["past"].set(ccf.strToBuf("k"), ccf.strToBuf("%d")); return {}`,
				k)).Must(200)
			if k == 0 {
				first = uint64(t.last.Seqno)
			}
			last = uint64(t.last.Seqno)
		}
		t.waitCommitted(0)
		ask := fmt.Sprintf(`ccf.historical.getStateRange(77, %d, %d, 60)`, first, last)
		t.expectValues(ask, "null")
		var r *reply
		service.Wait(t, "the states", func() bool {
			r = t.js(`const s = ` + ask +
				`; return { statusCode: s ? 200 : 202, body: s && [s.length, s.map((x) => x.kv["past"].get(ccf.strToBuf("k"))).filter((v) => v).map((v) => ccf.bufToStr(v))] }`)
			return r.Status != 202
		})
		r.Must(200).Text(fmt.Sprintf(`[%d,["0","1","2"]]`, last-first+1))
		t.expectValues("[ccf.historical.dropCachedStates(77), ccf.historical.dropCachedStates(77)]",
			"[true,false]")
		const negative = "RangeError: Invalid handle or seqno or expiry: cannot be negative"
		t.expectThrows("ccf.historical.getStateRange(-1, 1, 2, 3)", negative,
			"ccf.historical.getStateRange(1, 1, 2, -3)", negative,
			"ccf.historical.dropCachedStates(-1)", "RangeError: Invalid handle: cannot be negative",
			"ccf.historical.getStateRange(1, 5, 3, 3)",
			"InternalError: Failed to get state range: Invalid range for historical query: end 3 is before start 5")
		t.expectValues("ccf.historical.getStateRange(1, 99999999, 99999999, 60)", "null")
	}},
}

// checkSignatureReceipt checks the receipt of a signature transaction. There is one next to any
// write.
func (t *tester) checkSignatureReceipt(view, seqno uint64) {
	t.Helper()
	for n := seqno + 1; n < seqno+10; n++ {
		r := t.runHistorical(fmt.Sprintf("%d.%d", view, n),
			`const r = ccf.historicalState.receipt; return { body: [r.is_signature_transaction, Object.keys(r).sort(), r.root_hex] }`)
		if r.Status == 200 && strings.HasPrefix(r.Body, "[true") {
			r.Contains(`["cert","is_signature_transaction","node_id","root_hex","signature"]`)
			return
		}
	}
	t.Errorf("no signature after %d.%d", view, seqno)
}
