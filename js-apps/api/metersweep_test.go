//go:build integration

package api_test

import (
	"testing"

	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/tests/fixture"
)

func TestTheMeterSeesAllMemoryOfACall(t *testing.T) {
	const limit = 16 << 20
	for name, body := range map[string]string{
		"heap":      `const a = []; for (let i = 0; i < 400; i++) a.push(new Uint8Array(1e5))`,
		"caught":    `try { new Uint8Array(4e7) } catch {}`,
		"stack":     `const down = n => n && down(n - 1) + 1; down(4000)`,
		"writes":    `const v = new ArrayBuffer(1e6); for (let i = 0; i < 40; i++) ccf.kv.m.set(new ArrayBuffer(1), v)`,
		"deletes":   `const k = new ArrayBuffer(1e6); for (let i = 0; i < 40; i++) ccf.kv.m.delete(k)`,
		"visits":    `const t = ccf.kv.m; let depth = 0; for (let i = 0; i < 5000; i++) t.set(Int32Array.of(i).buffer, new ArrayBuffer(1)); const visit = () => { if (depth++ < 80) t.forEach(visit); throw 0 }; try { visit() } catch {}`,
		"bytes":     `return {body: new Uint8Array(1e7)}`,
		"text":      `return {body: "x".repeat(1e7)}`,
		"JSON":      `return {body: Array(40).fill("x".repeat(1e6))}`,
		"headers":   `const v = "x".repeat(1e6), headers = {}; for (let i = 0; i < 40; i++) headers["h" + i] = v; return {headers}`,
		"top level": `big.length; return {} }; const big = new Uint8Array(4e7); function g() {`,
	} {
		for _, reuse := range []*string{nil, new("key")} {
			apps := api.NewApps()
			s := script("export function f() {" + body + "; return {} }")
			for range 2 { // with a new interpreter, and after a call that had all it needed
				_, _, err := callMetered(t, apps, s, reuse, limit)
				fixture.Fails(t, err, runtime.ErrOverBudget, name)
				granted, r, err := callMetered(t, apps, s, reuse, 1<<30)
				fixture.Check(t, err, name)
				if r.Error != nil || granted <= limit {
					t.Errorf("%s: %d bytes, %+v", name, granted, r.Error)
				}
			}
			apps.Close()
		}
	}
}
