package cstack

import (
	"sync"
	"sync/atomic"
	"unsafe"

	"modernc.org/libc"
)

const (
	// MaxFrame bounds a function's frame. Every segment has that much beyond its room.
	MaxFrame = 4608
	// segmentBytes is the size of a segment, unless one alloca needs more.
	segmentBytes = 32 << 10
	// maxCachedBytes is the size of all segments that is worth caching.
	maxCachedBytes = 512 << 10
)

// Stack is a bump allocator over segments, which are allocated when they are needed and never move.
// The rewritten engine has this code in each function with a frame of n bytes:
//
//	bp := s.Top
//	if bp-s.Base >= s.Room { bp = s.Seek(0) }
//	s.Top = bp + n; s.Frames++
//	...
//	s.Top = bp; s.Frames--
//
// So a return may leave Top in an earlier segment than Base. The next call notices that.
//
// Invariant: all memory in use is below Top in its segment, or in earlier segments.
type Stack struct {
	tls libc.TLS // first, so that the engine finds the Stack at the address of its TLS

	Top        uintptr // the first free byte
	Base, Room uintptr // of segments[current]
	Frames     int     // in use, without those of libc

	// HaltRequested is read atomically in each round of each loop of the engine. The engine sets
	// Halted before it panics with a Halt.
	HaltRequested uint32
	Halted        bool

	segments []segment
	current  int
	bytes    uintptr // of all segments
}

// segment is memory of room+MaxFrame bytes. A frame begins within room, so its end is inside too.
type segment struct{ base, room uintptr }

// open has the TLS of every Stack that is not closed.
var open sync.Map

// New returns the TLS for the calls of one engine.
func New() *libc.TLS {
	s := &Stack{tls: *libc.NewTLS()}
	open.Store(&s.tls, nil)
	return &s.tls
}

func stackOf(tls *libc.TLS) *Stack { return (*Stack)(unsafe.Pointer(tls)) }

// MustOwn panics unless New made tls. The rewritten engine calls it for each new runtime, since it
// would write beyond the TLS of any other user of its module.
func MustOwn(tls *libc.TLS) {
	if _, ok := open.Load(tls); !ok {
		panic("this program has a second user of QuickJS: build it without the rewritten engine")
	}
}

// Close frees what New made.
func Close(tls *libc.TLS) {
	open.Delete(tls)
	stackOf(tls).freeFrom(0)
	tls.Close()
}

// Depth returns the number of frames in use.
func Depth(tls *libc.TLS) int { return stackOf(tls).Frames + tls.StackSlots() }

// RequestHalt makes the rewritten engine panic with Overdue in its next loop, or withdraws that
// request. Any goroutine may call it.
func RequestHalt(tls *libc.TLS, requested bool) {
	flag := uint32(0)
	if requested {
		flag = 1
	}
	atomic.StoreUint32(&stackOf(tls).HaltRequested, flag)
}

// IsHalted reports whether the engine has panicked with a Halt.
func IsHalted(tls *libc.TLS) bool { return stackOf(tls).Halted }

// IsLarge reports whether the stack has grown so far that it should be closed. It never shrinks.
func IsLarge(tls *libc.TLS) bool {
	return stackOf(tls).bytes > maxCachedBytes || hasManyFrames(tls)
}

// Alloca returns n bytes, which are freed with the frame of the calling function.
func Alloca(tls *libc.TLS, n uint64) uintptr {
	s, size := stackOf(tls), uintptr(n+15)&^15
	p := s.Top
	if used := p - s.Base; used >= s.Room || used+size >= s.Room {
		p = s.Seek(size)
	}
	s.Top = p + size
	return p
}

// Seek returns the first free address with room for n bytes, and makes its segment the current one.
// Like libc it panics if there is no memory.
func (s *Stack) Seek(n uintptr) uintptr {
	if len(s.segments) == 0 {
		return s.advance(0, n)
	}
	k := s.current
	for s.Top-s.segments[k].base >= s.segments[k].room+MaxFrame {
		k--
	}
	if s.Top-s.segments[k].base+n >= s.segments[k].room {
		return s.advance(k+1, n)
	}
	s.use(k)
	return s.Top
}

// advance returns the start of segment k, which is not in use, with room for n bytes.
func (s *Stack) advance(k int, n uintptr) uintptr {
	if k == len(s.segments) || s.segments[k].room <= n {
		s.freeFrom(k)
		size := max(segmentBytes, n+16+MaxFrame)
		base := libc.Xmalloc(&s.tls, libc.Tsize_t(size))
		if base == 0 {
			panic("no memory for the JavaScript engine's stack")
		}
		s.segments = append(s.segments, segment{base, size - MaxFrame})
		s.bytes += size
	}
	s.use(k)
	return s.Base
}

func (s *Stack) use(k int) { s.current, s.Base, s.Room = k, s.segments[k].base, s.segments[k].room }

// freeFrom frees segment k and all later ones.
func (s *Stack) freeFrom(k int) {
	for _, seg := range s.segments[k:] {
		libc.Xfree(&s.tls, seg.base)
		s.bytes -= seg.room + MaxFrame
	}
	s.segments = s.segments[:k]
}
