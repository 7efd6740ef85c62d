package api_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/tests/fixture"
)

var recordedTime = time.Date(2031, 5, 6, 7, 8, 9, 0, time.UTC)

func newRecord() *api.Record { return &api.Record{Now: func() time.Time { return recordedTime }} }

// runRecorded runs the body of a function as a ballot is run.
func runRecorded(t *testing.T, s *api.Scripts, r *api.Record, l api.Limits,
	body string) (string, error) {
	script := api.Script{
		Name: "b", Source: "export function f() { " + body + " }", Export: "f",
		ArgsDigest: &ledger.Digest{},
	}
	v, err := s.Run(t.Context(), script, nil,
		&api.Host{Tx: api.EmptyTx(t), Access: api.GovRO, Record: r}, l)
	return v.Text, err
}

// With the inputs of a run, another interpreter at another time gives the same result.
func TestRecordedInputsRepeat(t *testing.T) {
	const ec = "ccf.crypto.generateEcdsaKeyPair('secp256r1')"
	// nested reads the bits of a number through a constitution that has its exports or not.
	nested := func(number string) string {
		return `Array.from({ length: 40 }, (_, k) => { try { return ccf.gov.validateConstitution(
			"export const validate = (a) => 0, resolve = (a, b, c) => 0, apply = Math.floor(" +
			"` + number + ` / 2 ** " + k + ") % 2 ? (a, b) => 0 : 0") } catch { return 0 } })`
	}
	node, auditor := api.NewTestScripts(t), api.NewTestScripts(t)
	for _, value := range []string{
		"Date.now()", "+new Date()", "Date()", "+new (new Date(0).constructor)()",
		"Reflect.construct(Date, []).toJSON()", "[Math.random(), Math.random()]",
		"new Uint8Array(ccf.crypto.generateAesKey(128))", "JSON.stringify(" + ec + ")",
		"ccf.crypto.generateEddsaKeyPair('curve25519').publicKey",
		"new Uint8Array(ccf.crypto.sign({ name: 'ECDSA', hash: 'SHA-256' }, " + ec +
			".privateKey, new ArrayBuffer(1)))",
		nested("Date.now()"), nested("Math.random() * 2 ** 52"),
	} {
		run := func(s *api.Scripts, r *api.Record) string {
			return fixture.Must(runRecorded(t, s, r, api.Limits{}, "return "+value))(t, value)
		}
		first := newRecord()
		want := run(node, first)
		later := func() time.Time { return recordedTime.Add(time.Hour) }
		again := &api.Record{Now: later, Replay: true, Inputs: first.Inputs}
		fixture.Equal(t, run(auditor, again), want, value)
		if !first.Usage.Unrecorded || again.Usage.Unrecorded {
			t.Errorf("%s: %+v, then %+v", value, first.Usage, again.Usage)
		}
		if run(auditor, &api.Record{Now: later}) == want {
			t.Errorf("%s is %s with other inputs too", value, want)
		}
	}
}

// A script that waits for the recorded clock uses the steps of that time.
func TestWaitingForTheClock(t *testing.T) {
	scripts := api.NewTestScripts(t)
	limits := api.Limits{Steps: uint64(500 * time.Millisecond / api.StepTime)}
	for ms, ends := range map[int]bool{490: true, 510: false} {
		r := newRecord()
		_, err := runRecorded(t, scripts, r, limits,
			fmt.Sprintf("for (const t = Date.now(); Date.now() - t < %d;);", ms))
		if (err == nil) != ends || r.Usage.OutOfSteps == ends {
			t.Errorf("%d ms: %v, %+v", ms, err, r.Usage)
		}
	}
}

func TestRecordedResultsAreBounded(t *testing.T) {
	r := newRecord()
	_, err := runRecorded(t, api.NewTestScripts(t), r, api.Limits{},
		"for (;;) ccf.crypto.generateAesKey(256)")
	fixture.Fails(t, err, "RangeError")
	fixture.Equal(t, len(r.Inputs.Results), 256<<10/32)
}

