// Package clib is the part of C's library that the rewritten engine needs for memory, texts and
// time. It has no files, processes or threads, and trusts no argument but the region.
//
// Functions whose work depends on a length test the request to halt first. None is inlined, so that
// the verifier of the engine's machine code sees a call.
package clib

import (
	"bytes"
	"math"

	"concordat/js-apps/runtime/region"
)

// Memmove is memmove and memcpy.
//
//go:noinline
func Memmove(r *region.Region, to, from uintptr, n uint64) uintptr {
	r.HaltIfRequested()
	copy(r.Bytes(to, int(n)), r.Bytes(from, int(n)))
	return to
}

// Memset is memset.
//
//go:noinline
func Memset(r *region.Region, p uintptr, c int32, n uint64) uintptr {
	r.HaltIfRequested()
	if memory := r.Bytes(p, int(n)); c == 0 {
		clear(memory)
	} else if n > 0 {
		memory[0] = byte(c)
		for done := 1; done < len(memory); done *= 2 {
			copy(memory[done:], memory[:done])
		}
	}
	return p
}

// Memcmp is memcmp.
//
//go:noinline
func Memcmp(r *region.Region, a, b uintptr, n uint64) int32 {
	r.HaltIfRequested()
	return int32(bytes.Compare(r.Bytes(a, int(n)), r.Bytes(b, int(n))))
}

// Memchr is memchr.
//
//go:noinline
func Memchr(r *region.Region, p uintptr, c int32, n uint64) uintptr {
	r.HaltIfRequested()
	return pointerAt(p, bytes.IndexByte(r.Bytes(p, int(n)), byte(c)))
}

// pointerAt turns the result of a search from p into a pointer, or into null.
func pointerAt(p uintptr, index int) uintptr {
	if index < 0 {
		return 0
	}
	return p + uintptr(index)
}

func wholeText(r *region.Region, p uintptr) []byte {
	r.HaltIfRequested()
	return r.Text(p, math.MaxInt)
}

// Strlen is strlen.
//
//go:noinline
func Strlen(r *region.Region, p uintptr) uint64 { return uint64(len(wholeText(r, p))) }

// Strcmp is strcmp.
//
//go:noinline
func Strcmp(r *region.Region, a, b uintptr) int32 {
	return int32(bytes.Compare(wholeText(r, a), wholeText(r, b)))
}

// Strchr is strchr.
//
//go:noinline
func Strchr(r *region.Region, p uintptr, c int32) uintptr { return Memchr(r, p, c, Strlen(r, p)+1) }

// Strrchr is strrchr.
//
//go:noinline
func Strrchr(r *region.Region, p uintptr, c int32) uintptr {
	return pointerAt(p, bytes.LastIndexByte(r.Bytes(p, int(Strlen(r, p))+1), byte(c)))
}

// Modf is modf.
//
//go:noinline
func Modf(r *region.Region, x float64, p uintptr) float64 {
	whole, fraction := math.Modf(x)
	*region.At[float64](r, p) = whole
	if math.IsInf(x, 0) {
		return math.Copysign(0, x)
	}
	return fraction
}

// Gettimeofday reads the clock of the region's host, to the millisecond that scripts get.
//
//go:noinline
func Gettimeofday(r *region.Region, p, _ uintptr) int32 {
	now := r.Host.Now().UnixMilli()
	*region.At[[2]int64](r, p) = [2]int64{now / 1000, now % 1000 * 1000}
	return 0
}

// Localtime is localtime_r, of whose result the engine reads only the distance from UTC. That is 0.
//
//go:noinline
func Localtime(r *region.Region, _, result uintptr) uintptr {
	const resultBytes = 56
	clear(r.Bytes(result, resultBytes))
	return result
}
