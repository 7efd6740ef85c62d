package bundle_test

import (
	"strings"
	"testing"
	"testing/fstest"

	"concordat/js-apps/bundle"
)

// Faults that a node deploys, and that then make every request fail.
func TestHandlers(t *testing.T) {
	const awaits = `,"await_promise":true`
	for _, c := range []struct{ source, more, warning, refusal string }{
		{"export function put() {}", "", "", ""},
		{"export const put = () => {};", "", "", ""},
		{"function f() {} export { f as put }", "", "", ""},
		{`export * from "./more/other.js"`, "", "", ""},
		{"export function get() {} export const limit = 1", "", "", `app.json: endpoint PUT "/notes/{id}": notes.js does not export js_function "put": its exports are get, limit`},
		{"function put() {}", "", "", `notes.js exports nothing, and js_function is "put"`},
		{`function f() {} export { f as "\x1b[2J" }`, "", "", "its exports are \ufffd[2J"},
		{"export const put = 7", "", "", "is not a function"},
		{"export async function put() {}", "", `app.json: endpoint PUT "/notes/{id}": js_function "put" of notes.js is async`, ""},
		{"export const put = async () => 1", "", `Add "await_promise": true`, ""},
		{"export async function put() {}", awaits, "", ""},
		{`const t = ccf.kv["notes"]; t.get(ccf.strToBuf("a")); export function put() {}`, "", "", ""},
		{"const {infer} = concordat.models; export function put() {}", `,"models":["m"]`, "", ""},
		{"concordat.index.getSeqnos; export function put() {}", `,"indexed_maps":["m"]`, "", ""},
		{"const {infer} = concordat.models; export function put() {}", "", "TypeError", ""},
		// A module that a node may load, but an empty service cannot, gives no error.
		{`if (!ccf.kv["notes"].has(ccf.strToBuf("a"))) throw new Error("empty"); export let get = 1; export class A {}`, "", "threw, and the rest of it did not run: Error: empty", ""},
		{"const d = new TextDecoder(); var put = () => d; export { put }", "", "/notes.js, or of a module it imports, threw, and the rest of it did not run: ReferenceError: ", ""},
	} {
		b, err := bundle.Read(fstest.MapFS{
			"app.json":     {Data: []byte(`{"endpoints":{"/notes/{id}":{"put":{"js_module":"notes.js","js_function":"put","mode":"readwrite","forwarding_required":"always","authn_policies":[]` + c.more + `}}}}`)},
			"src/notes.js": {Data: []byte(c.source)}, "src/more/other.js": {Data: []byte("export function put() {}")},
		})
		if err != nil {
			t.Fatal(err)
		}
		warnings, err := b.CheckHandlers(t.Context())
		_, refused := b.CheckDeployable(t.Context())
		throws := strings.Contains(c.warning, "TypeError") || strings.Contains(c.warning, "ReferenceError")
		if (refused != nil) != (throws || c.refusal != "") {
			t.Errorf("%s: as a proposal: %v", c.source, refused)
		}
		warned := strings.Join(warnings, "\n")
		if !strings.Contains(warned, c.warning) || (c.warning == "") != (warned == "") {
			t.Errorf("%s: warned %q, want %q", c.source, warned, c.warning)
		}
		if (err == nil) != (c.refusal == "") ||
			err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: %v, want %q", c.source, err, c.refusal)
		}
	}
}