// A script runs out of steps at the same point in a new interpreter and in a used one.
func TestStepsEndScripts(t *testing.T) {
	used := api.NewTestScripts(t)
	limits := api.Limits{Steps: 200_000, Time: time.Minute}
	for _, name := range []string{
		"loop", "loop in catch", "getter", "regular expression", "generator", "allocation",
	} {
		var steps []uint64
		for _, s := range []*api.Scripts{api.NewTestScripts(t), used, used} {
			r := newRecord()
			_, err := runRecorded(t, s, r, limits, greedyScripts[name])
			var failed *api.ScriptError
			if !errors.As(err, &failed) || !failed.TimedOut || !r.Usage.OutOfSteps ||
				r.Usage.Aborted {
				t.Errorf("%s: %v, %+v", name, err, r.Usage)
			}
			steps = append(steps, r.Usage.Steps)
		}
		if steps[0] != steps[1] || steps[1] != steps[2] || steps[0] > 2*limits.Steps {
			t.Errorf("%s: %d steps", name, steps)
		}
	}
}

// A script may hide that the machine stopped a part of it. Its usage tells.
func TestHiddenLimits(t *testing.T) {
	scripts := api.NewTestScripts(t)
	for body, want := range map[string]runtime.Usage{
		"(async () => { for (;;); })(); return 1":                    {Aborted: true},
		"try { ccf.gov.validateConstitution('for (;;);') } catch {}": {Aborted: true},
		"try { new ArrayBuffer(1 << 30) } catch {}":                  {OutOfHeap: true},
	} {
		r, limits := newRecord(), api.Limits{}
		if want.Aborted {
			limits.TotalTime = 20 * time.Millisecond
		}
		_, _ = runRecorded(t, scripts, r, limits, body) // either result depends on the machine
		fixture.Equal(t, r.Usage.Aborted, want.Aborted, body)
		fixture.Equal(t, r.Usage.OutOfHeap, want.OutOfHeap, body)
	}
}

// dateProbe uses all that depends on a time zone, and parses seeded texts that look like dates.
func dateProbe() string {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(from string) string {
		parts := strings.Split(from, "|")
		return parts[random.IntN(len(parts))]
	}
	var texts []string
	for range 3000 {
		texts = append(texts, fmt.Sprintf(`"%s%s%s%s%s"`,
			pick(`2020|2020|+002020|-000001|-000000|Jan 2020|Tue Mar 3 1999|1/2/99|x|`),
			pick(`|-01|-01-02|-01-02|-00|-13-01|-01-00|\u221201`),
			pick(`||T10:00|T10:00:05.123|T24:00|T1|T| 10:00| 1:02:03 PM`),
			pick(`|||Z|+01:30|-0100|+01|+25:00|\u22120200| GMT+0200| EST| (x)`),
			pick(`|||||| |\0Z`)))
	}
	texts = append(texts, `"Jan 2 2020 03:04 GMT+0700 (`+strings.Repeat("ก", 40)+`)"`)
	return `const out = [], times = [0, 1.6e12, -1e14, 8.64e15, NaN];
		for (const name of Object.getOwnPropertyNames(Date.prototype).sort()) {
			for (const ms of name === "constructor" ? [] : times) {
				const d = new Date(ms), f = d[name];
				try { out.push([name, f.length, f.call(d, 7), +d]) } catch (e) { out.push(e) }
			}
		}
		for (const text of [` + strings.Join(texts, ",") + `]) {
			out.push([JSON.stringify(text), Date.parse(text), +new Date(text)]);
		}
		const local = () => "2020-01-02T03:04";
		for (const args of [[99, 1], [2020, 1, 2, 3], [new Date(5)], [new Number(6)], [null],
			[undefined], [{ toString: local }], [{ [Symbol.toPrimitive]: local }], [[local()]]]) {
			out.push(+new Date(...args));
		}
		return out.join("\n")`
}

