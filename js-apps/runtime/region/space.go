package region

import (
	"cmp"
	"math/bits"
	"slices"
	"sync"
	"unsafe"
)

// A region begins with Guard unused bytes, for null pointers, and the constants. The spans from Map
// follow. Its last Guard bytes are unused too, so that an address may be masked before a constant
// is added to it.

const (
	// Guard bytes before and after a region belong to it.
	Guard = 8192
	// PageSize is the unit of Map.
	PageSize = 4096

	// minBytes is the first size of a masked region, and maxBytes bounds both forms.
	minBytes = 2 << 20
	maxBytes = 4 << 30
	// A masked region of up to maxKeptBytes keeps its size for as long as each call needs it.
	maxKeptBytes = 8 << 20
)

// Span is a sequence of pages from Map.
type Span struct {
	At   uintptr
	Size int
}

// End returns the offset after the span.
func (s Span) End() uintptr { return s.At + uintptr(s.Size) }

// access is what may be done with pages.
type access int

const (
	noAccess access = iota
	readOnly
	readWrite
)

// space says which parts of a region are in use.
type space struct {
	extent  uintptr // bounds Bytes
	top     uintptr // the end of the last span
	peak    uintptr // of top, since the last Reset
	free    []Span  // below top, in order
	mapping []byte  // the region with its guards

	moving   sync.Mutex // held to change Mem and Mask, and by ClearCounter
	moves    int
	views    int
	isViewed bool     // a view points into mapping
	retired  [][]byte // earlier mappings into which views point
}

func roundUp(n, unit uintptr) uintptr { return (n + unit - 1) / unit * unit }

// reserve gives a new region its memory and its constants.
func (r *Region) reserve() bool {
	switch form {
	case Plain:
		r.Mask, r.extent = ^uintptr(0), ^uintptr(0)
		return true
	case Masked:
		if !r.moveTo(minBytes) {
			return false
		}
	case Wide:
		if r.mapping = mapPages(maxBytes+2*Guard, noAccess); r.mapping == nil {
			return false
		}
		r.Mem, r.Mask = unsafe.Pointer(&r.mapping[Guard]), maxBytes-1
	}
	r.setTop(Guard)
	span, ok := r.Map(len(finalConstants()))
	if !ok {
		return false
	}
	copy(r.Pages(span), finalConstants())
	return form == Masked || protectPages(r.Pages(span), readOnly)
}

// release frees all memory.
func (r *Region) release() {
	r.freeRetired()
	if r.mapping != nil {
		unmapPages(r.mapping)
	}
	r.mapping, r.Mem, r.Mask, r.extent = nil, nil, 0, 0
}

// Pages returns the memory of a span, like Bytes.
func (r *Region) Pages(s Span) []byte { return r.Bytes(s.At, s.Size) }

// Map returns at least n bytes. They have no data of earlier spans, but a damaged engine may have
// written to them.
func (r *Region) Map(n int) (_ Span, ok bool) {
	n = int(roundUp(uintptr(n), PageSize))
	if form == Plain {
		pages := mapPages(n, readWrite)
		return Span{uintptr(unsafe.Pointer(unsafe.SliceData(pages))), len(pages)}, pages != nil
	}
	s, ok := r.take(n)
	if ok && form == Wide && !protectPages(r.Pages(s), readWrite) {
		r.giveBack(s)
		return Span{}, false
	}
	return s, ok
}

// take finds the first free place for n bytes.
func (r *Region) take(n int) (_ Span, ok bool) {
	if k := slices.IndexFunc(r.free, func(s Span) bool { return s.Size >= n }); k >= 0 {
		s := Span{r.free[k].At, n}
		if r.free[k] = (Span{s.End(), r.free[k].Size - n}); r.free[k].Size == 0 {
			r.free = slices.Delete(r.free, k, k+1)
		}
		return s, true
	}
	if uintptr(n) > maxBytes-Guard-r.top {
		return Span{}, false
	}
	s := Span{r.top, n}
	if size := sizeFor(s.End()); size > r.Mask+1 && !(r.Host.MayMove(int(size)) && r.moveTo(size)) {
		return Span{}, false
	}
	r.setTop(s.End())
	return s, true
}

func (r *Region) setTop(top uintptr) {
	r.top, r.peak = top, max(r.peak, top)
	if form == Wide {
		r.extent = top
	}
}

// Unmap wipes a span and takes it back. The zero Span is ignored.
func (r *Region) Unmap(s Span) {
	switch {
	case s.Size == 0:
		return
	case form == Plain:
		unmapPages(r.Pages(s))
		return
	case form == Masked || !discardPages(r.Pages(s)):
		clear(r.Pages(s))
	}
	r.giveBack(s)
}

