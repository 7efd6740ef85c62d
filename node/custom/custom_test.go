package custom

import (
	"bytes"
	"strings"
	"testing"

	"concordat/ledger/base/jsondoc"
	"concordat/node/app"
	"concordat/node/serve/endpoints/native"
	"concordat/tests/fixture"
)

func TestNamespaces(t *testing.T) {
	try := func(namespace string) (err error) {
		fixture.Must(app.Build(func(a *app.App) error {
			_, err = New(a, Options{Namespace: namespace})
			return nil
		})(native.Host{}))(t)
		return err
	}
	for namespace, want := range map[string]string{
		"": "", "public:mine": "", "mine": "is not public", "public:": "is not public",
		"ccf.gov.x":              "is not public",
		"public:ccf.gov.modules": "is the service's own", "public:ccf.x": "is the service's own",
	} {
		err := try(namespace)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", namespace, err, want)
		}
	}
}

func TestRegistryTablesAreNeverWritable(t *testing.T) {
	widening := func(string) Restriction { return Restriction{} }
	hiding := func(string) Restriction { return Restriction{NoRead: true, Explanation: "hidden"} }
	for _, restrict := range []func(string) Restriction{nil, widening, hiding} {
		o := Options{Namespace: "public:mine", Restrict: restrict}
		for table, own := range map[string]bool{
			"public:mine.modules": true, "public:mine.x": true, "public:mine": false,
			"public:minex": false, "mine.modules": false,
		} {
			x := restrictTable(o, table)
			if x.NoWrite != own || own && x.Explanation == "" {
				t.Errorf("%s: %+v", table, x)
			}
		}
	}
}

func TestWholeNumbers(t *testing.T) {
	for text, want := range map[string]uint64{
		"0": 0, "7": 7, "7.0": 7, "1e3": 1000, "9007199254740992": 1 << 53, "null": 42,
	} {
		if got, ok := parseWholeNumber([]byte(text), 42); !ok || got != want {
			t.Errorf("%s: %d, %v", text, got, ok)
		}
	}
	for _, text := range []string{
		"-1", "0.5", "9007199254740994", "1e400", `"1"`, "true", "{}", "",
	} {
		if _, ok := parseWholeNumber([]byte(text), 42); ok {
			t.Errorf("%s is accepted", text)
		}
	}
}

// FuzzParse: an accepted bundle is in its stored form, and parsing that changes nothing.
func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"metadata":{"endpoints":{"/x/{id}":{"get":{"js_module":"m.js","js_function":"f","forwarding_required":"never","authn_policies":["no_auth"]}}}},"modules":[{"name":"m.js","module":"export function f() {}"}]}`))
	f.Add([]byte(`{"metadata":{"endpoints":{}},"modules":[{"name":"//a","module":""}]}`))
	f.Add([]byte(`{"metadata":{"endpoints":{"/":{"put":null}}},"modules":[]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		b, err := parseBundle(body)
		if err != nil {
			return
		}
		text := fixture.Must(jsondoc.MarshalInOrder(b))(t)
		again, err := parseBundle(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if second, err := jsondoc.MarshalInOrder(again); err != nil || !bytes.Equal(text, second) {
			t.Errorf("%s became %s, %v", text, second, err)
		}
	})
}

func TestWebGlobalsReachTheEndpoints(t *testing.T) {
	b := fixture.Must(parseBundle([]byte(`{"modules": [{"name": "m.js", "module": ""}], "metadata": {
		"web_globals": true, "endpoints": {"/a": {"get": {"js_module": "m.js", "js_function": "f",
		"mode": "readonly", "authn_policies": [], "forwarding_required": "never"}}}}}`)))(t)
	fixture.Contains(t, string(b.Metadata.Endpoints["/a"]["GET"]), `"web_globals":true`)
}
