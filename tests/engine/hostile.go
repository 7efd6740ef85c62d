package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"time"

	"concordat/js-apps/api"
)

// hostileGrammar adds values that are far too large, deep or long, and gives them to any function.
func hostileGrammar() map[byte][]string {
	g := maps.Clone(grammar)
	g['G'] = []string{
		"({ length: 2**53 - 1 })", "({ length: 2**32 + #K, 7: #L })", "Array(2**32 - 1)", "Array(#K).fill(#L)",
		"'a'.repeat(#K * 9)", "'b'.padStart(#K * 4, 'a')", "'\\u0301'.repeat(#K).padEnd(2e5, '\\u0323')",
		"'(?:a|[b-d]*'.repeat(#K % 3000)", "'9'.repeat(#K)", "(7n ** BigInt(#K))", "(2**31 - #K % 3)",
		"new Float64Array(#K)",
		"((b) => (b.grow(#K * 9 + 8), new Uint8Array(b).fill(65)))(new SharedArrayBuffer(8, { maxByteLength: 1e6 }))",
		"((b) => [new Int32Array(b), b.resize(#K)][0])(new ArrayBuffer(64, { maxByteLength: 1e5 }))",
		"new ArrayBuffer(#K * 9)", "new Set(Array(#K % 9000).keys())",
		"chain(#K, (x) => [x], #L)", "chain(#K, (x) => ({ __proto__: x }), null)",
		"chain(#K, (x) => new Proxy(x, {}), Object(#L))", "chain(#K % 40, (x) => [x, x], #L)",
		"chain(#K % 9000, (x) => x.bind(#L, ...Array(#K % 9)), #F)", "chain(#K % 31, (x) => x + x, 'é')",
		"chain(#K, (x) => x.map(#F), [1, 2].values())", "chain(#K, (x) => x.then(#F), sample(15))",
		"body.json()", "body.json()", "body.text()", "JSON.parse(body.text(), #F)", "table", "#E", "#F",
	}
	g['H'] = []string{
		"g = any(#K, #G, #G);", "g = any(#K, #G, #L, #L);", "g = anyOn(#K, #G, #G, #L);",
		"g = anyOn(#K, #G, #L, #G);", "g = builtin(#K, #G, #G);", "g = borrowed(#K, #G, #G, #L);",
		"g = #G #O #G;", "g = (#G) instanceof (#G);", "for (const k in #G) g = k;", "g = [...#G];",
		"g = new (#G)(#G);", "g = (#G)(...#G);", "g = eval(String(#G));", "g = new RegExp(#G, 'v').exec(#G);",
		"for (g = []; ; ) g.push(#E);", "for (g = []; ; ) try { g.push(#E) } catch {}",
		"for (g = []; ; ) g.push(any(#K, #L, #L));", "for (g = []; ; ) g.push(body.json());",
		"for (g = []; ; ) g.push(eval('(class { ##p = /[a-z]+(?<n>.)/; m([a, ...b]) {} })'));",
		"g = Object.values(body.json()).map(#F);",
		"g = Function('var ' + Array.from({ length: #K % 9000 }, (_, k) => 'v' + k) + '; g()'); g();",
		"table.set(ccf.strToBuf(#G), ccf.jsonCompatibleToBuf(#G)); table.forEach(#F); g = range('t');",
	}
	g['T'] = []string{"#S", "#X", "#H", "#H", "#H"}
	// Bodies.
	g['J'] = []string{
		"#K", "-#K.5e#K", "null", `"a"`, `"\ud800é\n"`, "[]", "{}", "[#J, #J, #J]", "[#J,#J]",
		`{"a": #J, "#K": #J}`, `{"__proto__": #J, "length": #K, "toJSON": #J}`,
	}
	return g
}

// hostileCase is a script with its input and its limits.
type hostileCase struct {
	source, body string
	limits       api.Limits
	ballast      uint64 // bytes of the heap that are taken first
	budget       int64
	// isBallot runs it as a governance script, and reuse in an interpreter that is not reset.
	isBallot, reuse bool
}

const (
	hostileStatements = 4
	// casesPerLimits share their limits of memory, and so an interpreter's baseline.
	casesPerLimits = 32
)

func newHostileCase(g map[byte][]string, seed uint64) hostileCase {
	shared, r := rand.New(rand.NewPCG(seed/casesPerLimits, 1)), rand.New(rand.NewPCG(seed, 2))
	c := hostileCase{
		limits: api.Limits{
			HeapBytes:  1<<20 + shared.Uint64N(1<<20<<shared.IntN(6)),
			StackBytes: 1 + shared.Uint64N(4<<10<<shared.IntN(11)),
			Time:       time.Duration(1+r.IntN(40)) * time.Millisecond,
		},
		body: newBody(g, r), budget: 1 << 30, isBallot: r.IntN(16) == 0, reuse: r.IntN(16) == 0,
	}
	if r.IntN(2) == 0 {
		c.ballast = r.Uint64N(c.limits.HeapBytes - 1<<20 + 1)
	}
	if r.IntN(16) == 0 {
		c.budget = r.Int64N(32 << 20)
	}
	var out strings.Builder
	out.WriteString("var g; () => (function (a, b, c) {\n")
	for range hostileStatements {
		expand(g, r, &out, "try { #T } catch (e) { log(e) }\n", 0)
	}
	out.WriteString("})(1, 2.5, 'c')")
	c.source = out.String()
	return c
}

// newBody returns JSON that is small, long or deep, or has names that collide. Some is damaged.
func newBody(g map[byte][]string, r *rand.Rand) string {
	var out strings.Builder
	expand(g, r, &out, "#J", 0)
	value, n := out.String(), r.IntN(1<<r.IntN(16))
	members := func(name func(k int) string) string {
		var list strings.Builder
		for k := range n {
			fmt.Fprintf(&list, `"%s":1,`, name(k))
		}
		return "{" + list.String() + `"":` + value + "}"
	}
	body := value
	switch r.IntN(6) {
	case 0:
		body = "[" + strings.Repeat(value+",", min(n, 1<<20/len(value))) + "0]"
	case 1:
		body = strings.Repeat(`[{"a":`, n) + value + strings.Repeat("}]", n)
	case 2:
		body = members(func(k int) string { return fmt.Sprint(k << 16) })
	case 3: // "bA" and "aň" have one hash in the plain engine
		toName := strings.NewReplacer("0", "bA", "1", "aň")
		body = members(func(k int) string { return toName.Replace(fmt.Sprintf("%015b", k)) })
	}
	if r.IntN(4) == 0 {
		at := r.IntN(len(body))
		body = body[:at] + string([]byte{byte(r.IntN(256))}) + body[at+1:]
	}
	return body
}
