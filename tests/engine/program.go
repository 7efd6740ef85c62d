package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"concordat/js-apps/runtime"
)

// grammar has the alternatives for each symbol, which is written as # and a letter. #K is a number.
// An alternative that is listed twice is taken more often.
var grammar = map[byte][]string{
	'V': {"a", "b", "c", "g"}, // g is global
	'P': {"x", "y", "a", "b"},
	'N': {
		"0", "-0", "1", "2", "-1", "3", "7", "31", "32", "255", "0.5", "-2.75", "1e21", "5e-324", "NaN",
		"Infinity", "2147483647", "-2147483648", "4294967296", "9007199254740991", "2**62", "#K", "#K",
	},
	'L': { // leaves
		"#V", "#V", "#V", "(#N)", "(#N)", "(#N)", "1", "2", "0", "''", "'a'", "'12'", "' 0x1f'", "'é€'",
		"3n", "(-(2n**31n))", "(2n**64n)", "null", "undefined", "true", "[]", "({})", "sample(#K)", "probe",
	},
	'O': strings.Fields("+ + - * / % % & | ^ << >> >>> < <= > >= == != === !== && || ??"),
	'A': strings.Fields("= = += += -= *= %= |= ^= <<= >>>= &&= ??="),
	'F': { // functions
		"((a, b) => #E)", "(function (a, b = #E, ...c) { #S return #E })", "((a) => probe(#E))",
		"(function (a) { arguments[0] = #E; return [a, arguments.length] })",
		"(function (a, b, c) { return #E }).bind(#L, #L)", "proxy((a) => #E)",
	},
	'E': {
		"#L", "#L", "(#E #O #E)", "(#E #O #E)", "(#L #O #L)", "((#N) #O (#N))", "(#V #A #E)",
		"(#V++)", "(--#V)", "(- #E)", "(~#E)", "(!#E)", "(+ #E)", "(typeof #E)", "((#N) ** (#N))",
		"(#E ? #E : #E)", "(#E)?.#P", "(#E)?.[#E]", "(Object(#V).#P #A #E)", "(#E in Object(#E))",
		"(Object(#V)[#E & 7] #A #E)", "(delete Object(#E).#P)", "(#E instanceof #F)", "`${#E}-${#E}`",
		"[#E, #E, ...[#E]]", "({ #P: #E, [#E]: #E, ...#E })", "spy(#E)", "proxy(#E)", "probe(#E)",
		"({ get #P() { return probe(#E) }, set #P(a) { probe(#E) } })", "#F", "#F(#E, #E)",
		"#F.apply(#L, [#E])", "builtin(#K, #L)", "builtin(#K, #E, #E)", "builtin(#K, #F, #L)",
		"builtin(#K, spy(#N), spy(#N), #L)", "borrowed(#K, #E, #E, #L)",
		"[#E, #E, #L].map(boxBigInt).sort(#F)",
		"JSON.parse(JSON.stringify([#E, #E], null, 1), #F)", "'a1 b22'.replace(/(\\w)(\\d+)/g, #F)",
		"(#N).toString(2 + #K % 35)", "(#N).toPrecision(1 + #K % 40)", "eval('a #O (#N)')",
		"(BigInt(#K) ** 9n #O BigInt(#K) ** 4n)", "[...(function* () { #S yield #E; yield* [#E] })()]",
		"new (class extends (class { constructor(a) { this.#P = probe(a) } }) " +
			"{ ##p = #L; #P = this.##p; static #P = #L })(#E)",
	},
	'S': {
		"log(#E);", "log(#E);", "log(#E);", "#V = log(#E);", "#V = log(#E);", "if (#E) { #S } else { #S }",
		"for (let k = 0; k < 5; k++) { c = k; #S if (#E) continue; #V #A k; }",
		"for (const a of [#E, #E]) { #S if (#E) break; }", "for (const b in #E) { #S }",
		"try { #S throw #E; } catch (a) { #S } finally { #S }",
		"switch (#E) { case #L: #S case 1: #S break; default: #S }",
		"{ const [a = #L, ...b] = [#N, #N], { #P: c = 1 } = sample(#K); #S }",
		"(async () => { #S log(await #E); for await (const a of [#E]) { #S } })().catch(log);",
		"(function () { 'use strict'; let a = #N, b = #N; a #A b; b++; log(a); #S })();",
	},
	'T': { // statements at the top, of which some go to a limit
		"#S", "#S", "#S", "#S", "#S", "#S", "#S", "#S", "#S", "#S", "#S", "#S", "#S", "#S", "#X",
	},
	'X': {
		"(function f(a) { c++; #E; f(a) })(#L);", "for (c = 0; c < 3000; c++) { #V #A #L #O c; }",
		"for (b = []; b.length < 3000; ) b.push([#L, { c }, 'x' + b.length]);",
		"log(JSON.parse('['.repeat(#K % 200) + '1'));", "log(eval('('.repeat(#K % 200) + '1'));",
		"log(new RegExp('(?:'.repeat(#K % 200)));", "log(/(a+)+$/.test('a'.repeat(#K % 16) + 'b'));",
		"b = [1]; for (c = #K % 200; c--; ) b = [b]; log(b.flat(Infinity) + JSON.stringify(b) + b);",
		"b = {}; for (c = #K % 200; c--; ) b = new Proxy(b, {}); log(b.x);",
		// Frames of all sizes, up to more than a segment of the stack.
		"log(Function('n', 'f', 'var ' + Array.from({ length: 1 + #K % 2500 }, (_, k) => 'v' + k) + " +
			"'= n; return n && f(n - 1, f) + depth() + v0').call(null, 1, (n) => n));",
		"log(((...a) => depth() + a.length).bind(0, ...Array(#K % 5000).keys())(#E));",
	},
}

