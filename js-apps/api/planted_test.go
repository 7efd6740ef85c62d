//go:build planted

package api

import (
	"fmt"
	"strings"
	"testing"

	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/faults"
)

// These tests give scripts the faults of runtime/planted.go. `make engine` runs them.

// hostFunctionCount is above the number of every host function of this package.
var hostFunctionCount int

func init() {
	hostFunctionCount = int(runtime.Register(nil))
}

// makeFaultsFatal lets a fault end the process, as in an enclave. The wide form needs the handlers.
func makeFaultsFatal(t *testing.T) {
	if runtime.HaltsWithoutFault() {
		fixture.Check(t, faults.MakeFatal())
	}
}

// forged returns an expression for a host function that goes only by its number.
func forged(id runtime.FuncID) string { return fmt.Sprintf("planted.host(%d)", id) }

// ballot returns a script with the body of its function.
func ballot(body string) Script {
	return Script{
		Name: "ballot", Export: "vote", ArgsDigest: &ledger.Digest{},
		Source: "export function vote(seed) {" + body + "}",
	}
}

// callBody runs the body of a handler in an application of its own.
func callBody(t *testing.T, body string, h *Host) *Response {
	return fixture.Must(NewTestApps(t).Call(t.Context(), F,
		Sources{"/m.js": "export function f() {" + body + "}"}, DefaultOptions(), &Request{}, h))(t)
}

func TestPlantedNumberReachesNoFunctionOfApply(t *testing.T) {
	makeFaultsFatal(t)
	call := "try { " + forged(applyFunctions[0].id) + "() } catch {}"
	scripts, tx := NewTestScripts(t), EmptyTx(t)
	run := func(body string, access Access) error {
		return fixture.Err(scripts.Run(t.Context(), ballot(body), nil,
			&Host{Tx: tx, Access: access},
			DefaultLimits))
	}
	const refusal = "host function that it was not given"
	fixture.Fails(t, run(call, GovRO), refusal)
	fixture.Fails(t, run("ccf.gov.validateConstitution(`"+call+"`)", GovRW), refusal)
	for _, access := range []Access{AppRO, AppRW} {
		out := callBody(t, call, &Host{Tx: tx, Access: access})
		fixture.Equal(t, *out.Error, Failure{HTTPMessage: messageCrashed, DropWrites: true})
	}
	fixture.Equal(t, tx.Map(tableBytecodeVersion).Size(), 0, "rows before apply")
	fixture.Check(t, run(call, GovRW))
	fixture.Equal(t, tx.Map(tableBytecodeVersion).Size(), 1, "rows after apply")
}

// A bare script has no transaction, and a nil dereference would end an enclave.
func TestPlantedNumberGivesABareScriptNoTable(t *testing.T) {
	makeFaultsFatal(t)
	scripts := NewBareScripts()
	defer scripts.Close()
	_, err := scripts.Run(t.Context(),
		ballot(forged(sizeGetter)+".call({ _map_name: 'public:ccf.gov.t' })"), nil,
		&Host{Access: GovRO}, DefaultLimits)
	fixture.Fails(t, err, "has no tables")
}

// The script changes a text that its engine has interned, and so the code that it would compile.
func TestPlantedDamageReachesNoSharedBytecode(t *testing.T) {
	makeFaultsFatal(t)
	apps := NewTestApps(t)
	app := Sources{
		"/late.js": `import "./damage.js"; export const text = "honest!!"`, "/damage.js": "",
		"/m.js": `export async function f() { return { body: (await import("./late.js")).text } }`,
	}
	host := &Host{Tx: EmptyTx(t)}
	fixture.Check(t, apps.Prepare(t.Context(), "/m.js", app, DefaultOptions(), host))
	it := apps.mu.generations[0].idle[newImageKey("/m.js", host)][0].it
	// A damaged engine can run code between compiling a module and writing it, as this source does.
	damaging := hookedSource{app, "/damage.js", func() {
		it.iso.Eval("damage", `{ const at = planted.addressOf("honest!!");
			for (let k = 0; k < 32; k += 4) {
				if (planted.read(at + k) === 0x21217473656e6f68n) planted.write(at + k, 0x2121646567726f66n);
			} }`)
	}}
	e := Endpoint{Module: "/m.js", Function: "f", Await: true}
	fixture.Must(apps.Call(t.Context(), e, damaging, DefaultOptions(), &Request{}, host))(t)
	out := fixture.Must(apps.Call(t.Context(), e, app, DefaultOptions(), &Request{}, host))(t)
	fixture.Equal(t, string(out.Body), "honest!!")
}

