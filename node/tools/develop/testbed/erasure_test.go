package testbed

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/bundle"
	"concordat/js-apps/erasure"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/idempotency"
	"concordat/tests/fixture"
)

// Each endpoint evaluates the body of its request.
const (
	evalEndpoints = `{"endpoints": {
		"/write/{x}": {"post": {@, "mode": "readwrite", "idempotency_key": true, "provable": true,
			"models": ["m"]}},
		"/read": {"post": {@, "mode": "readonly", "indexed_maps": ["t"]}},
		"/past": {"post": {@, "mode": "historical"}},
		"/reused": {"post": {@, "mode": "readwrite", "interpreter_reuse": {"key": "k"}}},
		"/neighbour": {"post": {"js_module": "m.js", "js_function": "neighbour",
			"authn_policies": ["user_cert"], "mode": "readwrite", "interpreter_reuse": {"key": "k"}}},
		"/job": {"post": {"js_module": "m.js", "js_function": "job", "mode": "readwrite",
			"authn_policies": ["scheduler"]}}}}`
	evalModule = `
		const { seal, open, erase, status, subjectId, table } = concordat.erasure;
		const t = table("t"), buf = ccf.strToBuf, text = (b) => b && ccf.bufToStr(b);
		export function run(request) {
			const body = String(eval(request.body.text()));
			return { body, headers: { "x-echo": body.slice(0, 20) } };
		}
		export const neighbour = run;
		export function job(request) {
			const body = text(open(new Uint8Array(request.body.json())));
			return body ? { statusCode: 409, body } : { body: "erased" };
		}`
	// setSecret has a subject and a value that no row may show.
	setSecret = `text(t.set("SECRET name", buf("SECRET")).get("SECRET name"))`
)

// erasureWorld is a service whose keyring can fail, and which records all that it writes.
type erasureWorld struct {
	*memoryLedger
	erasure.Node
	t       *testing.T
	s       *Service
	user    *Caller
	keysErr error
	rows    []byte
	options frontend.SubmitOptions // of the last transaction
}

func (w *erasureWorld) Keys(tx *kv.Tx) (*erasure.Keys, ledger.View, error) {
	if w.keysErr != nil {
		return nil, 0, w.keysErr
	}
	return w.Node.Keys(tx)
}

func (w *erasureWorld) Submit(tx *kv.Tx, o frontend.SubmitOptions) (ledger.TxID, error) {
	for _, m := range tx.WriteSet() {
		for _, row := range m.Writes {
			w.rows = append(append(w.rows, row.Key...), row.Value...)
		}
	}
	w.options = o
	return w.memoryLedger.Submit(tx, o)
}

func newErasureWorld(t *testing.T) *erasureWorld {
	s := fixture.Must(Start(t.Context(), Config{Log: discardLog}))(t)
	t.Cleanup(func() { fixture.Check(t, s.Close()) })
	w := &erasureWorld{memoryLedger: s.ledger, Node: s.keyring, t: t, s: s}
	w.user = fixture.Must(s.User("alice", nil))(t)
	w.deploy("user_cert")
	return w
}

func (w *erasureWorld) deploy(policy string) {
	handler := `"js_module": "m.js", "js_function": "run", "authn_policies": ["` + policy + `"]`
	c := Config{Log: discardLog, Bundle: fixture.Must(bundle.Read(fstest.MapFS{
		"app.json": {Data: []byte(strings.ReplaceAll(evalEndpoints, "@", handler))},
		"src/m.js": {Data: []byte(evalModule)},
	}))(w.t)}
	fixture.Must(w.s.Deploy(c))(w.t)
	w.s.frontend = fixture.Must(frontend.New(frontend.Config{
		Actors: []frontend.Actor{fixture.Must(w.s.newActor(c))(w.t)}, Erasure: w, Log: discardLog,
		Ledger: func() frontend.Ledger { return w }, Clock: w.s.readClock,
	}))(w.t)
}

