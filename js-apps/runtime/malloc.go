package runtime

import (
	lib "modernc.org/libquickjs"

	"modernc.org/libc"
)

// The engine's allocator. The engine asks for arenas of 4 KiB, which it divides among small objects
// itself, and for blocks above 512 bytes.

// countedOverhead is added to each block when the heap is counted, as in the engine's own
// allocator.
const countedOverhead = 8

var mallocFunctions = func() uintptr {
	p := static.alloc(32)
	*ptrAt[lib.TJSMallocFunctions](p) = lib.TJSMallocFunctions{
		Fjs_malloc:             funcPointer(engineMalloc),
		Fjs_free:               funcPointer(engineFree),
		Fjs_realloc:            funcPointer(engineRealloc),
		Fjs_malloc_usable_size: funcPointer(engineUsableSize),
	}
	return p
}()

func engineMalloc(_ *libc.TLS, state uintptr, size lib.Tsize_t) uintptr {
	s := ptrAt[lib.TJSMallocState](state)
	i := isolateAt(s.Fopaque)
	// The separate bound of the size keeps the sum from overflowing.
	if size > maxHeapBytes || s.Fmalloc_size+size > s.Fmalloc_limit {
		i.run.usage.OutOfHeap = true
		fitsReserve := size < errorReserve &&
			s.Fmalloc_size+size < max(s.Fmalloc_limit, i.heapAtStart)+errorReserve
		if r := chooseRefusal(); r != useReserve || !fitsReserve {
			return i.refuseBlock(r)
		}
	}
	p := i.arena.alloc(int(size))
	if p == 0 {
		i.run.usage.Aborted = true
		return i.refuseBlock(chooseRefusal())
	}
	s.Fmalloc_count++
	s.Fmalloc_size += lib.Tsize_t(blockSize(p)) + countedOverhead
	if size > smallBlock {
		i.spendSteps(uint64(size) / bytesPerStep)
	}
	return p
}

func engineFree(_ *libc.TLS, state, p uintptr) {
	if p == 0 {
		return
	}
	s := ptrAt[lib.TJSMallocState](state)
	a := &isolateAt(s.Fopaque).arena
	s.Fmalloc_count--
	s.Fmalloc_size -= lib.Tsize_t(blockSize(p)) + countedOverhead
	a.dealloc(p)
}

func engineRealloc(tls *libc.TLS, state, p uintptr, size lib.Tsize_t) uintptr {
	if p == 0 {
		if size == 0 {
			return 0
		}
		return engineMalloc(tls, state, size)
	}
	if size == 0 {
		engineFree(tls, state, p)
		return 0
	}
	if size > maxScopeBytes && isCalledBy(scopeMaker) {
		isolateAt(ptrAt[lib.TJSMallocState](state).Fopaque).end(ErrOutOfHeap)
	}
	old := blockSize(p)
	if int(min(size, maxHeapBytes)) <= old && int(size) > old/2 {
		return p
	}
	q := engineMalloc(tls, state, size)
	if q == 0 {
		return 0
	}
	n := min(old, int(size))
	copy(bytesAt(q, n), bytesAt(p, n))
	engineFree(tls, state, p)
	return q
}

func engineUsableSize(tls *libc.TLS, p uintptr) lib.Tsize_t {
	if p == 0 {
		return 0
	}
	return lib.Tsize_t(blockSize(p))
}
