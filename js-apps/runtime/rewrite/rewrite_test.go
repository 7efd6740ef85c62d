package main

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

const header = `package p
type TJSValue = struct{ Fu struct{ Fuint641 uint64 }; Ftag int64 }
func f(tls *libc.TLS, v TJSValue) (r int32) {
`

// rewrite rewrites a function with a frame of 64 bytes. V(x) stands for the JSValue at x.
func rewrite(body string) (string, error) {
	body = strings.NewReplacer("V(", "*(*TJSValue)(unsafe.Pointer(", ")V", "))").Replace(body)
	return rewriteFunctions(header+"bp := tls.Alloc(64)\ndefer tls.Free(64)\n"+body+"\nreturn r\n}",
		"", rewriteBody)
}

func TestOnlyValuesWithoutAnAddressLeaveTheFrame(t *testing.T) {
	const a, b = "var _ /* a at bp+0 */ TJSValue\n", "var _ /* b at bp+16 */ TJSValue\n"
	const both = "V(bp)V = v; V(bp+16)V = v\n"
	for _, c := range []struct{ name, body, want string }{
		{"direct accesses", a + b + both, "0 16"},
		{"a word", a + b + both + "g(*(*uintptr)(unsafe.Add(nil, bp+16)))", "0 16"},
		{"an argument", a + b + both + "g(bp+16)", "0"},
		{"the first", a + b + both + "g(bp)", "16"},
		{"one past the end", a + b + both + "g(bp+uintptr(1)*16)", "16"},
		{"a field by its offset", a + b + both + "g(*(*int64)(unsafe.Pointer(bp+8)))", "16"},
		{"the address of a field", a + b + both + "g(&(V(bp+16)V).Ftag)", "0"},
		{"half a word", a + b + both + "*(*Tint32_t)(unsafe.Pointer(bp)) = 1", "16"},
		{"a compound assignment", a + b + both + "*(*uintptr)(unsafe.Pointer(bp)) += 1", "16"},
		{"elements", "var _ /* a at bp+0 */ [2]TJSValue\n" + both, ""},
		{"parameters", both, "0 16"},
		{"an object of unknown size", both + "g(bp)", ""},
		{"perhaps a field of the first", both + "g(bp+32)", ""},
		{"an unknown object ends at a known one", b + both + "g(bp)", "16"},
		{"overlapping values", "V(bp)V = v; V(bp+8)V = v", ""},
		{"variadic arguments", both + "g(libc.VaList(bp+16, 1))", "0"},
	} {
		text, err := rewrite(c.body)
		fixture.NoError(t, err)
		var got []string
		for _, rest := range strings.Split(text, "var "+ownPrefix)[1:] {
			got = append(got, strings.Fields(rest)[0])
		}
		fixture.Equal(t, strings.Join(got, " "), c.want, c.name)
		fixture.Equal(t, strings.Count(text, "Frames++"), 1, c.name)
		fixture.Equal(t, strings.Count(text, "Frames--"), 1, c.name)
		fixture.Equal(t, strings.Contains(text, ".Seek("), c.want != "0 16", c.name)
	}
}

func TestUnknownShapesAreRefused(t *testing.T) {
	for body, want := range map[string]string{
		"defer g()":                             "defer g()",
		"g(func() {})":                          "func() {}",
		"g(tls.Alloc(8))":                       "tls.Alloc",
		"p = tls.Alloc(8)":                      "does not last",
		"g(libc.X__builtin_alloca(tls, 8))":     "alloca",
		"libc.Xlongjmp(tls, 0, 0)":              "longjmp",
		"{ r := 1 }":                            "r := 1",
		"g(own_0)":                              "own_0",
		"g(k + bp + 16)":                        "does not begin",
		"g(bp + 64)":                            "outside its frame",
		"g(libc.VaList(bp+56, 1, 2))":           "outside its frame",
		"var _ TJSValue":                        "has no offset",
		"var _ /* a at bp+56 */ TJSValue":       "overlaps",
		"var _ /* a at bp+0 */ [2]libc.Tsize_t": "not known",
	} {
		if _, err := rewrite(body); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", body, err, want)
		}
	}
}

func TestOtherInputIsRefused(t *testing.T) {
	_, err := rewriteFile(translatedFile, header+"}")
	fixture.Equal(t, err != nil && strings.Contains(err.Error(), "was tested with"), true)
	fixture.Fails(t, err, "ENGINE=plain")
	_, err = rewriteFunctions("package p\nfunc _set_value() {}", "", rewriteBody)
	fixture.Equal(t, err != nil && strings.Contains(err.Error(), "has changed"), true)
}

func TestAWorkspaceIsRefusedWithAdvice(t *testing.T) {
	t.Setenv("GOWORK", "")
	t.Chdir(fixture.Tree(t, t.TempDir(), map[string]string{
		"go.work": "use .\nuse ./b\n", "go.mod": "module a\n", "b/go.mod": "module b\n",
	}))
	fixture.Fails(t, fixture.Err(generate(false)), "export GOWORK=off")
}

func TestWhatTakesLongCanBeHalted(t *testing.T) {
	for body, want := range map[string]int{
		"for { g() }":                          1,
		"for r > 0 { for { g() } }":            2,
		"again: g(); goto again":               1,
		"goto later; later: g()":               0,
		"g(libc.Xmemcmp(tls, 0, 0, 8))":        1,
		"libc.Xmemset(tls, libc.Xstrlen(tls))": 2,
		"g(libc.Xfloor(tls, 1))":               0,
	} {
		text := fixture.Must(rewrite(body))(t)
		fixture.Equal(t, strings.Count(text, testRequest)+strings.Count(text, "clib."),
			want, body)
	}
	fixture.Contains(t, fixture.Must(rewrite("for { continue }"))(t), testRequest+" continue")
	fixture.Contains(t, fixture.Must(rewrite("libc.Xabort(tls)"))(t), "own_Xabort(tls)")
}

// A hash that is not replaced everywhere would lose entries.
func TestUnknownHashesAreRefused(t *testing.T) {
	for _, function := range []string{
		"func _hash_string8() { h = h*uint32(31) + c }", "func _find_own_property() {}",
		"func _new_lookup() { h = atom & hash_mask }",
	} {
		_, err := rewriteFunctions("package p\n"+function, "", rewriteBody)
		fixture.Fails(t, err, "hashes")
	}
}
