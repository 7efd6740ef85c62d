//go:build integration

package runtime

import (
	"strings"
	"testing"
)

// QuickJS follows these chains without a look at its stack.
func TestUncheckedRecursions(t *testing.T) {
	const repeat = "for (let k = 0; k < 3e4; k++) "
	for name, source := range map[string]string{
		"helpers": "let it = [1].values(); " + repeat + "it = it.map(Number); it.next()",
		"closing": "let it = [1].values(); " + repeat + "it = it.drop(0); it.return()",
		"wrapped": "let it = [1].values(); " + repeat + "{ it = Iterator.from(it); const next = it.next;" +
			"Object.setPrototypeOf(it, { next }) } it.next()",
		"unwrapping": "let it = { next() {} }; " + repeat + "{ it = Iterator.from(it); const back = it.return;" +
			"Object.setPrototypeOf(it, { next() {}, return: back }) } it.return()",
		"concat": "let it = [1].values(); " + repeat + "it = Iterator.concat(it); it.next()",
		"bound": "const bind = Function.prototype.bind; let f = Object; " + repeat +
			"{ f = Object.setPrototypeOf(bind.call(f), null); delete f.name } !!Reflect.construct(Date, [], f)",
		"proxies": "const a = []; a.constructor = Array; " + repeat +
			"a.constructor = k % 2 ? new Proxy(a.constructor, {}) : Proxy.revocable(a.constructor, {}).proxy; 'made'",
		"resolvers": "let f = () => {}; " + repeat + "{ const last = f; function P(run) { run(last, last) }" +
			"P.resolve = () => ({ then(next) { f = next } }); Promise.all.call(P, [1]) } f()",
	} {
		if got := run(t, generous, source); !strings.HasSuffix(got, "stack overflow") {
			t.Errorf("%s: %s", name, got)
		}
	}
}
