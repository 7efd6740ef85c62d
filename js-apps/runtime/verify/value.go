package main

import "math"

// kind says what a value is derived from.
type kind uint8

const (
	unknown kind = iota
	number

	// A range is added to each of these.
	maskedOffset  // anything AND the region's mask
	regionBase    // the address of the region
	regionPointer // regionBase plus maskedOffset
	stackAddress  // the stack pointer at the function's entry
	globalAddress // the address at which the program is loaded
	trustedState  // the address of the Region that the function was given
	goroutine     // the address of Go's g
	tableIndex    // a number below the content of a global

	regionMask
	libcState
	globalWord // the content of a global
	tableEntry // an element of a global slice
	entryCode  // the address of that element's code
)

// value is what is known of 64 bits: they are the kind's own value plus a number from low to high.
type value struct {
	kind      kind
	low, high int64
	global    int64 // the address, for tableIndex and globalWord
	origin    origin
}

// origin relates the copies of one value, so that a comparison tells about them all. Each is what
// the instruction at an address last read, plus a constant. The zero origin relates nothing.
type origin struct{ at, plus int64 }

// maxMagnitude bounds all ranges, so that their arithmetic cannot overflow.
const maxMagnitude = 1 << 40

func ranged(k kind, low, high int64) value {
	if low < -maxMagnitude || high > maxMagnitude {
		return value{}
	}
	return value{kind: k, low: low, high: high}
}

func exactly(k kind, n int64) value { return ranged(k, n, n) }

func (v value) is(k kind, n int64) bool { return v.kind == k && v.low == n && v.high == n }

func (v value) isExact(k kind) bool { return v.is(k, v.low) }

func (v value) isWithin(k kind, low, high int64) bool {
	return v.kind == k && v.low >= low && v.high <= high
}

func (v value) isNatural() bool { return v.isWithin(number, 0, maxMagnitude) }

func (k kind) hasRange() bool { return k >= number && k <= tableIndex }

func add(a, b value) value {
	if a.kind > b.kind {
		a, b = b, a
	}
	switch {
	case a.kind == number && b.kind.hasRange():
		sum := ranged(b.kind, a.low+b.low, a.high+b.high)
		sum.global = b.global
		return sum
	case a.kind == maskedOffset && b.kind == regionBase:
		return ranged(regionPointer, a.low+b.low, a.high+b.high)
	}
	return value{}
}

// addConstant is add that keeps the origin.
func addConstant(v value, n int64) value {
	sum := add(v, exactly(number, n))
	if v.origin.at != 0 {
		sum.origin = origin{v.origin.at, v.origin.plus + n}
	}
	return sum
}

func multiply(v value, factor int64) value {
	const maxFactor = 1 << 20
	switch {
	case factor == 1:
		return v
	case v.kind != number || factor < -maxFactor || factor > maxFactor:
		return value{}
	}
	return ranged(number, min(v.low*factor, v.high*factor), max(v.low*factor, v.high*factor))
}

func and(a, b value) value {
	switch {
	case a.kind == regionMask || b.kind == regionMask:
		return value{kind: maskedOffset}
	case a.isNatural() && (!b.isNatural() || a.high < b.high):
		return ranged(number, 0, a.high)
	case b.isNatural():
		return ranged(number, 0, b.high)
	}
	return value{}
}

func shiftRight(v value, bits int64) value {
	if v.isNatural() {
		return ranged(number, v.low>>bits, v.high>>bits)
	}
	return ranged(number, 0, int64(min(uint64(math.MaxUint64)>>bits, math.MaxInt64)))
}

// zeroExtend returns the low bytes of a value as an unsigned number.
func zeroExtend(v value, bytes int) value {
	largest := int64(1)<<(8*bytes) - 1
	switch {
	case bytes == 8 || v.isWithin(number, 0, largest):
		return v
	case v.is(maskedOffset, 0): // fewer bits cannot make it larger
		return value{kind: maskedOffset}
	case v.isExact(number):
		return exactly(number, v.low&largest)
	}
	return ranged(number, 0, largest)
}

// signExtend returns the low bytes of a value as a signed number.
func signExtend(v value, bytes int) value {
	largest := int64(1)<<(8*bytes-1) - 1
	if bytes == 8 || v.isWithin(number, -largest-1, largest) {
		return v
	}
	return ranged(number, -largest-1, largest)
}

// maxExactRounds is the length of the longest loop whose counter keeps its exact range. The
// compiler checks no index that such a counter bounds.
const maxExactRounds = 16

// join returns what is true of both values. With widen a range that grows takes a large step, so
// that the analysis of a loop ends.
func join(old, next value, widen bool) (v value) {
	if old.kind == next.kind && old.global == next.global {
		v = value{kind: old.kind, low: min(old.low, next.low), high: max(old.high, next.high)}
		v.global = old.global
	}
	switch {
	case v.low == old.low && v.high == old.high, v.kind.hasRange() && !widen:
	case v.kind == number && v.high-v.low <= maxExactRounds:
	case v.isWithin(number, 0, math.MaxInt32):
		v = ranged(number, 0, math.MaxInt32)
	case v.isWithin(number, 0, math.MaxUint32):
		v = ranged(number, 0, math.MaxUint32)
	default:
		v = value{}
	}
	if old.origin == next.origin {
		v.origin = old.origin
	}
	return v
}
