// Package region has the memory to which one JavaScript engine is confined, and the state that the
// engine must not be able to forge. Every access of the host to an engine's memory goes through it.
//
// The rewritten engine's pointers are offsets. Each of its accesses is at Mem + offset&Mask, plus a
// constant below Guard. No function here trusts an offset, a length or the content of a region.
// Only a Span is trusted, since it comes from Map and is kept in Go's memory.
//
// The plain engine has the same functions, over all addresses of the process: it is not confined.
//
// A Region is used by one goroutine at a time, except where a method says otherwise.
package region

import (
	"crypto/rand"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"modernc.org/libc"
)

// Form says how the engine of a program is confined.
type Form string

// The forms of the engine.
const (
	// Plain is the engine as it was translated, with raw pointers.
	Plain Form = "plain"
	// Masked has a region whose size is a power of two, and which grows by moving. No access can
	// fault, so this form suits an enclave.
	Masked Form = "masked"
	// Wide has offsets of 32 bits into reserved addresses. An access to unused pages faults.
	Wide Form = "wide"
)

// Install sets these while the rewritten engine is initialised.
var (
	form = Plain
	// handleOffset is the distance from a Region to its Handle.
	handleOffset = unsafe.Offsetof(Region{}.libc)
)

// LinkedForm returns the form of the engine in this program.
func LinkedForm() Form { return form }

// Halt is the value with which the engine panics when it must not go on. A panic of Go needs no
// signal, so it can be recovered in an enclave too. The engine's heap is then of no use.
type Halt string

// The causes of a Halt.
const (
	Overdue  Halt = "overdue" // after RequestHalt
	Aborted  Halt = "abort()" // QuickJS has found its own state broken
	Damaged  Halt = "the engine's memory is damaged"
	TooDeep  Halt = "a stack is beyond its limit"
	NoMemory Halt = "no memory for the stack"
)

// Host is what a region asks of the isolate that has it.
type Host struct {
	// Owner is the isolate, which callbacks of the engine find here.
	Owner any
	// MayMove reports whether a masked region may take a second memory of so many bytes.
	MayMove func(bytes int) bool
	// MayUseStack reports whether the C stack, or the goroutine's, may have so many bytes.
	MayUseStack func(bytes int) bool
	// Now is the engine's clock.
	Now func() time.Time
}

// Region is the memory and the trusted state of one engine. The fields before Host are for the
// rewritten engine, and the verifier of its machine code knows their offsets.
type Region struct {
	Mem           unsafe.Pointer
	Mask          uintptr
	Key0, Key1    uint64  // of the engine's hashes
	Base, Room    uintptr // of the C stack's current segment
	HaltRequested uint32  // is read atomically in each round of each loop

	// The engine writes only these four.
	Halted    bool    // is set before a panic with a Halt
	Top       uintptr // the first free byte of the C stack
	Frames    int     // of the C stack
	Countdown int     // the calls until CheckDepth

	Libc *libc.TLS // for libc's arithmetic
	// RareAreStale makes the masked engine call RestoreRare before it reads a rare constant.
	RareAreStale bool

	Host Host
	space
	stack
	libc libc.TLS
}

// handles has the Handle of every Region that is not closed.
var handles sync.Map

// New makes a region that has the constants. It returns nil if there is no memory, or the limit is
// reached.
func New(host Host) *Region {
	r := &Region{Host: host, libc: *libc.NewTLS(), Key0: drawKey(), Key1: drawKey() | 1}
	r.Libc = &r.libc
	handles.Store(r.Handle(), nil)
	if !countNew() {
		r.Close()
		return nil
	}
	hasMemory := r.reserve()
	if lacksMemory.Store(!hasMemory); !hasMemory {
		r.Close()
		return nil
	}
	r.BeginCall()
	return r
}

func drawKey() uint64 {
	var key [8]byte
	_, _ = rand.Read(key[:]) // it never fails
	return binary.LittleEndian.Uint64(key[:])
}

// Close frees the region. With the plain engine, each Span must have been unmapped before.
func (r *Region) Close() {
	if _, wasOpen := handles.LoadAndDelete(r.Handle()); wasOpen {
		openRegions.Add(-1)
	}
	r.release()
	r.libc.Close()
}

// Handle returns the first argument of the engine's functions. For the rewritten engine it is the
// Region itself, under the type that the plain engine has there.
func (r *Region) Handle() *libc.TLS {
	return (*libc.TLS)(unsafe.Add(unsafe.Pointer(r), handleOffset))
}

// Of returns the Region of a Handle. A handle is only ever in Go's variables.
func Of(handle *libc.TLS) *Region {
	return (*Region)(unsafe.Add(unsafe.Pointer(handle), -int(handleOffset)))
}

// MustOwn panics unless its argument is a Handle. The rewritten engine calls it for each new
// runtime, since it would misread the TLS of any other user of its module.
//
//go:noinline
func MustOwn(handle *libc.TLS) {
	if _, ok := handles.Load(handle); !ok {
		panic("this program has a second user of QuickJS: build it without the rewritten engine")
	}
}

// RequestHalt makes the rewritten engine panic with Overdue in its next loop, or withdraws that
// request. Any goroutine may call it.
func (r *Region) RequestHalt(requested bool) {
	flag := uint32(0)
	if requested {
		flag = 1
	}
	atomic.StoreUint32(&r.HaltRequested, flag)
}

// HaltIfRequested does what RequestHalt has asked for.
func (r *Region) HaltIfRequested() {
	if atomic.LoadUint32(&r.HaltRequested) != 0 {
		r.Halt(Overdue)
	}
}

// Halt leaves the engine wherever it is.
func (r *Region) Halt(cause Halt) {
	r.Halted = true
	panic(cause)
}
