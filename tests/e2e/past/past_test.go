//go:build integration

// Package past requests past states from a live service: after rekeys, across elections, on every
// node, and on one that joined later.
package past

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const appJSON = `{"endpoints": {
"/r/{id}": {
  "put": {"js_module": "m.js", "js_function": "put", "mode": "readwrite", "authn_policies": ["user_cert"], "forwarding_required": "always"},
  "delete": {"js_module": "m.js", "js_function": "remove", "mode": "readwrite", "authn_policies": ["user_cert"], "forwarding_required": "always"}},
"/writes/{id}": {
  "get": {"js_module": "m.js", "js_function": "writes", "mode": "readonly", "authn_policies": ["user_cert"], "forwarding_required": "never",
    "indexed_maps": ["records"]}},
"/globals": {
  "get": {"js_module": "m.js", "js_function": "globals", "mode": "readonly", "authn_policies": ["user_cert"], "forwarding_required": "never"}}
}}`

const appModule = `
export function put(r) { ccf.kv["records"].set(ccf.strToBuf(r.params.id), r.body.arrayBuffer()); return { statusCode: 204 } }
export function remove(r) { ccf.kv["records"].delete(ccf.strToBuf(r.params.id)); return { statusCode: 204 } }
export function globals() { return { body: typeof concordat } }
export function writes(r) {
	const key = ccf.strToBuf(r.params.id), last = ccf.consensus.getLastCommittedTxId().seqno;
	const upTo = Number(r.query.split("=")[1]);
	const found = concordat.index.getSeqnos("records", key, 1, upTo);
	if (last < upTo || found.through < upTo) return { statusCode: 202 };
	const first = concordat.index.getSeqnos("records", key, 1, upTo, 1);
	if (first.seqnos.join() != found.seqnos[0] || first.through != found.seqnos[0] ||
		concordat.index.getLastSeqno("records", key, upTo) != found.seqnos.at(-1)) return { statusCode: 500 };
	const states = found.seqnos.map((s) => ccf.historical.getStateRange(s, s, s, 600));
	if (states.includes(null)) return { statusCode: 202 };
	return { body: states.map(([s]) => {
		const v = s.kv["records"].get(key);
		return { tx: s.transactionId, value: v === undefined ? null : ccf.bufToStr(v), receipt: s.receipt };
	}) };
}
`

// committedWrite is a write that was acknowledged and committed.
type committedWrite struct {
	tx    ledger.TxID
	value string
}

type testService struct {
	*service.Service
	written map[string][]committedWrite
	last    ledger.TxID
}

// writeAndDelete writes to some keys, deletes others, and waits for each commit.
func (w *testService) writeAndDelete(count int) {
	w.Helper()
	c := w.Client(w.Leader())
	defer c.Close()
	for i := range count {
		key, verb, value := fmt.Sprintf("k%d", i%4), http.MethodPut,
			fmt.Sprintf("value %d of %s", i, w.last)
		if i%7 == 6 {
			verb, value = http.MethodDelete, ""
		}
		w.last = fixture.Must(service.SendCommitted(w.Context(), c, verb, "/app/r/"+key, value))(w)
		w.written[key] = append(w.written[key], committedWrite{w.last, value})
	}
}

// historicalValue is an endpoint's response about one write.
type historicalValue struct {
	Tx      string
	Value   *string
	Receipt struct {
		Cert, Signature string
		NodeID          string `json:"node_id"`
		Leaf            struct {
			Digest   string `json:"write_set_digest"`
			Evidence string `json:"commit_evidence"`
			Claims   string `json:"claims_digest"`
		} `json:"leaf_components"`
		Proof []json.RawMessage
	}
}

// checkHistory checks every key at one node, up to the last write.
func (w *testService) checkHistory(n *sandbox.Node) {
	w.Helper()
	c, cert := w.Client(n), w.Cert()
	defer c.Close()
	for key, want := range w.written {
		var got []historicalValue
		service.RetryUntil(w, fmt.Sprintf("node %d tells about %s", n.Index, key), func() error {
			a, err := c.Do(w.Context(), http.MethodGet,
				fmt.Sprintf("/app/writes/%s?to=%d", key, w.last.Seqno), nil, nil)
			if err == nil && a.Status != http.StatusOK {
				err = fmt.Errorf("%d %s", a.Status, a.Body)
			}
			if err != nil {
				return err
			}
			return json.Unmarshal(a.Body, &got)
		})
		var told []committedWrite
		for _, p := range got {
			v := ""
			if p.Value != nil {
				v = *p.Value
			}
			id := fixture.Must(ledger.ParseTxID(p.Tx))(w)
			told = append(told, committedWrite{id, v})
			w.verifyReceipt(p, id, cert)
		}
		fixture.SlicesEqual(w, told, want, "node", n.Index, "about", key)
	}
}

// verifyReceipt checks the receipt that a script saw, in the form of GET /receipt.
func (w *testService) verifyReceipt(p historicalValue, id ledger.TxID, cert []byte) {
	w.Helper()
	r := p.Receipt
	text := fixture.Encode(w, map[string]any{
		"cert": r.Cert, "signature": r.Signature, "node_id": r.NodeID, "proof": r.Proof,
		"leaf_components": map[string]string{
			"write_set_digest": r.Leaf.Digest, "commit_evidence": r.Leaf.Evidence,
			"claims_digest": r.Leaf.Claims,
		},
	})
	if v, err := receipt.Verify(text, cert, receipt.Options{}); err != nil || v.TxID != id {
		w.Errorf("the receipt of %s: %+v, %v", id, v, err)
	}
}

// TestKeyHistory: each node knows what wrote it, after rekeys and across an election, and so
// does a node that has only the ledger.
func TestKeyHistory(t *testing.T) {
	w := &testService{written: map[string][]committedWrite{},
		Service: service.Start(t, service.Options{
			App: service.WriteApp(t, appJSON, appModule), Nodes: 3, ChunkSize: "20KB",
			Adjust: func(_ int, config map[string]any) {
				service.ConfigObject(config, "ledger")["state_directory"] = "state"
			},
		})}
	rekey := service.Action{Name: "trigger_ledger_rekey"}
	everywhere := func() {
		for _, n := range w.Nodes() {
			w.checkHistory(n)
		}
	}
	w.writeAndDelete(30)
	w.Pass(rekey)
	w.writeAndDelete(20)
	old := w.Leader()
	everywhere()
	w.Kill(old)
	w.writeAndDelete(20)
	w.Pass(rekey)
	w.writeAndDelete(10)
	joined := w.Replace(old)
	w.writeAndDelete(10)
	everywhere()
	w.checkWatermarks(joined)
	views := map[uint64]bool{}
	for _, list := range w.written {
		for _, x := range list {
			views[x.tx.View] = true
		}
	}
	if len(views) < 2 {
		t.Errorf("nobody was elected: views %v", views)
	}
}

// checkWatermarks: the endpoint for operators tells how far the index is.
func (w *testService) checkWatermarks(n *sandbox.Node) {
	w.Helper()
	var list []struct {
		Map       string `json:"target_map"`
		Watermark string `json:"indexed_watermark"`
	}
	w.Get(n, "/node/index/strategies", &list)
	if len(list) != 1 || list[0].Map != "records" ||
		!strings.HasPrefix(list[0].Watermark, fmt.Sprint(w.last.View, ".")) {
		w.Errorf("the index is at %+v, the last write was %s", list, w.last)
	}
	service.Send(w, w.HTTP("user0"), "GET", n.URL+"/app/globals", nil, "").
		Text("undefined") // an endpoint that declares nothing sees no global that CCF has not
}
