package runtime

import (
	"unsafe"

	"concordat/js-apps/runtime/image"
)

// An engine's memory is never on the Go heap: the engine calculates with plain addresses, and the
// collector cannot see its references.

// ptrAt returns the memory at an address, with the engine's own layout as its type.
func ptrAt[T any](addr uintptr) *T { return (*T)(unsafe.Add(nil, addr)) }

// bytesAt returns the memory [addr, addr+n).
func bytesAt(addr uintptr, n int) []byte {
	return unsafe.Slice((*byte)(unsafe.Add(nil, addr)), n)
}

// memoryMapping is one sequence of anonymous pages. mapMemory makes one.
type memoryMapping struct {
	mem  []byte
	base uintptr
}

// pageSize is the unit of mappings; sizes are rounded up to it.
const pageSize = image.PageSize

func roundUp(n, unit int) int { return (n + unit - 1) / unit * unit }

// static is memory for constants that the engine gets (class definitions, C strings). It is filled
// during package initialisation and never freed.
var static = newStatic()

type staticMemory struct {
	m    memoryMapping
	used int
}

// staticBytes bounds the static memory.
const staticBytes = 64 << 10

func newStatic() *staticMemory {
	m, err := mapMemory(staticBytes)
	if err != nil {
		panic("no memory for the JavaScript engine's constants: " + err.Error())
	}
	return &staticMemory{m: m}
}

// alloc returns the address of n zero bytes, aligned to 8.
func (s *staticMemory) alloc(n int) uintptr {
	s.used = roundUp(s.used, 8)
	addr := s.m.base + uintptr(s.used)
	s.used += n
	if s.used > len(s.m.mem) {
		panic("staticBytes is too small")
	}
	return addr
}

// allocCString stores s and a NUL.
func (s *staticMemory) allocCString(text string) uintptr {
	addr := s.alloc(len(text) + 1)
	copy(bytesAt(addr, len(text)), text)
	return addr
}
