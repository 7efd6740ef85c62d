//go:build planted

package api

import (
	"flag"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

var (
	damageCount = flag.Int("damage", 200, "the number of scripts that damage their region")
	damageFirst = flag.Int("damage-first", 1, "the seed of the first")
	damageFor   = flag.Duration("damage-for", time.Hour, "begin no further script after this time")
)

// workScript defines values, and tasks that use the engine and the host functions at hand.
const workScript = `
const host = globalThis.ccf, table = host?.kv?.[host.rpc ? "t" : "public:ccf.gov.t"];
const buffer = new ArrayBuffer(32, { maxByteLength: 64 }), text = "é text ".repeat(9);
const values = [buffer, new Uint8Array(buffer), text, [3, 1, 2], { a: { b: [1.5, text] } }, table, host?.kv,
  new Map([[1, text]]), /(t.)+x/gu, new Date(0), 7n ** 40n, x => x, { _map_name: "public:ccf.gov.t" }, 1, "SHA-256"];
const tasks = [
  () => JSON.parse(JSON.stringify(values[4])), () => values[3].toSorted((a, b) => a - b),
  () => text.replace(values[8], "$1").toUpperCase().normalize("NFD"), () => [...values[7]],
  () => values[9].toString(), () => String(values[10] * values[10]), () => eval("(function* () { yield 1 })").call().next(),
  () => Array.from({ length: 40 }, (_, k) => ({ ["k" + k]: k })).length,
  () => host.bufToJsonCompatible(host.jsonCompatibleToBuf(values[4])), () => host.bufToStr(host.strToBuf(text)),
  () => [...new Uint8Array(host.crypto.digest("SHA-256", buffer))], () => table.set(buffer, buffer).get(buffer).byteLength,
  () => table.forEach(values[11]), () => concordat.kv.range(table, { prefix: values[1] }).length,
  () => new URL("https://a.example/b?c=" + text).href, () => structuredClone(values[4]), () => console.log(values[4]),
];`

// honestScript returns what all tasks give.
const honestScript = workScript + `
return JSON.stringify(tasks.map(task => { try { return task() } catch (e) { return e.message } }));`

// damageScript mixes the tasks with faults that its seed chooses.
const damageScript = workScript + `
const { read, write, copy, call, addressOf, heapStart, heapEnd, move } = planted;
let state = Math.imul(seed, 2654435761) | 1;
const below = n => (state ^= state << 13, state ^= state >>> 17, state ^= state << 5, (state >>> 0) % n);
const pick = list => list[below(list.length)];
const inHeap = () => heapStart() + 4 * below(Math.abs(heapEnd() - heapStart()) / 4 | 0);
const inValue = () => addressOf(pick(values) ?? tasks) + 4 * below(18) - 8;
const behindValue = () => read(addressOf(pick(values) ?? tasks) + 8 * below(8)) + BigInt(4 * below(12));
const anywhere = () => BigInt(below(2 ** 32)) << BigInt(below(33));
const place = pick([inHeap, inValue, behindValue, () => below(1 << 21), () => pick([inHeap, inValue, anywhere])()]);
const word = at => pick([() => 0, () => -1, () => below(200), inValue, anywhere, () => read(inHeap()),
  () => read(at) ^ 1n << BigInt(below(64))])();
const overwrite = () => { const at = place(); write(at, word(at)) };
const faults = [overwrite, overwrite, overwrite, pick([
  overwrite, move, () => values.push(new ArrayBuffer(below(3 << 20))),
  () => copy(place(), inHeap(), below(200)), () => call(read(inValue()), word(inHeap())),
  () => planted.host(below(FUNCTIONS + 2) - 1).apply(pick(values), Array.from({ length: below(5) }, () => pick(values))),
])];
for (let rounds = 1 + below(40); rounds > 0; rounds--) {
  try { pick(faults)(); pick(tasks)() } catch {}
}
return { body: pick(values), headers: below(4) ? {} : pick(values) };`

// scriptKind is a way in which a script comes to run.
type scriptKind int

const (
	inHandler scriptKind = iota
	inReadOnlyHandler
	inReusedHandler
	inTopLevel
	inBallot
	inBareScript
	inProposedConstitution
	scriptKindCount
)

// damageApp runs the body of each request, so that hostile and honest ones share interpreters.
var damageApp = Sources{
	"/m.js": `export const f = r => Function("seed", r.body.text())(Number(r.query));
		export function honest() { return { body: (() => {` + honestScript + `})() } }`,
}

var (
	hostileLimits = Limits{HeapBytes: 16 << 20, StackBytes: 1 << 20, Time: 200 * time.Millisecond}
	honestLimits  = Limits{
		HeapBytes: 16 << 20, StackBytes: 1 << 20, Time: time.Minute, Steps: 1 << 30,
	}
)

// damageWorld has the interpreters of one node.
type damageWorld struct {
	t             *testing.T
	store         *kv.Store
	apps          *Apps
	scripts, bare *Scripts
	honest        string // what the honest calls gave before any damage
}

func newDamageWorld(t *testing.T) *damageWorld {
	w := &damageWorld{
		t: t, store: kv.NewMemory(), apps: NewTestApps(t), scripts: NewScriptsWithin(Limits{}),
		bare: NewBareScripts(),
	}
	t.Cleanup(func() {
		w.scripts.Close()
		w.bare.Close()
		fixture.Check(t, w.store.Close())
	})
	w.honest = w.runHonestCalls(-1)
	fixture.Contains(t, w.honest, "https://a.example/b?c=")
	return w
}

// runHostile runs the body of a function, and returns the error with which it ended, or "".
func (w *damageWorld) runHostile(kind scriptKind, body string, seed int) (end string) {
	// A module loads under this limit, and a damaged one often uses all of it.
	defer func(before Limits) { DefaultLimits = before }(DefaultLimits)
	DefaultLimits.Time = time.Second
	ctx, tx := w.t.Context(), w.store.Begin()
	defer tx.Release()
	h := &Host{Tx: tx, WebGlobals: true, Log: func(level slog.Level, tag, line string) {
		if level == slog.LevelError && tag == "js" {
			end = line
		}
	}}
	e, o := F, Options{Limits: hostileLimits, CachedInterpreters: 1}
	topLevel := fmt.Sprintf("(seed => {%s})(%d)", body, seed)
	var err error
	switch kind {
	case inHandler, inReadOnlyHandler, inReusedHandler:
		if kind == inReadOnlyHandler {
			h.Access = AppRO
		} else if kind == inReusedHandler {
			e.ReuseKey = new(strconv.Itoa(seed / 20))
		}
		_, err = w.apps.Call(ctx, e, damageApp, o,
			&Request{Query: strconv.Itoa(seed), Body: []byte(body)}, h)
	case inTopLevel: // the damage may become a baseline, and then a reused interpreter
		apps, app := NewApps(), Sources{"/m.js": topLevel + ";" + damageApp["/m.js"]}
		defer apps.Close()
		err = apps.Prepare(ctx, e.Module, app, o, h)
		for _, key := range []*string{nil, new(""), new("")} {
			if err == nil {
				e = Endpoint{Module: e.Module, Function: "honest", ReuseKey: key, Await: true}
				_, err = apps.Call(ctx, e, app, o, &Request{}, h)
			}
		}
	case inBallot, inProposedConstitution:
		var argument any = seed
		if kind == inProposedConstitution {
			body, argument = "ccf.gov.validateConstitution(seed)", topLevel
		}
		h.Access, h.Record = GovRO, &Record{Now: time.Now}
		_, err = w.scripts.Run(ctx, uncachedBallot(body, seed), []any{argument}, h, hostileLimits)
	case inBareScript:
		_, err = w.bare.Run(ctx, uncachedBallot(body, seed), []any{seed}, &Host{Access: GovRO},
			hostileLimits)
	}
	if tx.Map("public:ccf.gov.t").Size()+tx.Map(tableBytecodeVersion).Size() > 0 ||
		h.Access != AppRW && tx.Map("t").Size() > 0 {
		w.t.Fatalf("seed %d wrote a table without the right to", seed)
	}
	if err != nil {
		return err.Error()
	}
	return end
}

func uncachedBallot(body string, seed int) Script {
	s := ballot(body)
	s.ArgsDigest = &ledger.Digest{}
	copy(s.ArgsDigest[:], strconv.Itoa(seed))
	return s
}

// runHonestCalls returns the results and the steps of a call in each pool of interpreters.
func (w *damageWorld) runHonestCalls(seed int) (results string) {
	ctx, tx := w.t.Context(), w.store.Begin()
	defer tx.Release()
	for _, access := range []Access{AppRO, AppRW} {
		out, err := w.apps.Call(ctx, Endpoint{Module: "/m.js", Function: "honest"}, damageApp,
			Options{Limits: honestLimits}, &Request{},
			&Host{Tx: tx, Access: access, WebGlobals: true})
		fixture.Check(w.t, err, "after seed", seed)
		results += fmt.Sprintln(string(out.Body), out.Error)
	}
	for _, scripts := range []*Scripts{w.scripts, w.bare} {
		h := &Host{Tx: tx, Access: GovRO, Record: &Record{Now: time.Now}}
		v, err := scripts.Run(ctx, uncachedBallot(honestScript, seed), nil, h, honestLimits)
		fixture.Check(w.t, err, "after seed", seed)
		results += fmt.Sprintln(v.Text, h.Record.Usage.Steps)
	}
	return results
}

func (w *damageWorld) checkHonestCalls(seed int) {
	if got := w.runHonestCalls(seed); got != w.honest {
		w.t.Fatalf("after seed %d, honest calls gave\n%s\nand before\n%s", seed, got, w.honest)
	}
}

// Scripts that damage their own region end no process, and change no other call's result.
func TestPlantedRandomDamage(t *testing.T) {
	makeFaultsFatal(t)
	w, start, scripts, crashes := newDamageWorld(t), time.Now(), 0, 0
	body := strings.Replace(damageScript, "FUNCTIONS", strconv.Itoa(hostFunctionCount), 1)
	for ; scripts < *damageCount && time.Since(start) < *damageFor; scripts++ {
		seed := *damageFirst + scripts
		if scripts%1000 == 0 { // a fault leaves no report
			t.Log("from seed", seed)
		}
		if strings.Contains(w.runHostile(scriptKind(seed)%scriptKindCount, body, seed), "crashed") {
			crashes++
		}
		w.checkHonestCalls(seed)
	}
	t.Logf("%d scripts ran, and %d of them crashed their engine", scripts, crashes)
	if scripts >= 100 && (crashes == 0 || crashes == scripts) {
		t.Error("the damage is too light or too heavy to show anything")
	}
}
