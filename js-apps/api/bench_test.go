package api_test

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// The benchmarked endpoint: four modules, a request with headers and a caller,
// a JSON body, a regular expression, one read and one write, a JSON response.
var putApp = sources{
	"/main.js": `
import { parse } from "./lib/body.js";
import { table } from "./lib/store.js";
import { reply } from "./lib/reply.js";
export function put(request) {
  const { id, msg } = parse(request);
  const t = table();
  const key = ccf.strToBuf(id);
  const old = t.get(key);
  t.set(key, ccf.jsonCompatibleToBuf({ msg, by: request.caller.policy }));
  return reply({ id, replaced: old !== undefined });
}`,
	"/lib/body.js": `
const valid = /^[a-z0-9-]{1,64}$/;
export function parse(request) {
  const body = request.body.json();
  if (!valid.test(body.id)) throw new Error("bad id");
  return body;
}`,
	"/lib/store.js": `export const table = () => ccf.kv["public:records"];`,
	"/lib/reply.js": `export const reply = (body) => ({ statusCode: 200, headers: { "x-app": "bench" }, body });`,
}

type sources = api.Sources

func putRequest() *api.Request {
	host := "service.example"
	return &api.Request{
		Method: "POST", Path: "/app/put", Route: "/app/put", URL: "/app/put", Hostname: &host,
		Headers: []api.Header{
			{Name: "content-length", Value: "42"}, {Name: "content-type", Value: "application/json"},
			{Name: "host", Value: host}, {Name: "user-agent", Value: "bench/1"},
		},
		Body: []byte(`{"id":"record-17","msg":"hello, ledger of the world"}`),
		Caller: &api.Caller{
			Policy: "user_cert",
			ID:     "227bdc2183c05d1f3ad5b0a4abe336988a59a233f162b5ba60ab87d550f46b07",
			Cert:   "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n",
		},
	}
}

func benchmarkPut(b *testing.B, app sources, reuse *string) {
	benchmarkCall(b, app, api.Endpoint{
		Module: "/main.js", Function: "put", Method: "POST", Route: "/app/put", ReuseKey: reuse,
	}, putRequest())
}

func benchmarkCall(b *testing.B, app sources, e api.Endpoint, req *api.Request) {
	store := kv.NewMemory()
	tx := store.Begin()
	tx.Map("public:records").Put([]byte("record-17"), []byte(`{"msg":"first"}`))
	tx.Map("records").Put([]byte("0"), []byte(strings.Repeat("v", 256)))
	store.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
	tx.Release()
	apps := api.NewTestApps(b)
	o := api.DefaultOptions()
	h := &api.Host{}
	call := func() {
		h.Tx = store.Begin()
		defer h.Tx.Release()
		out, err := apps.Call(context.Background(), e, app, o, req, h)
		if err != nil || out.Error != nil || out.Status != 200 {
			b.Fatal(err, out.Error)
		}
	}
	call()
	runtime.GC()
	b.ReportAllocs()
	begun, calls := fixture.CPU(), 0 // elapsed time says little on a busy machine
	for b.Loop() {
		call()
		calls++
	}
	b.ReportMetric(float64(fixture.CPU()-begun)/float64(calls), "cpu-ns/op")
}

// Uses a pristine interpreter for every request.
func BenchmarkPutFresh(b *testing.B) { benchmarkPut(b, putApp, nil) }

// Keeps one interpreter.
func BenchmarkPutReused(b *testing.B) {
	key := "k"
	benchmarkPut(b, putApp, &key)
}

// BenchmarkPutImpure has a module that every request must load again.
func BenchmarkPutImpure(b *testing.B) {
	app := maps.Clone(putApp)
	app["/main.js"] += "; export const seed = Math.random();"
	benchmarkPut(b, app, nil)
}

// benchmarkLog is one request to the sample application, as tests/bench sends it.
func benchmarkLog(b *testing.B, function string, reuse *string) {
	app := sources{}
	files, err := filepath.Glob(filepath.Join("..", "logging", "src", "*.js"))
	if err != nil || len(files) == 0 {
		b.Fatal("the sample application is not there", err)
	}
	for _, f := range files {
		text := fixture.Must(os.ReadFile(f))(b)
		app["/"+filepath.Base(f)] = string(text)
	}
	req := putRequest()
	req.Headers = req.Headers[1:4]
	req.Query, req.SearchParams = "id=0", []api.Param{{Name: "id", Value: "0"}}
	req.Body = []byte(`{"id":0,"msg":"` + strings.Repeat("v", 256) + `"}`)
	benchmarkCall(b, app, api.Endpoint{
		Module: "/logging.js", Function: function, Method: "POST",
		Route: "/app/log/private", ReuseKey: reuse,
	}, req)
}

func BenchmarkLogWriteFresh(b *testing.B)  { benchmarkLog(b, "post_private", nil) }
func BenchmarkLogWriteReused(b *testing.B) { benchmarkLog(b, "post_private", new("k")) }
func BenchmarkLogReadFresh(b *testing.B)   { benchmarkLog(b, "get_private", nil) }
func BenchmarkLogReadReused(b *testing.B)  { benchmarkLog(b, "get_private", new("k")) }

// Runs one function of a constitution of the usual size (50 KB).
func BenchmarkScript(b *testing.B) {
	tx := api.EmptyTx(b)
	action := `actions.set("name@", { validate(args) { if (typeof args.x !== "string") throw new Error("x must be a string"); return true }, apply(args, id) { ccf.kv["public:ccf.gov.t"].set(ccf.strToBuf(args.x), ccf.jsonCompatibleToBuf({ id })) } });` + "\n"
	var text strings.Builder
	text.WriteString("const actions = new Map();\n")
	for text.Len() < 50<<10 {
		text.WriteString(strings.ReplaceAll(action, "@", strings.Repeat("x", 1+text.Len()%17)))
	}
	text.WriteString("export function validate(input) { return { valid: JSON.parse(input).actions.length > 0 } }")
	s := api.Script{
		Name: "constitution", Source: text.String(), Export: "validate", Fields: []string{"valid"},
	}
	scripts := api.NewScripts()
	b.ReportAllocs()
	for b.Loop() {
		v, err := scripts.Run(context.Background(), s, []any{`{"actions":[1]}`},
			&api.Host{Tx: tx, Access: api.GovRO}, api.DefaultLimits)
		if err != nil || !v.Fields["valid"].Truthy {
			b.Fatal(v, err)
		}
	}
}
