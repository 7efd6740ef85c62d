package region

import (
	"bytes"
	"unsafe"
)

// The results of At, Bytes, Slice and Text point into the region, which any call of the engine or
// of Map may move. They must be used at once. Only a View may be held.

// At returns the object at an offset. T must have no pointer of Go.
func At[T any](r *Region, p uintptr) *T {
	if unsafe.Sizeof(*(*T)(nil)) > Guard {
		panic("a type is larger than the guard of a region")
	}
	return (*T)(unsafe.Add(r.Mem, p&r.Mask))
}

// Bytes returns n bytes at an offset, or halts. As in C, any offset will do for none.
func (r *Region) Bytes(p uintptr, n int) []byte {
	if p &= r.Mask; uintptr(n) > r.extent-min(p, r.extent) {
		r.Halt(Damaged)
	}
	return unsafe.Slice((*byte)(unsafe.Add(r.Mem, p)), n)
}

// Slice returns n objects at an offset, or halts. T must have no pointer of Go.
func Slice[T any](r *Region, p uintptr, n int) []T {
	if uint64(n) > maxBytes {
		r.Halt(Damaged)
	}
	memory := r.Bytes(p, n*int(unsafe.Sizeof(*(*T)(nil))))
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(memory))), n)
}

// Text returns the bytes before the next NUL, but at most limit, or halts.
func (r *Region) Text(p uintptr, limit int) []byte {
	n := 0
	for n < limit { // page by page, since the one after the text may be without access
		next := p + uintptr(n)
		page := r.Bytes(p, min(limit, n+int(PageSize-next%PageSize)))[n:]
		if k := bytes.IndexByte(page, 0); k >= 0 {
			return r.Bytes(p, n+k)
		}
		n += len(page)
	}
	return r.Bytes(p, n)
}

// View returns n bytes for code that knows nothing of regions, or halts. They can be read and
// written without a fault until the engine runs again. After that they may be out of date, but
// until EndViews they never become the memory of anything else.
func (r *Region) View(p uintptr, n int) []byte {
	memory := r.Bytes(p, n)
	if form != Plain && n > 0 && !r.isMapped(Span{p & r.Mask, n}) {
		r.Halt(Damaged)
	}
	r.views++
	r.isViewed = true
	return memory
}

// Views returns the number of views that have not ended.
func (r *Region) Views() int { return r.views }

// EndViews ends those that were taken since Views returned n.
func (r *Region) EndViews(n int) {
	if r.views = n; n == 0 {
		r.isViewed = false
		if r.retired != nil {
			r.freeRetired()
		}
	}
}

// ClearCounter writes 0 to a counter of the engine. Any goroutine may call it.
func (r *Region) ClearCounter(p uintptr) {
	r.moving.Lock()
	defer r.moving.Unlock()
	*At[int32](r, p) = 0
}