// expect sends code with at most one header, and checks how status and body begin.
func (w *erasureWorld) expect(path, code, want string, header ...string) *Response {
	w.t.Helper()
	request := Request{Method: "POST", Target: "/app" + path, Body: []byte(code)}
	if header != nil {
		request.Headers = map[string]string{header[0]: header[1]}
	}
	r := fixture.Must(w.s.Call(w.user, request))(w.t)
	got := fmt.Sprintf("%d %s", r.Status, bytes.TrimPrefix(r.Body, []byte(`{"error":{"code":"`)))
	if !strings.HasPrefix(got, want) {
		w.t.Errorf("%s: got %.300s, want %s", code, got, want)
	}
	return r
}

func (w *erasureWorld) hasWritten(text string) bool { return bytes.Contains(w.rows, []byte(text)) }

func catching(code string) string { return "try { " + code + " } catch (e) { e.message }" }

const keyHeader, txHeader = frontend.HeaderIdempotencyKey, "x-ms-ccf-transaction-id"

func TestAnErasureCoversEveryVersionOfOneSubject(t *testing.T) {
	w := newErasureWorld(t)
	first := w.expect("/write/1", setSecret, "200 SECRET").Headers[txHeader]
	w.expect("/write/1", `t.set("b", new Uint8Array([1, 2, 3]).subarray(3)).has("b")`, "200 true")
	const past = `text(table(ccf.historicalState.kv.t).get("SECRET name"))`
	w.expect("/past", past, "200 SECRET", txHeader, first)
	w.expect("/write/1", `const n = "SECRET name"; [erase(n), erase(n), t.has(n), status(n).state]`,
		"200 true,false,false,pending")
	w.expect("/past", past, "200 undefined", txHeader, first)
	w.expect("/read", `[t.get("b").byteLength, status("b").state]`, "200 0,none")
	const hasKey = `["SECRET name", "b"].map(n => status(n)).map(s => [s.hasKey, "hasKey" in {...s}])`
	w.expect("/read", hasKey, "200 false,false,true,false")

	w.expect("/write/1", setSecret, "200 SECRET") // under a new key
	w.expect("/read", hasKey, "200 true,true,true,false")
	w.expect("/past", past, "200 undefined", txHeader, first)
	w.expect("/read", `concordat.index.getSeqnos("t", subjectId("SECRET name"), 1,
		ccf.consensus.getLastCommittedTxId().seqno).seqnos.length`, "200 2")
	w.expect("/write/1", `t.delete("b"); concordat.kv.range("t").map(([, v]) => text(open(v))) + "."`,
		"200 SECRET.")
	fixture.Equal(t, w.hasWritten("SECRET"), false)
}

func TestErasureRefusesWrongCalls(t *testing.T) {
	w := newErasureWorld(t)
	w.expect("/write/1", `t.set("a", buf("v")).has("a")`, "200 true")
	for code, want := range map[string]string{
		`seal(undefined, buf("v"))`:                  "must be a string",
		`seal("", buf("v"))`:                         "1 to 1024 bytes",
		`status("n".repeat(1025))`:                   "1 to 1024 bytes",
		`seal("a", "text")`:                          "must be an ArrayBuffer",
		`open("text")`:                               "must be an ArrayBuffer",
		`open(buf("text"))`:                          "were not sealed",
		`seal("new", buf("v"))`:                      "a read-only call",
		`erase("a")`:                                 "a read-only call",
		`t.set("a", buf("v"))`:                       "read-only",
		`t.delete("a")`:                              "read-only",
		`t.get.call({}, "a")`:                        "on a table of",
		`table(7)`:                                   "must be a name",
		`open(seal("a", buf("value")).slice(0, -1))`: "were changed",
		`table("` + erasure.SubjectsTable + `").get("a")`: "inaccessible",
	} {
		fixture.Contains(t, w.expect("/read", catching(code), "200").Body, want)
	}
	w.keysErr = erasure.ErrDisabled
	fixture.Contains(t, w.expect("/read", catching(`t.get("a")`), "500").Body, "set_erasure")
}

