package runtime

import (
	"errors"
	"math/bits"
	"slices"
	"sync"

	"concordat/js-apps/runtime/memimage"
	"concordat/js-apps/runtime/region"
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
//
// Headers and free lists are in the region, where a damaged engine can forge them. It then gets
// wrong offsets, and nothing else: what is mapped is listed here.
type arena struct {
	region    *region.Region
	mu        sync.Mutex // held to change chunks or large while scripts run, and by protectAll
	chunks    []region.Span
	cur       uintptr // next free byte of the last chunk
	end       uintptr
	freeLists [numSizeClasses]uintptr

	large     []region.Span // by index; At is 0 where free
	mapped    int           // bytes in chunks and large
	maxMapped int           // bound on mapped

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
	large  []region.Span
	image  *memimage.Image
	spans  []region.Span // that the image has
	bytes  int           // of the image
	moves  int           // of the region, when the image last learnt where it is
	// imageEnd is where the image ends in the last chunk.
	imageEnd uintptr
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
		a.freeLists[class] = *region.At[uintptr](a.region, p)
		return p
	}
	size := classToSize(class)
	if a.cur+uintptr(size) > a.end && !a.addChunk() {
		return 0
	}
	p := a.cur + headerBytes
	a.cur += uintptr(size)
	*region.At[uint64](a.region, p-headerBytes) = uint64(class)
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
	a.cur, a.end = m.At, m.At+uintptr(n)
	return true
}

func (a *arena) mapMore(n int) (region.Span, bool) {
	if a.mapped+n > a.maxMapped || a.mayMap != nil && !a.mayMap(n) {
		return region.Span{}, false
	}
	m, ok := a.region.Map(n)
	if !ok {
		return region.Span{}, false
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
		if a.large[j].At == 0 {
			i = j
			break
		}
	}
	if i == len(a.large) {
		a.large = append(a.large, region.Span{})
	}
	a.large[i] = m
	*region.At[uint64](a.region, m.At) =
		largeFlag | uint64(m.Size/pageSize)<<largeIndexBits | uint64(i)
	return m.At + headerBytes
}

// dealloc frees a block.
func (a *arena) dealloc(p uintptr) {
	h := *region.At[uint64](a.region, p-headerBytes)
	if h&largeFlag == 0 {
		*region.At[uintptr](a.region, p) = a.freeLists[h]
		a.freeLists[h] = p
		return
	}
	i := int(h & largeIndexMask)
	if a.baseline != nil && i < len(a.baseline.large) &&
		a.baseline.large[i].At == a.large[i].At {
		return // part of the baseline, which a reset restores
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mapped -= a.large[i].Size
	a.region.Unmap(a.large[i])
	a.large[i] = region.Span{}
}

// blockSize returns the real number of bytes of a block.
func (a *arena) blockSize(p uintptr) int {
	h := *region.At[uint64](a.region, p-headerBytes)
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
		large: slices.Clone(a.large), spans: slices.Concat(a.chunks, a.large),
		moves: a.region.Moves(),
	}
	last := &s.spans[len(a.chunks)-1]
	last.Size = roundUp(int(a.cur-last.At), pageSize)
	s.imageEnd = last.End()
	for _, span := range s.spans {
		s.bytes += span.Size
	}
	s.image = memimage.Save(a.pagesOf(s.spans))
	a.baseline = s
	return nil
}

func (a *arena) pagesOf(spans []region.Span) (memory [][]byte) {
	for _, span := range spans {
		if span.Size > 0 {
			memory = append(memory, a.region.Pages(span))
		}
	}
	return memory
}

// wipeAfterImage wipes the baseline's last chunk from the end of the image up to end.
func (a *arena) wipeAfterImage(end uintptr) {
	if from := a.baseline.imageEnd; end > from {
		clear(a.region.Bytes(from, int(end-from)))
	}
}

// dropBaseline drops the saved content.
func (a *arena) dropBaseline() {
	if a.baseline != nil {
		a.baseline.image.Drop()
		a.baseline = nil
	}
}

// resetToBaseline restores the baseline, and wipes or unmaps everything that was used since.
func (a *arena) resetToBaseline() {
	s := a.baseline
	if len(a.chunks) > s.chunks {
		a.cur = s.end
	}
	a.wipeAfterImage(a.cur)
	for i := s.chunks; i < len(a.chunks); i++ {
		a.mapped -= a.chunks[i].Size
		a.region.Unmap(a.chunks[i])
	}
	a.chunks = a.chunks[:s.chunks]
	for i := range a.large {
		if i < len(s.large) && s.large[i].At != 0 {
			continue
		}
		a.mapped -= a.large[i].Size
		a.region.Unmap(a.large[i])
		a.large[i] = region.Span{}
	}
	a.large = append(a.large[:0], s.large...)
	a.cur, a.end, a.freeLists = s.cur, s.end, s.free
	a.region.Reset()
	if moves := a.region.Moves(); moves != s.moves {
		s.moves = moves
		s.image.Relocate(a.pagesOf(s.spans))
	}
	s.image.Restore()
}

// protectAll makes every access to the memory a fault. It may be called while another goroutine
// uses the arena.
func (a *arena) protectAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.chunks {
		a.region.Revoke(c)
	}
	for _, l := range a.large {
		a.region.Revoke(l)
	}
}

// unmapAll unmaps everything.
func (a *arena) unmapAll() {
	for _, c := range a.chunks {
		a.region.Unmap(c)
	}
	for _, l := range a.large {
		a.region.Unmap(l)
	}
	*a = arena{}
}
