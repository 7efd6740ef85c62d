package confine

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

const prelude = `package p
import ("unsafe"; "modernc.org/libc")
var _ unsafe.Pointer
var __ccgo_ts1 = "seven.."
func __ccgo_fp(any) uintptr { return 0 }
type T = struct{ Fa int64; Fb [4]int32 }
var global [2]int32
func dropped(tls *libc.TLS) { libc.Xsystem(tls, 0) }
func leaf(tls *libc.TLS, p uintptr) {}
func indirect(tls *libc.TLS, p uintptr) {
	(*(*func(*libc.TLS, uintptr))(unsafe.Pointer(&struct{ uintptr }{p})))(tls, p)
}
func X(tls *libc.TLS, p uintptr, k int32) {
`

// confine returns a package with the statements that are the keys. It has r for the region.
func confine(cases map[string]string, masked bool) (string, error) {
	text := prelude
	for statement := range cases {
		text += statement + "\n"
	}
	files, err := Package([]string{text + "}"}, Options{
		Masked: masked, Entries: []string{"X"}, IsArithmetic: func(string) bool { return false },
	})
	return strings.ReplaceAll(strings.Join(files, ""), State, "r"), err
}

func TestPointersBecomeOffsets(t *testing.T) {
	cases := map[string]string{
		"_ = *(*int8)(unsafe.Pointer(p + 8))":   "(unsafe.Add(unsafe.Add(r.Mem, (p)&r.Mask), 8))",
		"_ = *(*int8)(unsafe.Add(nil, p+9000))": "(unsafe.Add(r.Mem, ((p)+9000)&r.Mask))",
		"_ = (*T)(unsafe.Pointer(p)).Fb[k]":     "((p)+uintptr(k)*4)&r.Mask), 8)",
		"_ = global[k]":                         "((uintptr(8200))+uintptr(k)*4)&r.Mask",
		"p = uintptr(unsafe.Pointer(&global))":  "p = uintptr(8200)",
		"p = __ccgo_fp(indirect)":               "(own_table1[(p)-65536])(tls, p)",
		"p = __ccgo_fp(leaf)":                   "func leaf(tls *libc.TLS, p uintptr) {}",
		"indirect(tls, p)":                      "func indirect(tls *libc.TLS, p uintptr) {if r.Countdown--",

		"_ = *(*int8)(unsafe.Add(nil, p+uintptr(-libc.Int32FromInt32(1))*16))": "(p)&r.Mask), -16)",
	}
	text := fixture.Must(confine(cases, true))(t)
	for _, want := range cases {
		fixture.Contains(t, text, want)
	}
	fixture.Contains(t, text, "func X(tls *libc.TLS, p uintptr, k int32) { if r.Countdown--")
	fixture.Equal(t, strings.Contains(text, "Xsystem"), false)
	fixture.Contains(t, fixture.Must(confine(cases, false))(t), "(unsafe.Add(own_mem, uint32(p)), 8)")
}

func TestConstantsWrapAsAtRunTime(t *testing.T) {
	cases := map[string]string{
		"_ = libc.Uint32FromInt32(-9)":            "_ = uint32(4294967287)",
		"_ = libc.Int32FromInt32(1) << 31 >> 4":   "_ = int32(-134217728)",
		"_ = ^libc.Uint64FromInt32(0) / 2":        "_ = uint64(9223372036854775807)",
		"_ = libc.Int8FromInt32(200) % 9":         "_ = int8(-2)",
		"_ = libc.Uint64FromInt32(1 << k)":        "_ = uint64(int32(1 << k))",
		"_ = -float64(libc.Int32FromInt32(0))":    "_ = -float64(libc.Int32FromInt32(0))",
		"_ = k + int32(libc.Uint8FromInt32(3)-4)": "_ = k + int32(255)",
	}
	text := fixture.Must(confine(cases, true))(t)
	for _, want := range cases {
		fixture.Contains(t, text, want)
	}
}

func TestWaysOutAreRefused(t *testing.T) {
	cases := map[string]string{
		"p = uintptr(unsafe.Pointer(&k))":       "makes a number",
		"_ = *(*int64)(unsafe.Pointer(&k))":     "beyond one of Go's variables",
		"_ = *(*uintptr)(unsafe.Pointer(&tls))": "reinterprets",
		"_ = *(*uintptr)(unsafe.Pointer(tls))":  "this pointer is unknown",
		"_ = **(**int8)(unsafe.Pointer(p))":     "pointers in the region",
		"_ = *(*[9000]int8)(unsafe.Pointer(p))": "beyond the guard",
		"_ = unsafe.Slice(&k, 9)":               "use of unsafe",
		"dropped(tls)":                          "libc.Xsystem",
		"p = __ccgo_fp(libc.Xfree)":             "no function of the engine",
	}
	_, err := confine(cases, true)
	for _, want := range cases {
		fixture.Fails(t, err, want)
	}
}