func TestOnlyANewKeyBindsATransactionToItsView(t *testing.T) {
	w := newErasureWorld(t)
	for _, want := range []ledger.View{view, 0} {
		w.expect("/write/1", setSecret, "200")
		fixture.Equal(t, w.options.View, want)
	}
}

func TestARunWithoutTheKeyringLeavesNothing(t *testing.T) {
	w := newErasureWorld(t)
	const prefix = `ccf.rpc.setApplyWrites(true); ccf.kv.plain.set(buf("k"), buf("v")); `
	// An async function turns even an uncatchable exception into a rejection.
	for key, code := range []string{catching(setSecret), "(async () => " + setSecret + ")()"} {
		for range 2 { // the second time it is a repeat
			before := w.Last()
			w.keysErr = refusal.ErrNoKeyring
			r := w.expect("/write/1", prefix+code, "503 KeyringUnavailable", keyHeader, fmt.Sprint(key))
			fixture.Equal(t, r.Headers["retry-after"], "1")
			fixture.Equal(t, w.Last(), before)
			w.keysErr = nil
			w.expect("/write/1", prefix+code, "200", keyHeader, fmt.Sprint(key))
		}
	}
}

func TestAStoredResponseEndsWithAnyOfItsSubjects(t *testing.T) {
	w := newErasureWorld(t)
	w.expect("/write/1", setSecret, "200")
	const code = `t.set("b", buf("v")); text(t.get("SECRET name"))`
	first := w.expect("/write/1", code, "200 SECRET", keyHeader, "k")
	want := maps.Clone(first.Headers)
	want["idempotent-replayed"] = "true"
	fixture.DeepEqual(t, w.expect("/write/1", code, "200 SECRET", keyHeader, "k").Headers, want)
	w.expect("/write/1", code+" ", "422", keyHeader, "k")
	fixture.Equal(t, w.hasWritten("SECRET"), false)
	fixture.Equal(t, w.hasWritten(first.Headers[answer.Header]), false, "the proof's salt")

	w.expect("/write/1", `erase("SECRET name")`, "200 true", keyHeader, "e")
	before := w.Last()
	w.expect("/write/1", `erase("SECRET name")`, "409 ResponseNotStored", keyHeader, "e")
	for _, guess := range []string{code, "a wrong guess"} {
		r := w.expect("/write/1", guess, "409 ResponseNotStored", keyHeader, "k")
		fixture.Equal(t, r.Headers[txHeader], first.Headers[txHeader])
		fixture.Equal(t, r.Headers["x-concordat-first-status"], "200")
		fixture.Equal(t, r.Headers["x-echo"], "")
	}
	w.expect("/write/2", code, "422", keyHeader, "k")
	fixture.Equal(t, w.Last(), before)
}

func TestAResponseThatCannotBeSealedIsNotStored(t *testing.T) {
	w := newErasureWorld(t)
	for key, code := range []string{
		setSecret + ".repeat(2000)", `for (let n = 0; n < 255; n++) seal("s" + n, buf(""));` + setSecret,
	} {
		w.expect("/write/1", code, "200 SECRET", keyHeader, fmt.Sprint(key))
		w.expect("/write/1", code, "409 ResponseNotStored", keyHeader, fmt.Sprint(key))
	}
	fixture.Equal(t, w.hasWritten("SECRET"), false)
}

func TestASealedResponseOutlastsAChangeOfPolicy(t *testing.T) {
	w := newErasureWorld(t)
	w.expect("/write/1", setSecret, "200", keyHeader, "k")
	w.deploy("any_cert")
	r := w.expect("/write/1", setSecret, "200 SECRET", keyHeader, "k")
	fixture.Equal(t, r.Headers["idempotent-replayed"], "true")
}