// In any time zone, all kinds of scripts see what the engine's own Date gives in UTC. The engine
// reads the zone when the process starts, so each side has a process.
func TestLocalTimeIsUTC(t *testing.T) {
	const side = "CONCORDAT_TEST_DATE"
	switch os.Getenv(side) {
	case "governance":
		fmt.Println(fixture.Must(runRecorded(t, api.NewTestScripts(t), newRecord(), api.Limits{},
			dateProbe()))(t))
		return
	case "application":
		source := "export const f = () => ({ body: (() => {" + dateProbe() + "})() })"
		o := api.DefaultOptions()
		o.Time = time.Minute
		out := fixture.Must(api.NewTestApps(t).Call(t.Context(), api.F,
			api.Sources{"/m.js": source}, o, &api.Request{},
			&api.Host{Tx: api.EmptyTx(t), Access: api.AppRW}))(t)
		fmt.Println(string(out.Body))
		return
	case "policy":
		script := api.Script{Name: "p", Source: "export function f() {" + dateProbe() + "}", Export: "f"}
		limits := api.DefaultLimits
		limits.Time = time.Minute
		fmt.Println(fixture.Must(api.NewBareScripts().Run(t.Context(), script, nil,
			&api.Host{Access: api.GovRO}, limits))(t).Text)
		return
	case "engine":
		i := fixture.Must(runtime.New())(t)
		defer i.Close()
		limits := runtime.Limits{HeapBytes: 100 << 20, StackBytes: 1 << 20, Time: time.Minute}
		fixture.Check(t, i.Run(t.Context(), limits, func() error {
			text, _ := i.Text(i.Eval("probe", "(() => {"+dateProbe()+"})()"))
			fmt.Println(text)
			return nil
		}))
		return
	}
	probe := func(who, zone string) []string {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), side+"="+who, "TZ="+zone)
		text, _, _ := strings.Cut(string(fixture.Must(cmd.Output())(t)), "\nPASS")
		return strings.Split(text, "\n")
	}
	const zone = "IST-5:30"
	want := probe("engine", "UTC0")
	ignoresZone := strings.Join(probe("engine", zone), "") == strings.Join(want, "")
	if runtime.Form() != runtime.PlainForm {
		fixture.Equal(t, ignoresZone, true, "a confined engine knows no zone")
	} else if ignoresZone {
		t.Fatal("the plain engine ignores TZ here, so this test would show nothing")
	}
	for _, who := range []string{"governance", "application", "policy"} {
		got := probe(who, zone)
		if len(got) != len(want) {
			t.Fatalf("%s: %d lines, want %d", who, len(got), len(want))
		}
		for k := range want {
			fixture.Equal(t, got[k], want[k], who)
		}
	}
}

// No result, however large, takes the record beyond its limit. One that an earlier release has
// recorded is still replayed.
func TestOneLargeResultIsRefused(t *testing.T) {
	const body = `const key = ccf.strToBuf(ccf.crypto.generateRsaKeyPair(2048).publicKey);
		const sizes = [1e6, 32].map((size) => { try {
			return ccf.crypto.wrapKey(new ArrayBuffer(size), key, { name: "RSA-OAEP-AES-KWP", aesKeySize: 256 }).byteLength
		} catch (e) { return e.name } }); return sizes`
	s, first := api.NewTestScripts(t), newRecord()
	run := func(r *api.Record) string {
		return fixture.Must(runRecorded(t, s, r, api.Limits{Time: time.Minute}, body))(t)
	}
	fixture.Equal(t, run(first), "RangeError,RangeError")
	replay := &api.Record{Replay: true, Inputs: first.Inputs}
	fixture.Equal(t, run(replay), "RangeError,RangeError")
	replay.Inputs.Results = append(replay.Inputs.Results, make([]byte, 1e6))
	fixture.Equal(t, run(replay), "1000000,RangeError")
}
