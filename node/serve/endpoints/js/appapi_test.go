package js

import (
	"math"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/node/serve/auth/policy"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

func TestOptions(t *testing.T) {
	def := api.DefaultOptions()
	with := func(change func(*api.Options)) api.Options {
		o := def
		change(&o)
		return o
	}
	for row, want := range map[string]api.Options{
		`{}`: def,
		`{"max_heap_bytes":1024,"max_stack_bytes":2048,"max_execution_time_ms":7}`: with(func(o *api.Options) {
			o.HeapBytes, o.StackBytes, o.Time = 1024, 2048, 7*time.Millisecond
		}),
		`{"max_heap_bytes":0,"max_stack_bytes":0,"max_execution_time_ms":0,"unknown":true}`: with(func(o *api.Options) {
			o.HeapBytes, o.StackBytes = math.MaxInt64, math.MaxInt64
		}),
		`{"max_heap_bytes":1e300}`: with(func(o *api.Options) {
			o.HeapBytes = math.MaxInt64
		}),
		`{"max_cached_interpreters":1e9}`: with(func(o *api.Options) {
			o.CachedInterpreters = maxCachedInterpreters
		}),
		`{"log_exception_details":true,"return_exception_details":true}`: with(func(o *api.Options) {
			o.LogDetails, o.ReturnDetails = true, true
		}),
	} {
		got, err := ParseOptions([]byte(row))
		if err != nil || got != want {
			t.Errorf("%s: %+v, %v; want %+v", row, got, err, want)
		}
	}
	for _, row := range []string{
		``, `[]`, `{"max_heap_bytes":"1"}`, `{"log_exception_details":1}`, `{"max_heap_bytes":-1}`,
	} {
		if got, err := ParseOptions([]byte(row)); err == nil || got != def {
			t.Errorf("%q: %+v, %v", row, got, err)
		}
	}
}

func TestEndpoints(t *testing.T) {
	set := policy.Set{Now: time.Now}
	a := New(Config{Host: native.Host{Policies: set.ForApps(), AllOf: policy.AllOf}})
	e, ok := a.parseEndpoint("POST /log/{id}", []byte(`{"js_module":"/m.js","js_function":"f","forwarding_required":"never",
		"authn_policies":["user_cert",{"all_of":["jwt","user_cert"]}],"mode":"readonly","redirection_strategy":"none"}`))
	if !ok || e.Broken != nil {
		t.Fatalf("%v, %v", ok, e.Broken)
	}
	if e.Verb != "POST" || e.Path != "/log/{id}" || e.Mode != frontend.ReadOnly ||
		e.Forwarding != frontend.ForwardNever ||
		e.Redirect != frontend.RedirectNone || len(e.Auth) != 2 ||
		e.Auth[1].Name() != "jwt+user_cert" {
		t.Errorf("%+v", e)
	}
	if e, _ = a.parseEndpoint("GET /x",
		[]byte(`{"authn_policies":[]}`)); e.Redirect != frontend.RedirectToPrimary ||
		e.Mode != frontend.ReadWrite {
		t.Errorf("defaults: %+v", e)
	}
	if _, ok := a.parseEndpoint("nonsense", nil); ok {
		t.Error("a key without a verb is an endpoint")
	}
}

// An error in a row is reported when the endpoint is called.
func TestBrokenEndpoints(t *testing.T) {
	set := policy.Set{Now: time.Now}
	a := New(Config{Host: native.Host{Policies: set.ForApps(), AllOf: policy.AllOf}})
	for policies, want := range map[string]string{
		`["nope"]`:                               "Unknown auth policy: nope",
		`[{}]`:                                   "Unsupported auth policy",
		`[{"all_of":["user_cert","user_cert"]}]`: "duplicate policies identified by user_cert",
		`[7]`:                                    "Unsupported auth policy",
	} {
		e, ok := a.parseEndpoint("GET /x", []byte(`{"authn_policies":`+policies+`}`))
		if !ok || e.Broken == nil || !strings.Contains(e.Broken.Error(), want) {
			t.Errorf("%s: %v; want %q", policies, e.Broken, want)
		}
	}
	e, ok := a.parseEndpoint("GET /x", []byte(`{"authn_policies":[],"indexed_maps":["ccf.x"]}`))
	if !ok || e.Broken == nil || !strings.Contains(e.Broken.Error(), "indexed_maps") {
		t.Errorf("indexed_maps: %v", e.Broken)
	}
	if e, ok := a.parseEndpoint("GET /x", []byte(`not json`)); !ok || e.Broken == nil {
		t.Errorf("a row that is no JSON: %+v", e)
	}
}

func TestReuseKeysOfOtherShapesHaveNoEffect(t *testing.T) {
	for text, want := range map[string]string{
		`{"key":"k"}`: "k", `{"k":1}`: "", `"k"`: "", `null`: "",
	} {
		m, err := parseMetadata([]byte(`{"interpreter_reuse":` + text + `}`))
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if k := m.reuseKey(); k != nil {
			got = *k
		}
		fixture.Equal(t, got, want, text)
	}
}

func FuzzEndpoint(f *testing.F) {
	f.Add("GET /x",
		[]byte(`{"js_module":"/m.js","authn_policies":["no_auth",{"all_of":["jwt"]}],"interpreter_reuse":{"key":"a"}}`))
	set := policy.Set{Now: time.Now}
	a := New(Config{Host: native.Host{Policies: set.ForApps(), AllOf: policy.AllOf}})
	f.Fuzz(func(t *testing.T, key string, row []byte) {
		if e, ok := a.parseEndpoint(key, row); ok && e.Verb == "" {
			t.Errorf("%q has no verb", key)
		}
	})
}