// program is a script with its limits. HeapBytes and budget are in addition to the baseline.
type program struct {
	source string
	limits runtime.Limits
	budget int64
}

const (
	statements = 20
	maxNesting = 4
)

func newProgram(seed uint64) program {
	r := rand.New(rand.NewPCG(seed, 0))
	var out strings.Builder
	out.WriteString("var g = 1; () => (function (a, b, c) {\n")
	for range statements {
		expand(grammar, r, &out, "try { #T } catch (e) { log(e) }\n", 0)
	}
	out.WriteString("log([a, b, c, g]) })(1, 2.5, 'c')")
	// A limit is tight once in so many programs.
	limit := func(once int, tight, usual uint64) uint64 {
		if r.IntN(once) == 0 {
			return 1 + r.Uint64N(tight)
		}
		return usual
	}
	p := program{source: out.String(), budget: int64(limit(20, 2<<20, 1<<30))}
	p.limits = runtime.Limits{
		HeapBytes: limit(5, 64<<10, 4<<20), StackBytes: limit(2, 16<<10, 20<<10),
		Steps: limit(5, 20_000, 200_000), Time: time.Minute,
	}
	if seed%50 == 0 {
		p.limits.StackBytes = 1 << 20
	}
	return p
}

// expand writes text with its symbols replaced. ## stands for #.
func expand(g map[byte][]string, r *rand.Rand, out *strings.Builder, text string, nesting int) {
	for {
		before, after, found := strings.Cut(text, "#")
		out.WriteString(before)
		if !found {
			return
		}
		symbol := after[0]
		text = after[1:]
		switch {
		case symbol == '#':
			out.WriteByte('#')
		case symbol == 'K':
			fmt.Fprint(out, r.IntN(100_000))
		case symbol == 'E' && nesting >= maxNesting:
			expand(g, r, out, "#L", nesting)
		case symbol == 'S' && nesting >= maxNesting-1:
			expand(g, r, out, "log(#E);", nesting)
		case symbol == 'J' && nesting >= maxNesting:
			out.WriteByte('0')
		default:
			expand(g, r, out, g[symbol][r.IntN(len(g[symbol]))], nesting+1)
		}
	}
}
