package runtime

import (
	"errors"
	"math/bits"
	"slices"
	"sync"

	"concordat/js-apps/runtime/image"
)

// Arena sizes.
const (
	// chunkBytes is the first chunk; later ones are at least as large.
	chunkBytes = 1 << 20
	// largeBytes is the size from which a block gets a mapping of its own, which is returned when
	// it is freed.
	largeBytes = 256 << 10
	// headerBytes precede each block. They have its class or its mapping.
	headerBytes = 8
	// arenaSlack is mapped beyond twice the heap limit. Freed blocks of one size class are not used
	// for another, so the arena needs more memory than it gives out.
	arenaSlack = 8 << 20
	// minShift is the smallest size class, 1<<minShift bytes.
	minShift = 5
	// classesPerDoubling subdivides each doubling of the size classes.
	classesPerDoubling = 4
	// classes is the number of classes for all sizes below largeBytes; classOf(largeBytes) is the
	// last.
	classes = (18-minShift)*classesPerDoubling + 1
)

// The header of a block is its class, or, with largeFlag, the number of pages
// and the index of a mapping of its own.
const (
	largeFlag      = 1 << 63
	largeIndexBits = 24
	largeIndexMask = 1<<largeIndexBits - 1
)

var errArenaSealed = errors.New("arena was already sealed")

// arena is the memory of one isolate: a bump allocator with free lists by size class. seal saves
// its content, and reset restores it.
type arena struct {
	mu     sync.Mutex // held to change chunks or large while scripts run, and by forbid
	chunks []mapping
	cur    uintptr // next free byte of the last chunk
	end    uintptr
	free   [classes]uintptr

	large  []mapping // by index; base is 0 where free
	mapped int       // bytes in chunks and large
	cap    int       // bound on mapped

	sealed *sealedArena
	// afford is asked before more is mapped; nil for no further bound.
	afford func(bytes int) bool
}

// sealedArena is the state that reset restores.
type sealedArena struct {
	chunks int
	cur    uintptr
	end    uintptr
	free   [classes]uintptr
	large  []mapping
	image  *image.Image
	bytes  int // of the image
}

// classOf returns the smallest class whose blocks have n bytes, header included.
func classOf(n int) int {
	if n <= 1<<minShift {
		return 0
	}
	shift := bits.Len(uint(n-1)) - 1 // 1<<shift < n <= 1<<(shift+1)
	quarter := (n - 1 - 1<<shift) >> (shift - 2)
	return (shift-minShift)*classesPerDoubling + quarter + 1
}

// sizeOf returns the block size of a class.
func sizeOf(class int) int {
	if class == 0 {
		return 1 << minShift
	}
	class--
	shift := class/classesPerDoubling + minShift
	return 1<<shift + (class%classesPerDoubling+1)<<(shift-2)
}

// alloc returns the address of a block of at least n bytes, or 0.
func (a *arena) alloc(n int) uintptr {
	if n >= largeBytes-headerBytes {
		return a.allocLarge(n)
	}
	class := classOf(n + headerBytes)
	if p := a.free[class]; p != 0 {
		a.free[class] = *at[uintptr](p)
		return p
	}
	size := sizeOf(class)
	if a.cur+uintptr(size) > a.end && !a.grow() {
		return 0
	}
	p := a.cur + headerBytes
	a.cur += uintptr(size)
	*at[uint64](p - headerBytes) = uint64(class)
	return p
}

// grow adds a chunk. Chunks double, so that there are few.
func (a *arena) grow() bool {
	n := chunkBytes << min(len(a.chunks), 4)
	if a.mapped+n > a.cap {
		n = chunkBytes
	}
	m, ok := a.mapMore(n)
	if !ok {
		return false
	}
	a.mu.Lock()
	a.chunks = append(a.chunks, m)
	a.mu.Unlock()
	a.cur, a.end = m.base, m.base+uintptr(n)
	return true
}

