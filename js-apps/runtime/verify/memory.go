package main

import "golang.org/x/arch/x86/x86asm"

// form is the way in which an engine keeps its addresses in the region.
type form string

const (
	maskedForm form = "masked" // by AND with the region's mask; any call may move the region
	wideForm   form = "wide"   // by offsets of 32 bits; the region stays where it is
)

// What package region promises. A test compares these with its own.
const (
	guardBytes      = 8 << 10 // on each side of a region
	minRegionBytes  = 1 << 20
	wideRegionBytes = 1 << 32

	// Offsets in the trusted state.
	baseField     = 0
	maskField     = 8
	firstWritable = 52
	libcField     = 80 // the end of the writable fields
	lastReadable  = 88
)

const (
	// stackGuardField is the field of Go's g that each function compares with its stack pointer.
	stackGuardField = 16
	// maxGlobalArrayBytes bounds how far an index reaches among Go's globals.
	maxGlobalArrayBytes = 64 << 10
)

// isInRegion reports whether the bytes at an address are in the region or its guards.
func (a *analysis) isInRegion(at value, bytes int64) bool {
	if a.program.form == wideForm {
		return at.isWithin(regionBase, -guardBytes, wideRegionBytes+guardBytes-bytes)
	}
	return at.isWithin(regionPointer, -guardBytes, guardBytes-bytes) ||
		at.isWithin(regionBase, -guardBytes, minRegionBytes-bytes)
}

// isInFrame reports whether the bytes at an address are among the function's variables or its
// arguments. Between those are the saved frame pointer and the return address.
func (a *analysis) isInFrame(s *state, at value, bytes int64) bool {
	return at.isWithin(stackAddress, s.registers[sp].low, -8-bytes) ||
		at.isWithin(stackAddress, 8, 8+a.function.argBytes-bytes)
}

func (a *analysis) mayWrite(s *state, at value, bytes int64) bool {
	return a.isInRegion(at, bytes) || a.isInFrame(s, at, bytes) ||
		at.isWithin(trustedState, firstWritable, libcField-bytes)
}

func (a *analysis) mayRead(s *state, at value, bytes int64) bool {
	return a.mayWrite(s, at, bytes) || at.isWithin(trustedState, 0, lastReadable+1-bytes) ||
		at.is(goroutine, stackGuardField) && bytes == 8 ||
		at.isWithin(globalAddress, at.low, at.low+maxGlobalArrayBytes-bytes) &&
			a.program.isLoaded(at.low, at.high+bytes)
}

// read returns operand k. Only as many of the value's bytes count as the operand has.
func (a *analysis) read(s *state, in *instruction, k int) value {
	switch operand := in.Args[k].(type) {
	case x86asm.Imm:
		return exactly(number, int64(operand))
	case x86asm.Reg:
		return s.register(operand)
	case x86asm.Mem:
		if v, ok := s.readTable(in, operand); ok {
			a.accesses[in.at] = true
			return v
		}
		return a.load(s, in, s.address(in, operand), int64(in.MemBytes))
	}
	return value{}
}

// write sets operand k.
func (a *analysis) write(s *state, in *instruction, k int, v value) {
	switch operand := in.Args[k].(type) {
	case x86asm.Reg:
		if _, bytes := locate(operand); bytes == 0 &&
			(operand < x86asm.X0 || operand > x86asm.X15) {
			a.refuse(in, "it writes a special register")
		}
		s.setRegister(operand, v)
	case x86asm.Mem:
		a.store(s, in, s.address(in, operand), int64(in.MemBytes), v)
	}
}

// readTable explains the two reads before a call through a table: of an element of a global slice,
// whose index was compared with the slice's length, and of that element's first word.
func (s *state) readTable(in *instruction, m x86asm.Mem) (value, bool) {
	if m.Segment != 0 || m.Disp%8 != 0 || in.AddrSize != 64 || in.MemBytes != 8 {
		return value{}, false
	}
	base, index := s.register(m.Base), s.register(m.Index)
	if base.kind == globalWord && m.Scale == 8 && index.global == base.global+8 &&
		index.is(tableIndex, -int64(int32(m.Disp))/8) {
		return value{kind: tableEntry}, true
	}
	return value{kind: entryCode}, base.kind == tableEntry && m.Index == 0 && m.Disp == 0
}

func (a *analysis) load(s *state, in *instruction, at value, bytes int64) value {
	a.accesses[in.at] = true
	switch {
	case bytes == 0 || !a.mayRead(s, at, bytes):
		a.refuse(in, "it may read outside the region")
	case at.isExact(stackAddress):
		return s.loadSlot(at.low, int(bytes))
	case bytes != 8:
	case at.is(trustedState, baseField):
		return value{kind: regionBase}
	case at.is(trustedState, maskField):
		return value{kind: regionMask}
	case at.is(trustedState, libcField):
		return value{kind: libcState}
	case at.isExact(globalAddress):
		return value{kind: globalWord, global: at.low}
	}
	return value{}
}

func (a *analysis) store(s *state, in *instruction, at value, bytes int64, v value) {
	a.accesses[in.at] = true
	if bytes == 0 || !a.mayWrite(s, at, bytes) {
		a.refuse(in, "it may write outside the region")
	} else if at.kind == stackAddress {
		s.storeSlot(at, bytes, v)
	}
}
