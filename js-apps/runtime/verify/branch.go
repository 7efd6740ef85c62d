package main

import "golang.org/x/arch/x86/x86asm"

// comparison is what the flags were set by: the low bytes of two values. It is zero if that is
// not known.
type comparison struct {
	left, right value
	bytes       int
	// onlyEquality says that the flags tell no more than whether the two are equal.
	onlyEquality bool
}

// condition is that left+gap <= right, or with swapped that right+gap <= left.
type condition struct {
	signed, swapped bool
	gap             int64
}

func (c condition) negated() condition { return condition{c.signed, !c.swapped, 1 - c.gap} }

// orderedJumps has the condition under which each jump is taken.
var orderedJumps = map[x86asm.Op]condition{
	x86asm.JB: {gap: 1}, x86asm.JBE: {},
	x86asm.JA: {swapped: true, gap: 1}, x86asm.JAE: {swapped: true},
	x86asm.JL: {signed: true, gap: 1}, x86asm.JLE: {signed: true},
	x86asm.JG: {signed: true, swapped: true, gap: 1}, x86asm.JGE: {signed: true, swapped: true},
}

// assume narrows the compared values and their copies, on the path where a condition holds. This is
// how the analysis learns of Go's checks of indexes.
func (s *state) assume(c condition) {
	if s.flags.bytes == 0 || s.flags.onlyEquality {
		return
	}
	lesser, greater, extend := s.flags.left, s.flags.right, zeroExtend
	if c.swapped {
		lesser, greater = greater, lesser
	}
	if c.signed {
		extend = signExtend
	}
	if extend(lesser, s.flags.bytes) != lesser || extend(greater, s.flags.bytes) != greater {
		return // the bytes that were not compared matter
	}
	switch {
	case lesser.isNatural() && greater.isNatural(),
		c.signed && lesser.kind == number && greater.kind == number:
		s.narrow(lesser, ranged(number, lesser.low, min(lesser.high, greater.high-c.gap)))
		s.narrow(greater, ranged(number, max(greater.low, lesser.low+c.gap), greater.high))
	case c.signed:
	case greater.isNatural():
		s.narrow(lesser, ranged(number, 0, greater.high-c.gap))
	case greater.kind == globalWord && c.gap == 1:
		s.narrow(lesser, value{kind: tableIndex, global: greater.global})
	}
}

// narrow replaces a value in all its copies. An empty range means that no execution takes the path
// yet; it is followed all the same.
func (s *state) narrow(old, next value) {
	if old.origin.at == 0 || next.low > next.high {
		return
	}
	next.origin = old.origin
	s.update(func(v *value) {
		if v.origin.at == old.origin.at {
			*v = addConstant(next, v.origin.plus-old.origin.plus)
		}
	})
}
