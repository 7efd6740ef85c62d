package memimage

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Watched memory is a private view of a file in memory that has the image. A written page becomes
// the process's own, and the kernel reports which ones are. They stay its own when they are
// restored. So the next call, which mostly writes the same ones, causes no fault.

// processPagemap is set once WatchWrites has found that it works. It is never closed.
var processPagemap atomic.Pointer[pagemap]

// WatchWrites makes large images cheap to restore from now on. It returns an error if the kernel
// does not report written pages, as in an enclave: then everything is copied. Call it before the
// process forbids core dumps, which denies it access to the file.
func WatchWrites() error {
	if size := unix.Getpagesize(); size != PageSize {
		return fmt.Errorf("pages of this machine have %d bytes, and not %d", size, PageSize)
	}
	if processPagemap.Load() != nil {
		return nil
	}
	p, err := openPagemap()
	if err == nil {
		processPagemap.Store(p)
	}
	return err
}

// writeTracker has the file and the scan buffer of an image whose writes are watched.
type writeTracker struct {
	file []byte // a view of the file; the memory is another one
	scan *pagemapScan
}

// tryTrackWrites backs the memory with a file, if writes are watched and the kernel allows it.
func (m *Image) tryTrackWrites(total int) bool {
	return processPagemap.Load() != nil && m.backWithMemfd(total) == nil
}

// backWithMemfd makes the memory a private view of a file with its content. If it fails half-way,
// the content is still the same.
func (m *Image) backWithMemfd(total int) error {
	fd, err := unix.MemfdCreate("javascript", unix.MFD_CLOEXEC|unix.MFD_NOEXEC_SEAL)
	// kernels before 6.3 do not know the flag, and later ones can require it
	if errors.Is(err, unix.EINVAL) {
		fd, err = unix.MemfdCreate("javascript", unix.MFD_CLOEXEC)
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd) // the views keep the file open
	at := int64(0)
	for _, p := range m.regions {
		for done := 0; done < len(p.mem); {
			n, err := unix.Pwrite(fd, p.mem[done:], at)
			if err != nil {
				return err
			}
			done, at = done+n, at+int64(n)
		}
	}
	file, err := unix.Mmap(fd, 0, total, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	offset := 0
	for i := range m.regions {
		p := &m.regions[i]
		p.saved = file[offset:][:len(p.mem):len(p.mem)]
		_, err := unix.MmapPtr(fd, int64(offset), unsafe.Pointer(&p.mem[0]), uintptr(len(p.mem)),
			unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_FIXED)
		if err != nil {
			_ = unix.Munmap(file)
			return err
		}
		offset += len(p.mem)
	}
	m.tracker = &writeTracker{file, new(pagemapScan)}
	return nil
}

// Drop frees the image. The memory keeps its present content.
func (m *Image) Drop() {
	if m.tracker != nil {
		_ = unix.Munmap(m.tracker.file) // it fails only for an address that was not mapped
	}
	*m = Image{}
}

// maxUnchangedPages bounds the pages that stay the process's own although a call did not change
// them.
const maxUnchangedPages = 512

// restoreWritten copies the pages that are the process's own. If there are many and most did not
// change, an earlier call changed far more than others do, for example in a garbage collection. All
// are then given back, so that later calls do not pay for them.
func (w *writeTracker) restoreWritten(parts []region) bool {
	private, changed := 0, 0
	for _, p := range parts {
		err := processPagemap.Load().forEachWritten(p.mem, w.scan, func(at int) {
			mem, saved := p.mem[at:at+PageSize], p.saved[at:at+PageSize]
			if private++; !bytes.Equal(mem, saved) {
				changed++
				copy(mem, saved)
			}
		})
		if err != nil {
			return false
		}
	}
	if private-changed > maxUnchangedPages && changed < private/2 {
		for _, p := range parts {
			_ = unix.Madvise(p.mem, unix.MADV_DONTNEED) // a failure does no harm
		}
	}
	return true
}
