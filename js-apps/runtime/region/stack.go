package region

import (
	"reflect"

	"modernc.org/libc"
)

const (
	// MaxFrame bounds a function's frame. Every segment has that much beyond its room.
	MaxFrame = 4608
	// segmentBytes is the size of a segment, unless one alloca needs more.
	segmentBytes = 32 << 10
	// So many bytes of segments, or frames of libc, are worth caching.
	maxCachedBytes  = 512 << 10
	maxCachedFrames = 512
	// callsPerCheck is how far the goroutine's stack can grow unseen, in rounds of a recursion.
	callsPerCheck = 256
)

// stack has C's local variables. It is a bump allocator over segments, which are mapped when they
// are needed. The rewritten engine has this code in each function with a frame of n bytes:
//
//	bp := r.Top
//	if bp-r.Base >= r.Room { bp = r.Seek(0) }
//	r.Top = bp + n; r.Frames++
//	...
//	r.Top = bp; r.Frames--
//
// So a return may leave Top in an earlier segment than Base. The next call notices that. The plain
// engine takes its frames from libc instead. Both count the same frames.
//
// Invariant: all memory in use is below Top in its segment, or in earlier segments.
type stack struct {
	segments   []segment
	current    int
	stackBytes int // of all segments
	// goroutineBase is the use of the goroutine's stack at BeginCall.
	goroutineBase int
}

// segment is a part of the stack. A frame begins within room, which is opened page by page, so that
// Reset knows how much to wipe.
type segment struct {
	Span
	room uintptr
}

func (s segment) maxRoom() uintptr { return uintptr(s.Size) - MaxFrame }

// Depth returns the number of frames in use.
func (r *Region) Depth() int { return r.Frames + r.libc.StackSlots() }

// PushFrame returns a frame of n bytes for the host.
func (r *Region) PushFrame(n int) Span {
	if form == Plain {
		return Span{r.libc.Alloc(n), n}
	}
	r.Frames++
	return Span{r.Alloca(uint64(n)), n}
}

// PopFrame frees the last frame from PushFrame.
func (r *Region) PopFrame(frame Span) {
	if form == Plain {
		r.libc.Free(frame.Size)
		return
	}
	r.Frames--
	r.Top = frame.At
}

// Alloca returns n bytes, which are freed with the frame of the calling function.
//
//go:noinline
func (r *Region) Alloca(n uint64) uintptr {
	p, size := r.Top, uintptr(min(n, maxBytes)+15)&^15
	if used := p - r.Base; used >= r.Room || used+size >= r.Room {
		p = r.Seek(size)
	}
	r.Top = p + size
	return p
}

// Seek returns the first free offset with room for n bytes, and makes its segment the current one.
// It halts if the stack cannot grow.
//
//go:noinline
func (r *Region) Seek(n uintptr) uintptr {
	if r.Top == 0 {
		return r.advance(0, n)
	}
	k := r.current
	for r.Top-r.segments[k].At >= uintptr(r.segments[k].Size) {
		k--
	}
	end := r.Top - r.segments[k].At + n
	if end >= r.segments[k].maxRoom() {
		return r.advance(k+1, n)
	}
	r.useSegment(k, end)
	return r.Top
}

// advance returns the start of segment k, which is not in use, with room for n bytes.
func (r *Region) advance(k int, n uintptr) uintptr {
	if k == len(r.segments) || r.segments[k].maxRoom() <= n {
		r.freeSegmentsFrom(k)
		size := int(max(segmentBytes, n+16+MaxFrame))
		if !r.Host.MayUseStack(r.stackBytes + size) {
			r.Halt(TooDeep)
		}
		span, ok := r.Map(size)
		if !ok {
			r.Halt(NoMemory)
		}
		r.segments = append(r.segments, segment{Span: span})
		r.stackBytes += span.Size
	}
	r.useSegment(k, n)
	return r.Base
}

// useSegment makes segment k the current one, with room for more than n bytes.
func (r *Region) useSegment(k int, n uintptr) {
	s := &r.segments[k]
	s.room = min(max(s.room, roundUp(n+1, PageSize)), s.maxRoom())
	r.current, r.Base, r.Room = k, s.At, s.room
}

// freeSegmentsFrom frees segment k and all later ones.
func (r *Region) freeSegmentsFrom(k int) {
	for _, s := range r.segments[k:] {
		r.Unmap(s.Span)
		r.stackBytes -= s.Size
	}
	r.segments = r.segments[:k]
}

// HasLargeStack reports whether the stack has grown so far that Reset frees it.
func (r *Region) HasLargeStack() bool {
	if form == Plain {
		return reflect.ValueOf(r.Libc).Elem().FieldByName("stack").Len() > maxCachedFrames
	}
	return r.stackBytes > maxCachedBytes
}

// resetStack empties the stack, and wipes what was used of it.
func (r *Region) resetStack() {
	if r.HasLargeStack() {
		r.freeSegmentsFrom(0)
		r.libc.Close()
		r.libc = *libc.NewTLS()
	} else if form == Masked && len(r.segments) > 1 { // they could keep the region from shrinking
		r.freeSegmentsFrom(1)
	}
	for k := range r.segments {
		if s := &r.segments[k]; s.room > 0 {
			clear(r.Bytes(s.At, int(s.room)+MaxFrame))
			s.room = 0
		}
	}
	r.Top, r.Base, r.Room, r.Frames = 0, 0, 0, 0
}

// BeginCall notes how much of the goroutine's stack is not the engine's.
func (r *Region) BeginCall() { r.goroutineBase, r.Countdown = goroutineStackBytes(), callsPerCheck }

// CheckDepth halts a recursion that is too deep, or overdue: Go ends the process if a goroutine's
// stack overflows. Each cycle of calls in the rewritten engine, and each call of it by the host,
// counts Countdown down, and then comes here. The stack is measured, since frames differ in size.
//
//go:noinline
func (r *Region) CheckDepth() {
	r.Countdown = callsPerCheck
	r.HaltIfRequested()
	if !r.Host.MayUseStack(goroutineStackBytes() - r.goroutineBase) {
		r.Halt(TooDeep)
	}
}
