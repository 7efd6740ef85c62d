package main

import (
	"cmp"
	"slices"

	"golang.org/x/arch/x86/x86asm"
)

// Indexes of the registers that have a role.
const (
	ax, cx, dx, bx, sp, bp, si, di = 0, 1, 2, 3, 4, 5, 6, 7
	r14                            = 14
)

// state is what is known before an instruction, on every path to it.
type state struct {
	registers [16]value
	slots     []slot // in the order of their offsets
	flags     comparison
}

// slot is a value in Go's stack. With fewer than 8 bytes it is zero-extended.
type slot struct {
	offset int64 // from the stack pointer at the function's entry
	bytes  int
	value  value
}

func (s *state) clone() *state {
	return &state{s.registers, slices.Clone(s.slots), s.flags}
}

// merge keeps what is also true of another path, and reports whether anything was lost.
func (s *state) merge(other *state, widen bool) (changed bool) {
	for k, old := range s.registers {
		s.registers[k] = join(old, other.registers[k], widen)
		changed = changed || s.registers[k] != old
	}
	kept := s.slots[:0]
	for _, old := range s.slots {
		v := join(old.value, other.loadSlot(old.offset, old.bytes), widen)
		changed = changed || v != old.value
		if v != (value{}) {
			kept = append(kept, slot{old.offset, old.bytes, v})
		}
	}
	s.slots = kept
	if s.flags != other.flags && s.flags != (comparison{}) {
		s.flags, changed = comparison{}, true
	}
	return changed
}

// update calls f for every value in registers and slots.
func (s *state) update(f func(*value)) {
	for k := range s.registers {
		f(&s.registers[k])
	}
	for k := range s.slots {
		f(&s.slots[k].value)
	}
}

func (s *state) findSlot(offset int64) (int, bool) {
	return slices.BinarySearchFunc(s.slots, offset, func(x slot, offset int64) int {
		return cmp.Compare(x.offset, offset)
	})
}

func (s *state) loadSlot(offset int64, bytes int) value {
	if k, ok := s.findSlot(offset); ok && s.slots[k].bytes >= bytes {
		return zeroExtend(s.slots[k].value, bytes)
	}
	return value{}
}

// storeSlot writes bytes at an address in the stack, which may be known only as a range.
func (s *state) storeSlot(at value, bytes int64, v value) {
	s.slots = slices.DeleteFunc(s.slots, func(x slot) bool {
		return x.offset < at.high+bytes && x.offset+int64(x.bytes) > at.low
	})
	if at.low == at.high && bytes <= 8 && v != (value{}) {
		k, _ := s.findSlot(at.low)
		s.slots = slices.Insert(s.slots, k, slot{at.low, int(bytes), zeroExtend(v, int(bytes))})
	}
}

// locate returns the general register of which an operand is a part, and the size of that part. It
// is 0 for all other operands.
func locate(operand x86asm.Arg) (index, bytes int) {
	switch r, _ := operand.(x86asm.Reg); {
	case r >= x86asm.AL && r <= x86asm.BL:
		return int(r - x86asm.AL), 1
	case r >= x86asm.AH && r <= x86asm.R15B:
		return int(r - x86asm.AH), 1
	case r >= x86asm.AX && r <= x86asm.R15:
		return int(r-x86asm.AX) % 16, 2 << ((r - x86asm.AX) / 16)
	}
	return 0, 0
}

// register returns the whole register whose low bytes are r.
func (s *state) register(r x86asm.Reg) value {
	index, bytes := locate(r)
	if bytes == 0 || r >= x86asm.AH && r <= x86asm.BH {
		return value{}
	}
	return s.registers[index]
}

func (s *state) setRegister(r x86asm.Reg, v value) {
	switch index, bytes := locate(r); bytes {
	case 1, 2: // the other bytes stay
		s.registers[index] = value{}
	case 4, 8:
		s.registers[index] = zeroExtend(v, bytes)
	}
}

// markOrigin gives the value in a register an origin, unless it has one.
func (s *state) markOrigin(operand x86asm.Arg, at int64) {
	index, bytes := locate(operand)
	if bytes == 0 || s.registers[index].origin.at != 0 {
		return
	}
	forget := func(v *value) { // what an earlier round of a loop has marked is another value
		if v.origin.at == at {
			v.origin = origin{}
		}
	}
	s.update(forget)
	forget(&s.flags.left)
	forget(&s.flags.right)
	s.registers[index].origin = origin{at: at}
}

// address returns the address of a memory operand.
func (s *state) address(in *instruction, m x86asm.Mem) value {
	v := exactly(number, int64(int32(m.Disp)))
	switch {
	case m.Segment != 0 || in.AddrSize != 64:
		return value{}
	case m.Base == x86asm.RIP:
		v = add(v, exactly(globalAddress, in.next))
	case m.Base != 0:
		v = addConstant(s.register(m.Base), v.low)
	}
	if m.Index != 0 {
		v = add(v, multiply(s.register(m.Index), int64(m.Scale)))
	}
	return v
}
