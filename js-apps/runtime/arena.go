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
	// numSizeClasses is the number of classes for all sizes below largeBytes;
	// sizeToClass(largeBytes) is the last.
	numSizeClasses = (18-minShift)*classesPerDoubling + 1
)

// The header of a block is its class, or, with largeFlag, the number of pages
// and the index of a mapping of its own.
const (
	largeFlag      = 1 << 63
	largeIndexBits = 24
	largeIndexMask = 1<<largeIndexBits - 1
)

var errBaselineExists = errors.New("arena was already sealed")

// arena is the memory of one isolate: a bump allocator with free lists by size class. saveBaseline
// saves its content, and resetToBaseline restores it.
type arena struct {
	mu        sync.Mutex // held to change chunks or large while scripts run, and by protectAll
	chunks    []memoryMapping
	cur       uintptr // next free byte of the last chunk
	end       uintptr
	freeLists [numSizeClasses]uintptr

	large     []memoryMapping // by index; base is 0 where free
	mapped    int             // bytes in chunks and large
	maxMapped int             // bound on mapped

	baseline *arenaBaseline
	// mayMap is called before more is mapped; nil for no further bound.
	mayMap func(bytes int) bool
}

// arenaBaseline is the state that resetToBaseline restores.
type arenaBaseline struct {
	chunks int
	cur    uintptr
	end    uintptr
	free   [numSizeClasses]uintptr
	large  []memoryMapping
	image  *image.Image
	bytes  int // of the image
}

// sizeToClass returns the smallest class whose blocks have n bytes, header included.
func sizeToClass(n int) int {
	if n <= 1<<minShift {
		return 0
	}
	shift := bits.Len(uint(n-1)) - 1 // 1<<shift < n <= 1<<(shift+1)
	quarter := (n - 1 - 1<<shift) >> (shift - 2)
	return (shift-minShift)*classesPerDoubling + quarter + 1
}

// classToSize returns the block size of a class.
func classToSize(class int) int {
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
	class := sizeToClass(n + headerBytes)
	if p := a.freeLists[class]; p != 0 {
		a.freeLists[class] = *ptrAt[uintptr](p)
		return p
	}
	size := classToSize(class)
	if a.cur+uintptr(size) > a.end && !a.addChunk() {
		return 0
	}
	p := a.cur + headerBytes
	a.cur += uintptr(size)
	*ptrAt[uint64](p - headerBytes) = uint64(class)
	return p
}

// addChunk adds a chunk. Chunks double, so that there are few.
func (a *arena) addChunk() bool {
	n := chunkBytes << min(len(a.chunks), 4)
	if a.mapped+n > a.maxMapped {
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

func (a *arena) mapMore(n int) (memoryMapping, bool) {
	if a.mapped+n > a.maxMapped || a.mayMap != nil && !a.mayMap(n) {
		return memoryMapping{}, false
	}
	m, err := mapMemory(n)
	if err != nil {
		return memoryMapping{}, false
	}
	a.mapped += n
	return m, true
}

func (a *arena) allocLarge(n int) uintptr {
	if n > a.maxMapped { // this also keeps the rounding below from overflowing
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
		a.large = append(a.large, memoryMapping{})
	}
	a.large[i] = m
	*ptrAt[uint64](m.base) = largeFlag | uint64(len(m.mem)/pageSize)<<largeIndexBits | uint64(i)
	return m.base + headerBytes
}

// dealloc frees a block.
func (a *arena) dealloc(p uintptr) {
	h := *ptrAt[uint64](p - headerBytes)
	if h&largeFlag == 0 {
		*ptrAt[uintptr](p) = a.freeLists[h]
		a.freeLists[h] = p
		return
	}
	i := int(h & largeIndexMask)
	if a.baseline != nil && i < len(a.baseline.large) &&
		a.baseline.large[i].base == a.large[i].base {
		return // part of the baseline, which a reset restores
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mapped -= len(a.large[i].mem)
	a.large[i].unmap()
	a.large[i] = memoryMapping{}
}

// blockSize returns the real number of bytes of a block.
func blockSize(p uintptr) int {
	h := *ptrAt[uint64](p - headerBytes)
	if h&largeFlag == 0 {
		return classToSize(int(h)) - headerBytes
	}
	return int(h&^largeFlag>>largeIndexBits)*pageSize - headerBytes
}

// saveBaseline saves the present content.
func (a *arena) saveBaseline() error {
	if a.baseline != nil {
		return errBaselineExists
	}
	s := &arenaBaseline{
		chunks: len(a.chunks), cur: a.cur, end: a.end, free: a.freeLists,
		large: slices.Clone(a.large),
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
	s.image = image.Save(memory)
	a.baseline = s
	return nil
}

// dropBaseline drops the saved content.
func (a *arena) dropBaseline() {
	if a.baseline != nil {
		a.baseline.image.Drop()
		a.baseline = nil
	}
}

// resetToBaseline restores the baseline, and unmaps everything mapped since.
func (a *arena) resetToBaseline() {
	s := a.baseline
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
		a.large[i] = memoryMapping{}
	}
	a.large = append(a.large[:0], s.large...)
	a.cur, a.end, a.freeLists = s.cur, s.end, s.free
	s.image.Restore()
}

// protectAll makes every access to the memory a fault. It may be called while another goroutine
// uses the arena.
func (a *arena) protectAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.chunks {
		c.denyAccess()
	}
	for _, l := range a.large {
		l.denyAccess()
	}
}

// unmapAll unmaps everything.
func (a *arena) unmapAll() {
	a.dropBaseline()
	for _, c := range a.chunks {
		c.unmap()
	}
	for _, l := range a.large {
		l.unmap()
	}
	*a = arena{}
}
