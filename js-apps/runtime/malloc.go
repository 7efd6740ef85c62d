package runtime

import (
	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

// The engine's allocator. The engine asks for arenas of 4 KiB, which it divides among small objects
// itself, and for blocks above 512 bytes.

// countedOverhead is added to each block when the heap is counted, as in the engine's own
// allocator.
const countedOverhead = 8

var mallocFunctions = region.Constant(lib.TJSMallocFunctions{
	Fjs_malloc:             region.FuncPointer(engineMalloc),
	Fjs_free:               region.FuncPointer(engineFree),
	Fjs_realloc:            region.FuncPointer(engineRealloc),
	Fjs_malloc_usable_size: region.FuncPointer(engineUsableSize),
})

func engineMalloc(tls *libc.TLS, state uintptr, size lib.Tsize_t) uintptr {
	i := isolateOf(tls)
	s := *ptrAt[lib.TJSMallocState](i, state)
	// The separate bound of the size keeps the sum from overflowing.
	if size > maxHeapBytes || s.Fmalloc_size+size > s.Fmalloc_limit {
		i.run.usage.OutOfHeap = true
		fitsReserve := size < errorReserve &&
			s.Fmalloc_size+size < max(s.Fmalloc_limit, i.heapAtStart)+errorReserve
		if r := chooseRefusal(); r != useReserve || !fitsReserve {
			return i.refuseBlock(r)
		}
	}
	i.planted.beforeAllocation(i)
	p := i.arena.alloc(int(size))
	if p == 0 {
		i.run.usage.Aborted = true
		return i.refuseBlock(chooseRefusal())
	}
	ptrAt[lib.TJSMallocState](i, state).Fmalloc_count++
	ptrAt[lib.TJSMallocState](i, state).Fmalloc_size += i.countedSize(p)
	if size > smallBlock {
		i.spendSteps(uint64(size) / bytesPerStep)
	}
	return p
}

func (i *Isolate) countedSize(p uintptr) lib.Tsize_t {
	return lib.Tsize_t(i.arena.blockSize(p)) + countedOverhead
}

func engineFree(tls *libc.TLS, state, p uintptr) {
	if p == 0 {
		return
	}
	i := isolateOf(tls)
	ptrAt[lib.TJSMallocState](i, state).Fmalloc_count--
	ptrAt[lib.TJSMallocState](i, state).Fmalloc_size -= i.countedSize(p)
	i.arena.dealloc(p)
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
	i := isolateOf(tls)
	if size > maxScopeBytes && isCalledBy(scopeMaker) {
		i.end(ErrOutOfHeap)
	}
	old := i.arena.blockSize(p)
	if int(min(size, maxHeapBytes)) <= old && int(size) > old/2 {
		return p
	}
	q := engineMalloc(tls, state, size)
	if q == 0 {
		return 0
	}
	n := min(old, int(size))
	copy(i.region.Bytes(q, n), i.region.Bytes(p, n))
	engineFree(tls, state, p)
	return q
}

func engineUsableSize(tls *libc.TLS, p uintptr) lib.Tsize_t {
	if p == 0 {
		return 0
	}
	return lib.Tsize_t(isolateOf(tls).arena.blockSize(p))
}
