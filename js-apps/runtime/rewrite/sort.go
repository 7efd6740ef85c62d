package main

import "go/ast"

// Array's sort skips its comparator for two values with the same 16 bytes. QuickJS leaves four
// bytes of a BigInt below 2^31 unset, so earlier work would decide about the call for two equal
// ones. The rewritten engine leaves those bytes out of the comparison.

// sortAdditions is appended to the engine.
const sortAdditions = `
func own_valuesDiffer(tls *libc.TLS, a, b uintptr) bool {
	tag := *(*int64)(unsafe.Add(nil, a+8))
	difference := *(*uint64)(unsafe.Add(nil, a)) ^ *(*uint64)(unsafe.Add(nil, b))
	if tag == int64(EJS_TAG_SHORT_BIG_INT) {
		difference <<= 32
	}
	return difference != 0 || tag != *(*int64)(unsafe.Add(nil, b+8))
}
`

var valueComparison = newPattern("libc.Xmemcmp(tls, ap, bp, uint64(16)) != 0")

// sortText replaces n, if it is that comparison.
func (f *function) sortText(n ast.Node) (string, bool) {
	if f.decl.Name.Name != "_js_array_cmp_generic" {
		return "", false
	}
	_, ok := valueComparison.match(n)
	return "own_valuesDiffer(tls, ap, bp)", ok
}
