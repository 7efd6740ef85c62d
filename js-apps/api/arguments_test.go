package api_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// argumentsScript calls host functions as the bytes of the body say: each byte chooses a function,
// its receiver or one of the values below. They are the values that native code least expects.
const argumentsScript = `
export function f(request) {
  const bytes = new Uint8Array(request.body.arrayBuffer());
  let at = 0;
  const next = () => (at < bytes.length ? bytes[at++] : 0);
  const buffer = new ArrayBuffer(32), pem = bytes.length % 2 ? "-----BEGIN PUBLIC KEY-----\n" : "x";
  const shrinks = new ArrayBuffer(64, { maxByteLength: 128 });
  const gone = new ArrayBuffer(8); gone.transfer();
  const trouble = {
    valueOf() { shrinks.resize(next() % 128); return next() - 128 }, toString() { shrinks.resize(0); return "SHA-256" },
    get name() { shrinks.resize(next() % 128); return ["ECDSA", "RSA-PSS", "EdDSA", "HMAC", "RSA-OAEP", "AES-KWP", "RSA-OAEP-AES-KWP"][next() % 7] },
    get hash() { return "SHA-256" }, get label() { return values[next() % values.length] }, get length() { return next() << 24 },
    get _map_name() { return "public:ccf.gov.t" }, get body() { return values[next() % values.length] }, get kty() { throw trouble }, aesKeySize: next(),
  };
  const cyclic = {}; cyclic.cyclic = cyclic;
  const revoked = Proxy.revocable({}, {}); revoked.revoke();
  const kv = ccf.kv;
  const values = [
    undefined, null, true, false, 0, -0, 1, -1, 2048, 128, 0.5, NaN, Infinity, 2 ** 31, 2 ** 32, 2 ** 53, -(2 ** 63), 10n, 2n ** 70n, "", "x", "a\0b", "\ud800",
    "SHA-256", "secp256r1", "curve25519", "public:t", "public:ccf.gov.t", "ccf.internal.t", pem, "x".repeat(300), Symbol("s"), Symbol.iterator, buffer, shrinks, gone,
    new SharedArrayBuffer(8), new Uint8Array(buffer, 4, 8), new DataView(buffer), [], [1, [2]], {}, cyclic, trouble, revoked.proxy, new Proxy(buffer, {}), new Proxy(() => 1, {}),
    () => { shrinks.resize(0); return buffer }, function () { throw cyclic }, class {}, /x/, new Date(NaN), new Map([[1, 2]]), Promise.resolve(1), new Error("e"),
    kv.t, kv["public:ccf.gov.t"], kv, ccf, globalThis, request, request.body, { name: "AES-KWP" }, { name: "HMAC", hash: "SHA-256" }, { name: "RSA-PSS", hash: "SHA-256", saltLength: trouble },
  ];
  const functions = [];
  const gather = (o, depth) => {
    for (const k of Object.getOwnPropertyNames(o)) {
      const v = o[k];
      if (typeof v === "function") functions.push([o, k]);
      else if (depth && v && typeof v === "object") gather(v, depth - 1);
    }
  };
  for (const o of [ccf, snp_attestation, console, request.body, concordat]) gather(o, 1);
  for (const o of [kv.t, kv["public:ccf.gov.t"]]) for (const k of ["has", "get", "set", "delete", "clear", "forEach", "getVersionOfPreviousWrite"]) functions.push([o, k]);
  const size = Object.getOwnPropertyDescriptor(kv.t, "size");
  let last;
  for (let calls = 0; at < bytes.length && calls < 24; calls++) {
    const [owner, name] = functions[next() % functions.length];
    const shape = next();
    const receiver = shape & 1 ? values[next() % values.length] : owner;
    const args = [];
    for (let n = (shape >> 1) % 6; n > 0; n--) args.push(values[next() % values.length]);
    if (name.startsWith("generateRsa")) args[0] = 512; // large ones are slow
    try { last = shape & 128 ? new owner[name](...args) : owner[name].apply(receiver, args) } catch (e) { last = e }
    if (shape & 64) try { size.get.call(receiver) } catch {}
    values[next() % values.length] = last;
  }
  const pick = () => values[next() % values.length];
  return next() % 4 ? { body: pick(), headers: next() % 2 ? pick() : { "x-a": pick() }, statusCode: next() % 2 ? pick() : 200 } : pick();
}
export function pristine() { return { body: [typeof ccf.kv.t.set, typeof ({}).x, ccf.kv["public:ccf.gov.t"].size] } }
`

// noHistory is a service without committed transactions.
type noHistory struct{}

func (noHistory) LastCommitted() ledger.TxID {
	return ledger.TxID{}
}
func (noHistory) Status(ledger.TxID) (string, error) {
	return "Unknown", nil
}
func (noHistory) ViewAt(ledger.Seqno) (ledger.View, bool) {
	return 0, false
}
func (noHistory) Drop(uint64) bool {
	return false
}
func (noHistory) StateRange(context.Context, api.RangeRequest) ([]*api.State, error) {
	return nil, nil
}

// Looks for calls of host functions that crash the engine, write tables that applications may not
// write, or change the next request.
func FuzzArguments(f *testing.F) {
	f.Add([]byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9})
	for n := range 64 {
		f.Add([]byte{
			byte(n), 4, 33, 33, byte(n), byte(n), 5, 43, 43, 34, 40, byte(n), 8, 43, 34, 44, 45,
			byte(2 * n), 11, 55, 62, 29, 34, 1,
		})
	}
	apps := api.NewTestApps(f)
	app := sources{"/m.js": argumentsScript}
	o := api.DefaultOptions()
	o.Limits = api.Limits{HeapBytes: 8 << 20, StackBytes: 1 << 18, Time: 2 * time.Second}
	store := kv.NewMemory()
	call := func(t *testing.T, function string, body []byte) *api.Response {
		tx := store.Begin()
		defer tx.Release()
		h := &api.Host{
			Tx: tx, Consensus: noHistory{}, Historical: noHistory{},
			Log: func(slog.Level, string, string) {},
		}
		caller := &api.Caller{
			Policy: "jwt", JWT: &api.JWT{
				KeyIssuer: "i", Header: []byte("{}"), Payload: []byte("{}"),
			},
		}
		out := fixture.Must(apps.Call(context.Background(), api.Endpoint{Module: "/m.js",
			Function: function}, app, o, &api.Request{Body: body, Caller: caller}, h))(t)
		if n := tx.Map("public:ccf.gov.t").Size() + tx.Map("ccf.internal.t").Size(); n != 0 {
			t.Fatalf("%x wrote %d rows of tables that are not the application's", body, n)
		}
		if out.Error != nil && strings.Contains(out.Error.HTTPMessage, "engine failed") {
			t.Fatalf("%x: %s", body, out.Error.HTTPMessage)
		}
		return out
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		call(t, "f", body)
		if out := call(t, "pristine", nil); out.Error != nil ||
			string(out.Body) != `["function","undefined",0]` {
			t.Fatalf("%x is felt by the next request: %s %v", body, out.Body, out.Error)
		}
	})
}
