//go:build integration

package damage

import (
	"encoding/json"
	"fmt"
	"net/http"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// answer is one of the built-in ledger.
type answer struct {
	State    string
	Entry    entry
	Entries  []entry
	NextLink string
	Count    int
	Claims   []struct{ LedgerEntry entry } `json:"applicationClaims"`
}

// queryOldAndNew asks a node for each entry in each way, and for an inference.
func (k *trial) queryOldAndNew(node *client.Client) {
	k.poll("the commit arrives", func() error { return node.WaitCommitted(k.Context(), k.newest()) })
	k.checkList(node, "", 1, k.newest().Seqno, k.entries)
	for i, e := range k.entries {
		id := e.txID()
		k.checkList(node, "fromTransactionId="+e.ID, id.Seqno, k.newest().Seqno, k.entries[i:])
		k.checkList(node, "toTransactionId="+e.ID, 1, id.Seqno, k.entries[:i+1])
		// A receipt of the service before the last needs the entry that opened the one between.
		a, ok := k.query(node, "/app/transactions/"+e.ID+"/receipt", id.Seqno,
			max(id.Seqno, k.reopened))
		if ok && (len(a.Claims) != 1 || a.Claims[0].LedgerEntry.Contents != e.Contents) {
			k.Errorf("the receipt of %v has %v", e, a.Claims)
		}
		if i == 0 {
			continue
		}
		previous, before := k.entries[i-1], ledger.TxID{View: id.View, Seqno: id.Seqno - 1}
		a, ok = k.query(node, "/app/transactions/"+before.String(), previous.txID().Seqno, before.Seqno)
		if ok {
			fixture.Equal(k, a.Entry, previous, "the latest entry at", before)
		}
	}
	k.poll("the model answers", func() error {
		const request = `{"inputs":[{"name":"features","datatype":"FP32","shape":[1,3],"data":[0,0,0]}]}`
		a, err := node.Do(k.Context(), http.MethodPost, "/app/v2/models/loan-risk/infer",
			http.Header{"Content-Type": {"application/json"}}, []byte(request))
		if err == nil && a.Status != http.StatusOK {
			err = fmt.Errorf("%d %s", a.Status, a.Body)
		}
		return err
	})
}

func (k *trial) checkList(node *client.Client, query string, first, last ledger.Seqno,
	want []entry) {
	var got []entry
	path := "/app/transactions?" + query
	for range len(want) + 1 {
		page, ok := k.query(node, path, first, last)
		if !ok {
			return
		}
		got, path = append(got, page.Entries...), page.NextLink
		if path == "" {
			break
		}
	}
	fixture.SlicesEqual(k, got, want, query)
}

// query waits for an answer that depends on the transactions first..last. It may be refused only if
// the damaged file is the archive's and has one of them. The refusal must name it.
func (k *trial) query(node *client.Client, path string, first, last ledger.Seqno) (out answer,
	ok bool) {
	mayFail := k.file.name == "backup-ledger" && k.file.overlaps(first, last)
	k.poll(path, func() error {
		a, err := node.Do(k.Context(), http.MethodGet, path, nil, nil)
		if err != nil {
			return err
		}
		if mayFail && a.Status == http.StatusServiceUnavailable && k.namesFile(string(a.Body)) {
			k.refused = true
			return nil
		}
		out = answer{}
		ok = json.Unmarshal(a.Body, &out) == nil && out.State == "Ready"
		if !ok {
			return fmt.Errorf("%d %s", a.Status, a.Body)
		}
		return nil
	})
	return out, ok
}

// The script counts the entries, and waits for the index as the manual's example does.
const (
	endpoints = `{"endpoints": {"/count": {"get": {"js_module": "m.js", "js_function": "count",
	"mode": "readonly", "forwarding_required": "never", "authn_policies": ["no_auth"],
	"indexed_maps": ["ledger.entries"], "openapi": {}}}}}`
	module = `
export function count() {
  const last = ccf.consensus.getLastCommittedTxId().seqno;
  const found = concordat.index.getSeqnos("ledger.entries", ccf.strToBuf("subledger:0"), 1, last);
  if (found.through < last) return { statusCode: 202 };
  return { body: { state: "Ready", count: found.seqnos.length } };
}`
)

// queryByScript asks an application in JavaScript across the hole, and again once the file is back.
func (k *trial) queryByScript() {
	k.orgs[0].Run("concordat gov new remove_builtin_app --add-to switch.json").Exits(0)
	k.orgs[0].Run("concordat gov new set_js_app --add-to switch.json --app " +
		service.WriteApp(k, endpoints, module)).Exits(0)
	k.pass("gov propose switch.json")
	if a, ok := k.query(k.clients[0], "/app/count", 1, k.newest().Seqno); ok {
		fixture.Equal(k, a.Count, len(k.entries))
	}
	k.mend()
	a, _ := k.query(k.clients[0], "/app/count", 0, 0)
	fixture.Equal(k, a.Count, len(k.entries), "with the file")
}
