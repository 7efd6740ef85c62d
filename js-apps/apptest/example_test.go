package apptest_test

import (
	"fmt"
	"testing"
	"testing/fstest"

	"concordat/js-apps/apptest"
)

// A test of an application with one endpoint. For an application in a folder, pass os.DirFS.
func Example() {
	t := &testing.T{} // in a test, its own t

	a := apptest.New(t, fstest.MapFS{
		"app.json": {Data: []byte(`{"endpoints": {"/visits": {"post": {
			"js_module": "visits.js", "js_function": "count",
			"mode": "readwrite", "authn_policies": []}}}}`)},
		"src/visits.js": {Data: []byte(`export function count(request) {
			const visitors = ccf.kv["visitors"];
			visitors.set(request.body.arrayBuffer(), ccf.strToBuf("seen"));
			return { body: { visitors: visitors.size } };
		}`)},
	})
	for _, name := range []string{"alice", "bob", "alice"} {
		r := a.Do(apptest.Request{Method: "POST", Target: "/visits", Body: name})
		fmt.Println(r.Status, r.Text())
	}
	// Output:
	// 200 {"visitors":1}
	// 200 {"visitors":2}
	// 200 {"visitors":2}
}