// giveBack adds a span to the free ones, and joins it with its neighbours.
func (r *Region) giveBack(s Span) {
	k := r.freeSpansBefore(s.At)
	if k < len(r.free) && r.free[k].At == s.End() {
		s.Size += r.free[k].Size
		r.free = slices.Delete(r.free, k, k+1)
	}
	if k > 0 && r.free[k-1].End() == s.At {
		k--
		s = Span{r.free[k].At, r.free[k].Size + s.Size}
		r.free = slices.Delete(r.free, k, k+1)
	}
	if s.End() == r.top {
		r.setTop(s.At)
	} else {
		r.free = slices.Insert(r.free, k, s)
	}
}

// freeSpansBefore counts the free spans that begin below an offset.
func (r *Region) freeSpansBefore(p uintptr) int {
	k, _ := slices.BinarySearchFunc(r.free, p, func(s Span, p uintptr) int {
		return cmp.Compare(s.At, p)
	})
	return k
}

// isMapped reports whether all of s lies in spans that the host has from Map.
func (r *Region) isMapped(s Span) bool {
	k := r.freeSpansBefore(s.End())
	return s.At >= roundUp(constants.used, PageSize) && s.End() <= r.top &&
		(k == 0 || r.free[k-1].End() <= s.At)
}

// Revoke makes every access to a span of the plain engine a fault. Any goroutine may call it.
func (r *Region) Revoke(s Span) {
	if s.Size > 0 {
		protectPages(r.Pages(s), noAccess)
	}
}

// sizeFor returns the size of a masked region whose spans end at top.
func sizeFor(top uintptr) uintptr {
	return max(minBytes, uintptr(1)<<bits.Len(uint(top+Guard-1)))
}

// largeMove lets one large region of the process exist twice at a time. No script is charged for
// that.
var largeMove sync.Mutex

// FreedByMove returns the bytes that a script need not count beside its next region.
func (r *Region) FreedByMove() int {
	if r.isViewed || r.extent < maxKeptBytes {
		return 0
	}
	return int(r.extent)
}

// moveTo copies a masked region to new memory. The old one is freed at once, unless it is viewed.
func (r *Region) moveTo(size uintptr) bool {
	if size > maxKeptBytes {
		largeMove.Lock()
		defer largeMove.Unlock()
	}
	old, mapping := r.mapping, mapPages(int(size)+2*Guard, readWrite)
	if mapping == nil {
		return false
	}
	copy(mapping[Guard:], r.Bytes(0, int(r.top)))
	r.moving.Lock()
	r.mapping, r.Mem, r.Mask, r.extent = mapping, unsafe.Pointer(&mapping[Guard]), size-1, size
	r.moving.Unlock()
	r.moves++
	if r.isViewed {
		r.retired, r.isViewed = append(r.retired, old), false
	} else if old != nil {
		unmapPages(old)
	}
	return true
}

// Moves counts how often the region has moved.
func (r *Region) Moves() int { return r.moves }

// Move moves a masked region without need. Tests find stale pointers with it.
func (r *Region) Move() {
	if form == Masked {
		r.moveTo(r.extent)
	}
}

func (r *Region) freeRetired() {
	for _, mapping := range r.retired {
		unmapPages(mapping)
	}
	r.retired = nil
}

// HeldBytes returns the size of a masked region, and of the earlier ones that views still need. It
// is 0 for the other forms, in which only spans take memory.
func (r *Region) HeldBytes() (n int) {
	if form != Masked {
		return 0
	}
	for _, mapping := range r.retired {
		n += len(mapping)
	}
	return n + len(r.mapping)
}

// Reset prepares the region for another call: it wipes the C stack, and restores the constants
// where the engine could write to them. The host's spans are the host's task.
func (r *Region) Reset() {
	r.EndViews(0)
	r.resetStack()
	if form != Masked {
		return
	}
	size := sizeFor(r.peak)
	if least := sizeFor(r.top); size > max(maxKeptBytes, 2*least) {
		size = least
	}
	if r.peak = r.top; size < r.extent {
		r.moveTo(size) // after a failure it stays as large as it is
	}
	r.restoreConstants()
}

// WipeUnused follows Reset, and wipes what only a damaged engine writes to. After it, all but the
// host's spans is as in a new region.
func (r *Region) WipeUnused() {
	for _, s := range r.segments {
		clear(r.Pages(s.Span))
	}
	if form != Masked {
		return
	}
	clear(r.mapping[:Guard])
	r.copyConstants(0, roundUp(constants.used, PageSize))
	for _, s := range r.free {
		clear(r.Pages(s))
	}
	clear(r.mapping[Guard+r.top:])
}