// hookedSource calls hook when one module is read.
type hookedSource struct {
	Sources
	name string
	hook func()
}

func (s hookedSource) Module(name string) ([]byte, bool) {
	if name == s.name {
		s.hook()
	}
	return s.Sources.Module(name)
}

// forgeSlot gives the handle t the slot of ccf.kv, which is no table, and uses it.
const forgeSlot = `const at = planted.addressOf(t), other = planted.addressOf(ccf.kv);
	for (let k = 8; k < 64; k += 8) {
		const own = planted.read(at + k), foreign = planted.read(other + k);
		if (own !== foreign && own < 99n && foreign > 0n && foreign < 99n) planted.write(at + k, foreign);
	}
	try { t.size } catch {}`

// The panic comes within a visit of a table. A lock that stayed held would stop the next call, or
// the closing of the store.
func TestPlantedPanicOfAHostFunctionLeavesNothing(t *testing.T) {
	makeFaultsFatal(t)
	const table = "public:ccf.gov.t"
	visit := "const t = ccf.kv['" + table + "']; t.forEach(() => {" + forgeSlot + "});"
	newTx := func() *kv.Tx {
		tx := EmptyTx(t)
		tx.Map(table).Put([]byte("k"), nil)
		return tx
	}
	apps, app := NewTestApps(t), Sources{"/m.js": `let calls = 0;
		export function f(r) { calls++; ccf.rpc.setApplyWrites(true);
			if (r.query) {` + visit + `} return { body: calls } }`}
	for _, key := range []*string{nil, new("reused")} {
		call := func(query string) *Response {
			return fixture.Must(apps.Call(t.Context(), Endpoint{Module: "/m.js", Function: "f", ReuseKey: key},
				app, DefaultOptions(), &Request{Query: query}, &Host{Tx: newTx()}))(t)
		}
		fixture.Equal(t, *call("damage").Error, Failure{HTTPMessage: messageCrashed, DropWrites: true})
		fixture.Equal(t, apps.Idle(), 0, "idle interpreters")
		fixture.Equal(t, string(call("").Body), "1")
	}
	scripts := NewTestScripts(t)
	for _, body := range []string{visit, "const t = ccf.kv.t;" + forgeSlot} { // the second is pure
		_, err := scripts.Run(t.Context(), ballot(body+"; return true"), nil,
			&Host{Tx: newTx(), Access: GovRO}, DefaultLimits)
		fixture.Fails(t, err, "interface conversion")
		fixture.Equal(t, scripts.IdleScripts(), 0, "idle interpreters")
		fixture.Equal(t, len(scripts.mu.results[0]), 0, "cached results")
	}
}

// Every function is called with every receiver and few arguments, by each kind of script, also
// while a module loads without a request.
func TestPlantedNumbersCauseNoFault(t *testing.T) {
	makeFaultsFatal(t)
	w := newDamageWorld(t)
	for number := range hostFunctionCount + 1 {
		body := `const values = [undefined, 1, "public:ccf.gov.t", new ArrayBuffer(32), () => 1,
			{ _map_name: "public:ccf.gov.t" }, new Date(0)], f = ` + forged(runtime.FuncID(number)) + `;
			for (let n = 5; n >= 0; n--) for (const self of values) for (const v of values) {
				try { f.apply(self, Array(n).fill(v)) } catch {}
			}`
		for kind := range scriptKindCount {
			if end := w.runHostile(kind, body, number); strings.Contains(end, "invalid memory address") {
				t.Errorf("function %d in a script of kind %d: %s", number, kind, end)
			}
		}
	}
	w.checkHonestCalls(0)
}