// All that such a row has before its sealed part is the same for any body, so it confirms no guess.
func TestTheRowOfAKeyDoesNotDependOnAnErasableBody(t *testing.T) {
	w := newErasureWorld(t)
	digestsFor := func(code string) (digests string) {
		w.deploy("user_cert") // whose index of keys is empty
		w.expect("/write/1", code, "200", keyHeader, "k")
		fixture.Check(t, w.s.Update(func(tx *kv.Tx) error {
			row, _ := tx.Map(idempotency.Table).Get(make([]byte, 4))
			before, aliases, _ := bytes.Cut(row, []byte(idempotency.AliasesHeader))
			digests = hex.EncodeToString(before) + string(aliases[:4+64])
			tx.Map(idempotency.Table).Clear()
			return nil
		}))
		return digests
	}
	for code, same := range map[string]bool{setSecret: true, `ccf.kv.p.set(buf(""), buf("")); 1`: false} {
		fixture.Equal(t, digestsFor(code+"// yes") == digestsFor(code+"// no"), same, code)
	}
}

func TestJobsAndEventsCarrySealedBytes(t *testing.T) {
	w := newErasureWorld(t)
	w.expect("/write/1", `const sealed = [...new Uint8Array(seal("a", buf("SECRET")))];
		concordat.schedule(0, "/job", sealed); concordat.events.emit(request.caller.account, sealed)`,
		"200")
	openEvent := fmt.Sprintf("text(open(new Uint8Array(%s)))", fixture.Must(w.s.Events(w.user))(t)[0])
	nextRun := func() JobRun { return fixture.Must(w.s.SetTime(w.s.Now().Add(time.Minute)))(t)[0] }
	w.keysErr = refusal.ErrNoKeyring
	fixture.Equal(t, nextRun().Status, 503)
	w.keysErr = nil
	fixture.Equal(t, nextRun(), JobRun{"/job", false, 409, "SECRET"})
	w.expect("/read", openEvent, "200 SECRET")
	w.expect("/write/1", `erase("a")`, "200 true")
	fixture.Equal(t, nextRun(), JobRun{"/job", true, 200, "erased"})
	w.expect("/read", openEvent, "200 undefined")
	fixture.Equal(t, w.hasWritten("SECRET"), false)
}

func TestNoInterpreterIsReusedAfterItTouchedASubject(t *testing.T) {
	w := newErasureWorld(t)
	w.expect("/reused", `globalThis.cached = "plain"`, "200")
	w.expect("/neighbour", `globalThis.cached`, "200 plain")
	for range 2 {
		w.expect("/reused", `globalThis.cached = `+setSecret, "200 SECRET")
		w.expect("/reused", `globalThis.cached`, "200 undefined")
		w.expect("/neighbour", `globalThis.cached`, "200 undefined")
	}
	w.expect("/neighbour", `globalThis.cached = "plain"`, "200")
	w.expect("/reused", setSecret, "200")
	w.expect("/neighbour", `globalThis.cached`, "200 plain")
}

func TestErasableDataReachesNoModelThatRecordsTensors(t *testing.T) {
	w := newErasureWorld(t)
	fixture.Check(t, w.s.Update(func(tx *kv.Tx) error {
		return tables.Models.Put(tx, "m", tables.Model{Versions: []tables.ModelVersion{{
			Digest: strings.Repeat("0", 64), Callers: tables.Callers{App: true},
			Record: tables.RecordTensors,
		}}})
	}))
	infer := catching(`concordat.models.infer("m",
		{ inputs: [{ name: "x", datatype: "BOOL", shape: [], data: [true] }] })`)
	for code, refused := range map[string]bool{infer: false, setSecret + ";" + infer: true} {
		body := string(w.expect("/write/1", code, "200").Body)
		fixture.Equal(t, strings.Contains(body, "has used erasable data"), refused, body)
	}
}
