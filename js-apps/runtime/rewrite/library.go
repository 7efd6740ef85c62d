package main

import (
	"fmt"
	"go/ast"
	"regexp"
	"slices"
	"strings"
)

// libc takes pointers for addresses, so the rewritten engine may call only its arithmetic. Package
// clib has what works on ranges of memory. The rest becomes part of the engine, and is confined
// with it.

// clibFunctions has the names in package clib, by those in libc.
var clibFunctions = map[string]string{
	"Xmemcpy": "Memmove", "Xmemmove": "Memmove", "Xmemset": "Memset", "Xmemcmp": "Memcmp",
	"Xmemchr": "Memchr", "Xstrlen": "Strlen", "Xstrcmp": "Strcmp", "Xstrchr": "Strchr",
	"Xstrrchr": "Strrchr", "Xmodf": "Modf", "Xgettimeofday": "Gettimeofday",
	"Xlocaltime_r": "Localtime", "X__builtin_snprintf": "Snprintf", "X__builtin_vsnprintf": "Snprintf",
}

var (
	// unaryMath and otherMath take and give only numbers. They stay, so results keep their bits.
	unaryMath = strings.Fields(`Xacos Xacosh Xasin Xasinh Xatan Xatanh Xcbrt Xceil Xcos Xcosh Xexp
		Xexpm1 Xfabs Xfloor Xlog Xlog10 Xlog1p Xlog2 Xsin Xsinh Xsqrt Xtan Xtanh Xtrunc`)
	otherMath = strings.Fields(`Xabs Xatan2 Xfmod Xpow X__builtin_clz X__builtin_clzll X__builtin_ctz
		X__builtin_inff X__builtin_round X__builtin_lrint X__builtin_hypot X__builtin_fmin
		X__builtin_fmax`)

	bitFieldSetter = regexp.MustCompile(`^SetBitFieldPtr(\d+)([A-Za-z]+\d+)$`)
	// addedFunction matches the functions of libc that libraryAdditions has.
	addedFunction = regexp.MustCompile(`^(X__atomic_\w+Uint\d+|\w+BitFieldPtr\w+|Xabort|Xrealloc|` +
		`X__builtin_nanf|Xclock_gettime|Xpthread_(mutex_(un)?lock|cond_\w+))$`)
)

func isArithmetic(name string) bool {
	return slices.Contains(unaryMath, name) || slices.Contains(otherMath, name)
}

// libcName returns the name of the function of libc that n is, or "".
func libcName(n ast.Node) string {
	if selector, ok := n.(*ast.SelectorExpr); ok && isName(selector.X, "libc") {
		return selector.Sel.Name
	}
	return ""
}

// withOwnPointers replaces pointers to libc's functions, which are in the list of Math, by pointers
// to the wrappers in libraryAdditions.
func withOwnPointers(text string) string {
	return strings.ReplaceAll(text, "__ccgo_fp(libc.", "__ccgo_fp("+ownPrefix)
}

// libraryText rewrites a call of libc. It leaves alone what only dropped functions use.
func (f *function) libraryText(n ast.Node) (string, bool) {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return "", false
	}
	switch name := libcName(call.Fun); {
	case isArithmetic(name):
		return "libc." + name + "(" + state + ".Libc" + f.arguments("%s", call.Args[1:]), true
	case clibFunctions[name] != "":
		return "clib." + clibFunctions[name] + "(" + state + f.arguments("%s", call.Args[1:]), true
	case bitFieldSetter.MatchString(name):
		return f.setBitField(bitFieldSetter.FindStringSubmatch(name)[1:], call.Args), true
	case addedFunction.MatchString(name) && isName(call.Args[0], "tls"):
		return ownPrefix + name + "(tls" + f.arguments("%s", call.Args[1:]), true
	case addedFunction.MatchString(name):
		return ownPrefix + name + "(tls" + f.arguments("%s", call.Args), true
	case name == "VaList": // the | makes the compiler refuse a float, which clib cannot format
		return fmt.Sprintf("own_VaList%d(tls, %s%s", len(call.Args)-1, f.text(call.Args[0]),
			f.arguments("int64((%s)|0)", call.Args[1:])), true
	case name == "VaInt32":
		return "*(*int32)(unsafe.Add(nil, own_nextArgument(" + f.text(call.Args[0]) + ")))", true
	}
	return "", false
}

// setBitField expands a call with a pointer, a value, a shift and a mask. The function's name has
// the bits of the word, and the type of the value.
func (f *function) setBitField(name []string, args []ast.Expr) string {
	pointer, offset := args[0], 0
	if sum, ok := pointer.(*ast.BinaryExpr); ok && label(sum) == "+" {
		if n, ok := number(sum.Y); ok {
			pointer, offset = sum.X, n
		}
	}
	word := fmt.Sprintf("*(*uint%s)(unsafe.Add(nil, own_at+%d))", name[0], offset)
	return fmt.Sprintf("{ own_at, own_new := %s, %s(%s); %s = %[4]s&^%s | uint%s(own_new)<<%s&%[5]s }",
		f.text(pointer), strings.ToLower(name[1]), f.text(args[1]),
		word, f.text(args[3]), name[0], f.text(args[2]))
}