func (a *arena) mapMore(n int) (mapping, bool) {
	if a.mapped+n > a.cap || a.afford != nil && !a.afford(n) {
		return mapping{}, false
	}
	m, err := mapMemory(n)
	if err != nil {
		return mapping{}, false
	}
	a.mapped += n
	return m, true
}

func (a *arena) allocLarge(n int) uintptr {
	if n > a.cap { // this also keeps the rounding below from overflowing
		return 0
	}
	m, ok := a.mapMore(roundUp(n+headerBytes, pageSize))
	if !ok {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	i := len(a.large) // few: each is at least largeBytes of a bounded arena
	for j := range a.large {
		if a.large[j].base == 0 {
			i = j
			break
		}
	}
	if i == len(a.large) {
		a.large = append(a.large, mapping{})
	}
	a.large[i] = m
	*at[uint64](m.base) = largeFlag | uint64(len(m.mem)/pageSize)<<largeIndexBits | uint64(i)
	return m.base + headerBytes
}

// dealloc frees a block.
func (a *arena) dealloc(p uintptr) {
	h := *at[uint64](p - headerBytes)
	if h&largeFlag == 0 {
		*at[uintptr](p) = a.free[h]
		a.free[h] = p
		return
	}
	i := int(h & largeIndexMask)
	if a.sealed != nil && i < len(a.sealed.large) && a.sealed.large[i].base == a.large[i].base {
		return // reset will need it again
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mapped -= len(a.large[i].mem)
	a.large[i].unmap()
	a.large[i] = mapping{}
}

// blockSize returns the real number of bytes of a block.
func blockSize(p uintptr) int {
	h := *at[uint64](p - headerBytes)
	if h&largeFlag == 0 {
		return sizeOf(int(h)) - headerBytes
	}
	return int(h&^largeFlag>>largeIndexBits)*pageSize - headerBytes
}

// seal saves the present content.
func (a *arena) seal() error {
	if a.sealed != nil {
		return errArenaSealed
	}
	s := &sealedArena{
		chunks: len(a.chunks), cur: a.cur, end: a.end, free: a.free, large: slices.Clone(a.large),
	}
	var memory [][]byte
	for _, c := range a.chunks {
		memory = append(memory, c.mem)
	}
	if last := len(memory) - 1; last >= 0 {
		memory[last] = memory[last][:roundUp(int(a.cur-a.chunks[last].base), pageSize)]
	}
	for _, l := range a.large {
		memory = append(memory, l.mem)
	}
	for _, part := range memory {
		s.bytes += len(part)
	}
	s.image = image.Keep(memory)
	a.sealed = s
	return nil
}

// unseal drops the saved content.
func (a *arena) unseal() {
	if a.sealed != nil {
		a.sealed.image.Drop()
		a.sealed = nil
	}
}

// reset restores the sealed content, and unmaps everything mapped since.
func (a *arena) reset() {
	s := a.sealed
	for i := s.chunks; i < len(a.chunks); i++ {
		a.mapped -= len(a.chunks[i].mem)
		a.chunks[i].unmap()
	}
	a.chunks = a.chunks[:s.chunks]
	for i := range a.large {
		if i < len(s.large) && s.large[i].base != 0 {
			continue
		}
		a.mapped -= len(a.large[i].mem)
		a.large[i].unmap()
		a.large[i] = mapping{}
	}
	a.large = append(a.large[:0], s.large...)
	a.cur, a.end, a.free = s.cur, s.end, s.free
	s.image.Restore()
}

// forbid makes every access to the memory a fault. It may be called while another goroutine uses
// the arena.
func (a *arena) forbid() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.chunks {
		c.forbid()
	}
	for _, l := range a.large {
		l.forbid()
	}
}

// release unmaps everything.
func (a *arena) release() {
	a.unseal()
	for _, c := range a.chunks {
		c.unmap()
	}
	for _, l := range a.large {
		l.unmap()
	}
	*a = arena{}
}
