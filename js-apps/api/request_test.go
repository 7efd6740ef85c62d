package api_test

import (
	"context"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// requestShapeApp answers with all that a script can see of a request's shape, and then changes the
// request.
var requestShapeApp = sources{"/main.js": `
const shape = (o, depth = 0) => o === null || typeof o !== "object" ? typeof o === "function" ? "function " + o.name : o : depth > 4 ? "deep" : {
  names: Reflect.ownKeys(o).map(String), keys: Object.keys(o), json: JSON.stringify(o), in: (() => { const l = []; for (const k in o) l.push(k); return l })(),
  tag: Object.prototype.toString.call(o), plain: Object.getPrototypeOf(o) === Object.prototype, open: Object.isExtensible(o),
  members: Reflect.ownKeys(o).map((k) => {
    const { value, ...rest } = Object.getOwnPropertyDescriptor(o, k);
    return [k, Object.keys(rest), rest, shape(value, depth + 1)];
  }),
};
let kept;
export function show(request) {
  const seen = shape(request), same = request.headers === request.headers && request !== kept;
  const copy = JSON.stringify({ ...request });
  for (const part of [request.headers, request.params, request.body, request.caller]) {
    if (part) { part.leaked = "secret"; for (const k in part) part[k] = "secret" }
  }
  for (const k of Reflect.ownKeys(request)) { if (!delete request[k]) throw new Error(k) }
  request.leaked = "secret";
  Object.freeze(request);
  kept = request;
  return { body: { seen, same, copy } };
}`}

// TestRequestsHaveOneShape: it does not matter whether an interpreter has a blank request for the
// handler or makes one, nor what the handler before did with its own.
func TestRequestsHaveOneShape(t *testing.T) {
	host := "service.example"
	cert := &api.Caller{
		Policy: "user_cert", ID: "ab", Data: []byte(`{"isAdmin":true}`), Cert: "PEM",
	}
	full := api.Request{
		Method: "POST", Path: "/app/a/1", Route: "/app/a/{id}", URL: "/app/a/1?q=%41", Query: "q=A",
		RawQuery: "q=%41", Hostname: &host,
		Headers: []api.Header{{Name: "__proto__", Value: "x"}, {Name: "host", Value: host}},
		Params:  []api.Param{{Name: "id", Value: "1"}}, Body: []byte("{}"), Caller: cert,
	}
	requests := []*api.Request{&full, {}, {Caller: &api.Caller{Policy: "no_auth"}}, &full}
	for _, c := range []*api.Caller{
		{Policy: "user_cert", ID: "cd", Cert: "PEM 2"}, {Policy: "user_cose_sign1", ID: "ab", Cert: "PEM", COSEContent: []byte("x")}, {Policy: "any_cert", Cert: "PEM"}, {Policy: "x", ID: "ef"},
		{Policy: "jwt", JWT: &api.JWT{KeyIssuer: "i", Header: []byte(`{"a":1}`), Payload: []byte(`{}`)}},
		{AllOf: []*api.Caller{cert, {Policy: "jwt", JWT: &api.JWT{KeyIssuer: "i"}}}}, nil,
	} {
		r := full
		r.Caller = c
		requests = append(requests, &r)
	}
	store := kv.NewMemory()
	apps := api.NewTestApps(t)
	show := func(r *api.Request, key *string) string {
		tx := store.Begin()
		defer tx.Release()
		out, err := apps.Call(context.Background(),
			api.Endpoint{Module: "/main.js", Function: "show", ReuseKey: key}, requestShapeApp,
			api.DefaultOptions(), r, &api.Host{Tx: tx})
		if err != nil || out.Error != nil {
			t.Fatal(err, out.Error)
		}
		return string(out.Body)
	}
	// The properties of CCF's requests, with the flags of an assignment; searchParams and rawQuery
	// are Concordat's own.
	const flags = `["writable","enumerable","configurable"],{"writable":true,"enumerable":true,"configurable":true}`
	first := show(&full, nil)
	fixture.Contains(t, first,
		`{"seen":{"names":["headers","query","path","method","hostname","route","url","params","body","caller","searchParams","rawQuery"],"keys":["headers","query","path","method","hostname","route","url","params","body","caller"],`,
		`"json":"{\"headers\":{\"host\":\"service.example\"},\"query\":\"q=A\",\"path\":\"/app/a/1\",\"method\":\"POST\",\"hostname\":\"service.example\",\"route\":\"/app/a/{id}\",\"url\":\"/app/a/1?q=%41\",`+
			`\"params\":{\"id\":\"1\"},\"body\":{},\"caller\":{\"policy\":\"user_cert\",\"id\":\"ab\",\"data\":{\"isAdmin\":true},\"cert\":\"PEM\"}}"`,
		`["path",`+flags+`,"/app/a/1"]`,
		`["caller",`+flags+`,{"names":["policy","id","data","cert"]`,
		`["body",`+flags+`,{"names":["text","json","arrayBuffer"]`,
		`["text",`+flags+`,"function text"]`,
		`["rawQuery",["writable","enumerable","configurable"],{"writable":true,"enumerable":false,"configurable":true},"q=%41"]`,
		`"tag":"[object Object]","plain":true,"open":true`, `"same":true`)
	for n, r := range requests {
		made, blank := show(r, new("k")), show(r, nil)
		if made != blank {
			t.Errorf("request %d: a new one is\n%s\na blank one\n%s", n, made, blank)
		}
	}
}

// handleShapeApp uses tables that the query names, and changes their handles.
var handleShapeApp = sources{"/main.js": `
const early = ccf.kv["public:early"];
export function handle(request) {
  const shape = (h) => [Reflect.ownKeys(h), h._map_name, Object.getPrototypeOf(h), h.get === ccf.kv.x.get, h.set === ccf.kv["public:y"].set, h.set._error_msg, h.leaked];
  const names = request.query.split(","), handles = names.map((n) => ccf.kv[n]);
  const seen = handles.map(shape);
  for (const [n, h] of handles.entries()) {
    if (!h.set._error_msg) h.set(ccf.strToBuf("k"), ccf.strToBuf(names[n]));
  }
  const values = handles.map((h) => { const v = h.get(ccf.strToBuf("k")); return v && ccf.bufToStr(v) });
  for (const h of handles) { h.leaked = "secret"; h._map_name = "other"; delete h.get; h.has = "secret" }
  return { body: { seen, values, early: shape(early), same: handles[0] === handles[1] } };
}`}

// The first handle of a call in a pristine interpreter is a prepared one. It is like any other,
// without changes of the call before.
func TestHandlesHaveOneShape(t *testing.T) {
	for _, access := range []api.Access{api.AppRW, api.AppRO} {
		store := kv.NewMemory()
		apps := api.NewApps()
		handle := func(names string, key *string) string {
			tx := store.Begin()
			defer tx.Release()
			e := api.Endpoint{Module: "/main.js", Function: "handle", ReuseKey: key}
			out, err := apps.Call(context.Background(), e, handleShapeApp, api.DefaultOptions(),
				&api.Request{Query: names}, &api.Host{Tx: tx, Access: access})
			if err != nil || out.Error != nil {
				t.Fatal(err, out.Error)
			}
			return string(out.Body)
		}
		for _, names := range []string{
			"a,b", "b,a", "b,b", "public:ccf.gov.users.info,a", "a,public:ccf.gov.users.info",
		} {
			made, blank := handle(names, &names), handle(names, nil)
			if made != blank || strings.Contains(blank, "secret") ||
				strings.Contains(blank, `"same":true`) {
				t.Errorf("%s: new handles are\n%s\nblank ones\n%s", names, made, blank)
			}
		}
		apps.Close()
	}
}

// A script cannot change the message with which a method of another table is refused, neither in
// this request nor in the next.
func TestSharedRefusalsCannotBeChanged(t *testing.T) {
	app := sources{"/main.js": `
export function change({ query }) {
  const a = ccf.kv.a, b = ccf.kv.b;
  const tries = {
    getter: () => Object.defineProperty(a.set, "_error_msg", { get() { return b.set(1, 2) } }),
    emptied: () => { a.set._error_msg = "" },
    deleted: () => { delete a.set._error_msg },
    none: () => {},
  };
  const said = [];
  for (const f of [tries[query], () => a.set(1, 2), () => b.set(1, 2)]) { try { f(); said.push("") } catch (e) { said.push(e.message) } }
  return { body: said.slice(1) };
}`}
	store := kv.NewMemory()
	apps := api.NewTestApps(t)
	const want = `["Cannot call \"set\" on table named a. This table is read-only in current (read-only application) execution context. See https://microsoft.github.io/CCF/main/audit/read_write_restrictions.html for more detail.",`
	for _, key := range []*string{nil, new("k")} {
		for _, how := range []string{"getter", "emptied", "deleted", "none"} {
			tx := store.Begin()
			e := api.Endpoint{Module: "/main.js", Function: "change", ReuseKey: key}
			out, err := apps.Call(context.Background(), e, app, api.DefaultOptions(),
				&api.Request{Query: how}, &api.Host{Tx: tx, Access: api.AppRO})
			tx.Release()
			if err != nil || out.Error != nil || !strings.HasPrefix(string(out.Body), want) ||
				!strings.Contains(string(out.Body), "named b. This table is read-only") {
				t.Errorf("%s: %v, %+v, %s", how, err, out.Error, out.Body)
			}
		}
	}
}