// arguments returns the end of a call, with each further argument in a format.
func (f *function) arguments(format string, list []ast.Expr) (text string) {
	for _, argument := range list {
		text += ", " + fmt.Sprintf(format, f.text(argument))
	}
	return text + ")"
}

// One goroutine uses a region, so locks do nothing. No script may wait, and the engine gives each
// of its buffers another allocator than realloc: only a damaged engine reaches those.
const fixedLibrary = `
func own_Xabort(tls *libc.TLS) { ` + abort + ` }
func own_Xrealloc(tls *libc.TLS, _ uintptr, _ uint64) uintptr { ` + abort + ` }
func own_Xclock_gettime(tls *libc.TLS, _ int32, _ uintptr) int32 { ` + abort + ` }
func own_Xpthread_cond_init(tls *libc.TLS, _, _ uintptr) int32 { ` + abort + ` }
func own_Xpthread_cond_destroy(tls *libc.TLS, _ uintptr) int32 { ` + abort + ` }
func own_Xpthread_cond_signal(tls *libc.TLS, _ uintptr) int32 { ` + abort + ` }
func own_Xpthread_cond_wait(tls *libc.TLS, _, _ uintptr) int32 { ` + abort + ` }
func own_Xpthread_cond_timedwait(tls *libc.TLS, _, _, _ uintptr) int32 { ` + abort + ` }
func own_Xpthread_mutex_lock(tls *libc.TLS, _ uintptr) int32 { return 0 }
func own_Xpthread_mutex_unlock(tls *libc.TLS, _ uintptr) int32 { return 0 }

func own_X__builtin_nanf(tls *libc.TLS, _ uintptr) float32 { return own_nan }
var own_nan = libc.X__builtin_nanf(nil, 0)
func own_Xatan2(tls *libc.TLS, y, x float64) float64 { return libc.Xatan2(` + state + `.Libc, y, x) }

func own_nextArgument(list *uintptr) uintptr { *list += 8; return *list - 8 }
`

// In these templates, # stands for a number of bits, and @p for the word of that size at p.
const (
	wordLibrary = `
func own_X__atomic_loadUint#(tls *libc.TLS, p, q uintptr, _ int32) { @q = @p }
func own_X__atomic_storeUint#(tls *libc.TLS, p, v uintptr, _ int32) { @p = @v }
func own_X__atomic_exchangeUint#(tls *libc.TLS, p, v, q uintptr, _ int32) { @p, @q = @v, @p }
func own_X__atomic_compare_exchangeUint#(tls *libc.TLS, p, q, v uintptr, _, _, _ int32) int32 {
	if @p != @q { @q = @p; return 0 }
	@p = @v
	return 1
}
func own_AssignBitFieldPtr#Int#(tls *libc.TLS, p uintptr, v int#, width, shift int, mask uint#) int# {
	@p = @p&^mask | uint#(v)<<shift&mask
	return v << (# - width) >> (# - width)
}
func own_PostIncBitFieldPtr#Uint#(tls *libc.TLS, p uintptr, d uint#, _, shift int, mask uint#) uint# {
	old := @p & mask >> shift
	@p = @p&^mask | (old+d)<<shift&mask
	return old
}
func own_PostDecBitFieldPtr#Uint#(tls *libc.TLS, p uintptr, d uint#, _, shift int, mask uint#) uint# {
	return own_PostIncBitFieldPtr#Uint#(tls, p, -d, 0, shift, mask)
}
`
	fetchTemplate = `
func own_X__atomic_fetch_%sUint#(tls *libc.TLS, p uintptr, v uint#, _ int32) uint# {
	old := @p
	@p = old %s v
	return old
}
`
)

// maxVariadicArguments is more than any call in the engine has.
const maxVariadicArguments = 24

// libraryAdditions returns what is appended to the engine. What it does not use is dropped later.
func libraryAdditions() string {
	words := wordLibrary
	for _, op := range [][2]string{{"add", "+"}, {"sub", "-"}, {"and", "&"}, {"or", "|"}, {"xor", "^"}} {
		words += fmt.Sprintf(fetchTemplate, op[0], op[1])
	}
	words = regexp.MustCompile(`@(\w)`).ReplaceAllString(words, "*(*uint#)(unsafe.Add(nil, $1))")
	text := fixedLibrary
	for _, bits := range []string{"8", "16", "32", "64"} {
		text += strings.ReplaceAll(words, "#", bits)
	}
	for _, name := range unaryMath {
		text += fmt.Sprintf("func own_%s(tls *libc.TLS, x float64) float64 "+
			"{ return libc.%[1]s(%s.Libc, x) }\n", name, state)
	}
	parameters, stores := "", ""
	for k := range maxVariadicArguments {
		parameters += fmt.Sprintf(", v%d int64", k)
		stores += fmt.Sprintf("*(*int64)(unsafe.Add(nil, p+%d)) = v%d; ", 8*k, k)
		text += fmt.Sprintf("func own_VaList%d(tls *libc.TLS, p uintptr%s) uintptr { %sreturn p }\n",
			k+1, parameters, stores)
	}
	return text
}
