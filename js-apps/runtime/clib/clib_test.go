//go:build linux && amd64

package clib

import (
	"math"
	"testing"

	"concordat/js-apps/runtime/region"
	"concordat/tests/fixture"
)

// The places of the tests' data in a masked region.
const (
	textAt   = region.Guard
	listAt   = 1 << 16
	resultAt = 1 << 17
	formatAt = 1 << 18
)

func newRegion(t testing.TB) *region.Region {
	region.Install(region.Masked, "a/b/c", textAt+8, textAt+8)
	r := region.New(region.Host{})
	t.Cleanup(r.Close)
	return r
}

// haltOf returns why f has halted, or nil.
func haltOf(f func()) (cause any) {
	defer func() { cause = recover() }()
	f()
	return nil
}

func format(r *region.Region, room uint64, format string, args ...int64) (string, int32) {
	copy(r.Bytes(formatAt, len(format)+1), format+"\x00")
	copy(region.Slice[int64](r, listAt, len(args)), args)
	n := Snprintf(r, resultAt, room, formatAt, listAt)
	return string(r.Text(resultAt, math.MaxInt)), n
}

func TestFormatsAreThoseOfC(t *testing.T) {
	r := newRegion(t)
	for _, c := range []struct {
		format, want string
		args         []int64
	}{
		{"%d %u %ld%%", "-1 4294967295 -9223372036854775808%", []int64{1<<32 - 1, -1, math.MinInt64}},
		{"%+07d %+07d %0*d|%4d", "+000012 -000012 -0005|  -5", []int64{12, -12, 5, -5, -5}},
		{`\u%04x %c`, `\u00e9 x`, []int64{0xe9, 'x'}},
		{"'%s' %.3s %.*s %s", "'a/b/c' a/b a (null)", []int64{textAt, textAt, 1, textAt, 0}},
	} {
		for _, room := range []int{1, 4, len(c.want), 99} {
			got, n := format(r, uint64(room), c.format, c.args...)
			fixture.Equal(t, got, c.want[:min(room-1, len(c.want))])
			fixture.Equal(t, int(n), len(c.want))
		}
	}
	for _, unknown := range []string{"%n", "%", "%999d", "%p", "%.*"} {
		fixture.Equal[any](t, haltOf(func() { format(r, 9, unknown) }), region.Damaged, unknown)
	}
}

func FuzzFormat(f *testing.F) {
	f.Add("%0*d%.*s", int64(3), int64(textAt))
	r := newRegion(f)
	f.Fuzz(func(t *testing.T, text string, a, b int64) {
		cause := haltOf(func() { format(r, 8, text, a, b, a, b) })
		if cause != nil && cause != region.Damaged || *region.At[uint64](r, resultAt+8) != 0 {
			t.Fatal(cause)
		}
	})
}

func TestTextsAndMemory(t *testing.T) {
	r := newRegion(t)
	fixture.SlicesEqual(t, []uintptr{
		Strchr(r, textAt, '/'), Strrchr(r, textAt, '/'),
		Strchr(r, textAt, 0), Strchr(r, textAt, 'x'),
	}, []uintptr{textAt + 1, textAt + 3, textAt + 5, 0})
	Memset(r, resultAt, 'x', 9000)
	Memmove(r, resultAt, textAt, 5)
	fixture.Equal(t, Strlen(r, resultAt), 9000)
	fixture.Equal(t, Memcmp(r, textAt, resultAt, 5), 0)
	fixture.Equal(t, Strcmp(r, textAt, resultAt), -1)
}

func TestLengthsAreCheckedAndWorkCanBeHalted(t *testing.T) {
	r := newRegion(t)
	for name, call := range map[string]func(n uint64){
		"memmove":  func(n uint64) { Memmove(r, resultAt, textAt, n) },
		"memset":   func(n uint64) { Memset(r, resultAt, 1, n) },
		"memcmp":   func(n uint64) { Memcmp(r, resultAt, textAt, n) },
		"memchr":   func(n uint64) { Memchr(r, resultAt, 1, n) },
		"snprintf": func(n uint64) { format(r, n, "") },
	} {
		for _, n := range []uint64{uint64(r.Mask) + 2 - resultAt, math.MaxUint64} {
			fixture.Equal[any](t, haltOf(func() { call(n) }), region.Damaged, name, n)
		}
		r.RequestHalt(true)
		fixture.Equal[any](t, haltOf(func() { call(1) }), region.Overdue, name)
		r.RequestHalt(false)
	}
}
