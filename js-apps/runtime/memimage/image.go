// Package memimage saves the content of memory at one moment, and restores it.
//
// It can always do so by copying all of it. Where the kernel reports which pages were written since
// (see WatchWrites), it copies only those. The cost of restoring then depends on the written pages,
// not on the size of the memory.
package memimage

import (
	"bytes"
	"unsafe"
)

// PageSize divides the length of all memory given to Save.
const PageSize = 4096

// Image is the saved content of some memory. It is used by one goroutine at a time.
type Image struct {
	regions   []region
	tracker   *writeTracker // nil if everything is copied
	backwards bool          // the direction of the last copy
}

// region is one sequence of pages.
type region struct {
	mem   []byte
	saved []byte
}

// minTrackedBytes is the size from which writes to an image are watched. Copying less is as fast as
// asking the kernel.
const minTrackedBytes = 512 << 10

// Save saves the content of memory that was mapped privately and stays mapped until Drop. The
// memory can be used as before.
func Save(memory [][]byte) *Image {
	m, total := &Image{}, 0
	for _, mem := range memory {
		if len(mem) > 0 {
			m.regions = append(m.regions, region{mem: mem})
			total += len(mem)
		}
	}
	if total >= minTrackedBytes && m.tryTrackWrites(total) {
		return m
	}
	for i := range m.regions {
		p := &m.regions[i]
		p.saved = append([]byte(nil), p.mem...)
	}
	return m
}

// Relocate tells the image that its memory has moved. The parts have the same sizes as before, and
// none is empty. Writes are no longer watched.
func (m *Image) Relocate(memory [][]byte) {
	regions := m.regions
	for k := range regions {
		regions[k].mem = memory[k]
		if m.tracker != nil {
			regions[k].saved = bytes.Clone(regions[k].saved)
		}
	}
	m.Drop()
	m.regions = regions
}

// Restore restores all of the content.
func (m *Image) Restore() {
	if m.tracker != nil && m.tracker.restoreWritten(m.regions) {
		return
	}
	// The processor's cache still has the end of the last copy, so this one begins there.
	m.backwards = !m.backwards
	for _, p := range m.regions {
		if m.backwards {
			p.copyBackwards()
		} else {
			copy(p.mem, p.saved)
		}
	}
}

func (p region) copyBackwards() {
	const pieceBytes = 32 << 10
	for end := len(p.saved); end > 0; end -= pieceBytes {
		start := max(end-pieceBytes, 0)
		copy(p.mem[start:end], p.saved[start:end])
	}
}

func baseAddress(mem []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(mem))) }
