package api_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// fakeIndex returns its own arguments.
type fakeIndex struct{}

func (fakeIndex) Find(mapName string, key []byte, first, last ledger.Seqno,
	limit int) ([]ledger.Seqno, ledger.Seqno, error) {
	if mapName != "records" {
		return nil, 0, errors.New(mapName + " is not among the indexed_maps of this endpoint")
	}
	return []ledger.Seqno{first, uint64(len(key)), 1 << 40}, last - 1 - uint64(limit), nil
}

func (fakeIndex) FindLast(mapName string, key []byte, last ledger.Seqno) (ledger.Seqno, bool,
	error) {
	if mapName != "records" {
		return 0, false, errors.New(mapName + " is not among the indexed_maps of this endpoint")
	}
	return last - uint64(len(key)), last < 100, nil
}

type script string

func (script) Version() string                     { return "1" }
func (s script) Module(name string) ([]byte, bool) { return []byte(s), true }

const indexScript = `
export function lookup(r) {
	try { return { body: eval(r.body.text()) } } catch (e) { return { body: e.name + ": " + e.message } }
}
export function kind() { return { body: typeof concordat } }
`

func run(t *testing.T, apps *api.Apps, function, body string, h *api.Host, reuse *string) string {
	t.Helper()
	store := kv.NewMemory()
	h.Tx = store.Begin()
	defer h.Tx.Release()
	out, err := apps.Call(context.Background(),
		api.Endpoint{Module: "/m.js", Function: function, ReuseKey: reuse}, script(indexScript),
		api.DefaultOptions(), &api.Request{Body: []byte(body)}, h)
	if err != nil || out.Error != nil {
		t.Fatal(err, out.Error)
	}
	return string(out.Body)
}

func TestIndexOfAnEndpoint(t *testing.T) {
	apps := api.NewTestApps(t)
	for expr, want := range map[string]string{
		`concordat.index.getSeqnos("records", ccf.strToBuf("key"), 7, 9)`:                              `{"seqnos":[7,3,1099511627776],"through":8}`,
		`Object.keys(concordat).join() + Object.keys(concordat.index).join()`:                          "index,erasure,events,jobs,kv,node,now,schedule,paddedJsongetSeqnos,getLastSeqno",
		`concordat.index.getSeqnos("records", ccf.strToBuf("key"), 7, 9, 2)`:                           `{"seqnos":[7,3,1099511627776],"through":6}`,
		`[3, 9, 100].map((s) => concordat.index.getLastSeqno("records", ccf.strToBuf("key"), s))`:      "[0,6,null]",
		`concordat.index.getLastSeqno("other", ccf.strToBuf("key"), 9)`:                                "InternalError: Failed to look up the index: other is not among",
		`concordat.index.getLastSeqno("ccf.gov.x", ccf.strToBuf("key"), 9)`:                            "TypeError: Cannot look up ccf.gov.x in the index.",
		`concordat.index.getSeqnos("records", ccf.strToBuf("key"), 7)`:                                 "TypeError: Passed 3 arguments, but expected between 4 and 5",
		`concordat.index.getSeqnos("records", "key", 7, 9)`:                                            "TypeError: Argument must be an ArrayBuffer",
		`concordat.index.getSeqnos("records", ccf.strToBuf("key"), -1, 9)`:                             "RangeError: Invalid seqno: cannot be negative",
		`concordat.index.getSeqnos("other", ccf.strToBuf("key"), 1, 9)`:                                "InternalError: Failed to look up the index: other is not among",
		`concordat.index.getSeqnos("ccf.gov.x", ccf.strToBuf("key"), 1, 9)`:                            "TypeError: Cannot look up ccf.gov.x in the index.",
		`concordat.index.getSeqnos({toString() { throw new Error("no") }}, ccf.strToBuf("key"), 1, 9)`: "Error: no",
	} {
		for _, access := range []api.Access{api.AppRO, api.AppRW} {
			if got := run(t, apps, "lookup", expr, &api.Host{Access: access, Index: fakeIndex{}},
				nil); !strings.HasPrefix(got, want) {
				t.Errorf("%s: %s, want %s", expr, got, want)
			}
		}
	}
}

// Other endpoints of the same module, pristine or reused, lack it.
func TestIndexRequiresDeclaration(t *testing.T) {
	apps := api.NewTestApps(t)
	key := "k"
	for i := range 8 {
		for _, reuse := range []*string{nil, &key} {
			h, want := &api.Host{}, "undefined"
			if i%2 == 0 {
				h.Index, want = fakeIndex{}, "object"
			}
			fixture.Equal(t, run(t, apps, "kind", "", h, reuse), want, "call", i, "concordat")
		}
	}
	rights := &api.Host{Index: fakeIndex{}, Restrict: func(string) api.Restriction {
		return api.Restriction{NoRead: true, Explanation: "Hands off."}
	}}
	got := run(t, apps, "lookup",
		fmt.Sprintf(`concordat.index.getSeqnos(%q, ccf.strToBuf("key"), 1, 2)`, "records"),
		rights, nil)
	if !strings.HasSuffix(got, "Hands off.") {
		t.Errorf("a map that may not be read: %s", got)
	}
}
