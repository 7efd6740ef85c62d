//go:build integration

package apps

import (
	"fmt"
	"strings"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

var globalChecks = []check{
	{45, "texts_and_bytes", func(t *tester) {
		t.expectValues(`[...new Uint8Array(ccf.strToBuf("aé€😀"))]`,
			"[97,195,169,226,130,172,240,159,152,128]",
			`[...new Uint8Array(ccf.strToBuf("\ud800"))]`, "[237,160,128]",
			`ccf.strToBuf("a\0b").byteLength`, "3",
			`ccf.bufToStr(new Uint8Array([97, 0, 98]).buffer)`, `"a\0b"`,
			`ccf.bufToStr(new Uint8Array([97, 255, 98]).buffer)`, `"a\ufffdb"`,
			`ccf.bufToStr(ccf.strToBuf("")).length`, "0")
		t.expectThrows("ccf.strToBuf(1)", "TypeError: Argument must be a string",
			"ccf.bufToStr(new Uint8Array(1))", "TypeError: Argument must be an ArrayBuffer",
			"ccf.strToBuf()", "TypeError: Passed 0 arguments, but expected 1")
	}},
	{46, "json_and_bytes", func(t *tester) {
		t.expectValues(`ccf.bufToJsonCompatible(ccf.jsonCompatibleToBuf({ a: [1, "x", null] }))`,
			`{a:[1,"x",null]}`)
		t.expectThrows("ccf.jsonCompatibleToBuf(undefined)", "TypeError: Argument must be a string",
			"ccf.jsonCompatibleToBuf(() => 1)", "TypeError: Argument must be a string",
			`ccf.bufToJsonCompatible(ccf.strToBuf("{"))`, "SyntaxError: ")
	}},
	{47, "random_numbers", func(t *tester) {
		seen := map[string]bool{}
		for range 20 {
			seen[t.js(`return { body: Math.random() }`).Must(200).Body] = true
			// the value is drawn while its module loads
			seen[t.get("/app/impure").Must(200).Body] = true
		}
		fixture.Equal(t, len(seen), 40, "different numbers of 40")
		t.expectValues(`(() => { const n = Math.random(); return n >= 0 && n < 1 && Math.random.length === 0 })()`,
			"true")
	}},
	{48, "clock", func(t *tester) {
		before := time.Now().UnixMilli()
		var at int64
		r := t.js(`return { body: Date.now() }`).Must(200)
		if _, err := fmt.Sscan(r.Body, &at); err != nil || at < before-1 ||
			at > time.Now().UnixMilli()+1 {
			t.Errorf("%s, %v", r.Body, err)
		}
		t.expectValues(
			`[true, false, 0, 1, "", "x", {}].map((v) => ccf.enableUntrustedDateTime(v))`,
			"[true,false,false,true,false,true,true]",
			`Math.abs(new Date().getTime() - Date.now()) < 1000`, "true")
	}},
	{49, "console", func(t *tester) {
		mark := fmt.Sprint("mark", time.Now().UnixNano())
		t.js(`console.log("` + mark +
			`", 1, { a: [1] }, new Error("e"), null, undefined, true); console.info("` + mark +
			`i"); console.warn("` + mark + `w"); console.error("` + mark +
			`e"); return {}`).Must(200)
		t.WaitLogLine(t.nodes[0], mark+"e")
		level := func(line string) string { return t.logLevel(0, line) }
		if got := []string{
			level(mark + " 1 "), level(mark + "i"), level(mark + "w"), level(mark + "e"),
		}; strings.Join(got, " ") != "INFO INFO ERROR ERROR+4" {
			t.Errorf("levels %s", got)
		}
		if line := strings.Join(t.LogLines(t.nodes[0], mark+" 1 "), ""); !strings.Contains(
			strings.ReplaceAll(line, `\"`, `"`), mark+` 1 {"a":[1]} Error: e null undefined true`) {
			t.Errorf("the line is not as wanted: %s", line)
		}
		t.expectValues(`Object.keys(console)`, `["log","info","warn","error"]`)
		t.expectThrows(`console.log(Symbol("s"))`, "TypeError: value is not a string")
	}},
	{50, "metrics_line", func(t *tester) {
		t.expectValues(`[ccf.enableMetricsLogging(false), ccf.enableMetricsLogging(true)]`,
			"[true,false]")
		t.expectThrows("ccf.enableMetricsLogging(1)", "TypeError: ")
		count := func() int {
			return len(t.LogLines(t.nodes[0],
				"JS execution complete: Method=POST, Path=/app/kept/b, Status=200"))
		}
		before := count()
		t.jsAt("/app/kept/b", `ccf.enableMetricsLogging(false); return {}`).Must(200)
		// off until here
		t.jsAt("/app/kept/b", `ccf.enableMetricsLogging(true); return {}`).Must(200)
		service.Wait(t, "a metrics line", func() bool { return count() > before })
		fixture.Equal(t, count()-before, 1, "lines of two requests, one of which wanted none")
	}},
	{51, "consensus", func(t *tester) {
		t.js(`ccf.kv["t"].set(ccf.strToBuf("c"), ccf.strToBuf("1")); return {}`).Must(200)
		t.waitCommitted(0)
		t.expectValues(`Object.keys(ccf.consensus.getLastCommittedTxId())`, `["view","seqno"]`,
			fmt.Sprintf(`ccf.consensus.getStatusForTxId(%d, %d)`, t.last.View,
				t.last.Seqno), `"Committed"`,
			fmt.Sprintf(`ccf.consensus.getStatusForTxId(%d, %d)`, t.last.View+1,
				t.last.Seqno), `"Invalid"`,
			fmt.Sprintf(`ccf.consensus.getStatusForTxId(%d, 999999)`, t.last.View), `"Unknown"`,
			fmt.Sprintf(`ccf.consensus.getViewForSeqno(%d)`, t.last.Seqno), fmt.Sprint(t.last.View),
			`[0, 999999].map((s) => ccf.consensus.getViewForSeqno(s))`, "[null,null]")
		t.expectThrows("ccf.consensus.getViewForSeqno(-1)", "RangeError: ",
			"ccf.consensus.getStatusForTxId(-1, 1)", "RangeError: ",
			"ccf.consensus.getStatusForTxId(2, -1)", "RangeError: ",
			"ccf.consensus.getLastCommittedTxId(1)",
			"TypeError: Passed 1 arguments, but expected 0")
	}},
	{52, "what_is_not_there", func(t *tester) {
		t.expectValues(`["Intl", "WebAssembly", "setTimeout", "setInterval", "queueMicrotask", "std", "os", "scriptArgs", "print", "require", "process", "TextEncoder", "atob", "fetch", "WeakRef", "FinalizationRegistry", "performance"].filter((n) => n in globalThis)`,
			"[]",
			`["kv", "rpc", "crypto", "consensus", "historical", "gov"].filter((n) => typeof ccf[n] !== "object")`,
			"[]",
			`["node", "network", "host", "refreshAppBytecodeCache", "setJwtPublicSigningKeys", "historicalState"].filter((n) => n in ccf)`,
			"[]")
	}},
}
