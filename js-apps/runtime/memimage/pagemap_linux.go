package memimage

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pagemap is /proc/self/pagemap, in which the kernel reports the owner of each page.
type pagemap struct {
	fd int
	// hasScanIoctl means that the kernel can report the written pages alone (Linux 6.7), which
	// takes a third of the time.
	hasScanIoctl bool
}

// openPagemap finds out what the kernel supports.
func openPagemap() (*pagemap, error) {
	fd, err := unix.Open("/proc/self/pagemap", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("/proc/self/pagemap: %w", err)
	}
	for _, scans := range []bool{true, false} {
		p := &pagemap{fd, scans}
		if err = p.selfTest(); err == nil {
			return p, nil
		}
	}
	_ = unix.Close(fd)
	return nil, err
}

// selfTest writes one of several pages, and checks that the kernel reports it.
func (p *pagemap) selfTest() error {
	const pages, written = 8, 5
	mem, err := unix.Mmap(-1, 0, pages*PageSize, unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	defer unix.Munmap(mem)
	m := &Image{regions: []region{{mem: mem}}}
	if err := m.backWithMemfd(len(mem)); err != nil {
		return err
	}
	defer m.Drop()
	found := [pages]bool{}
	for at := 0; at < len(mem); at += PageSize { // a page that was only read must not be reported
		found[at/PageSize] = mem[at] != 0
	}
	mem[written*PageSize] = 1
	err = p.forEachWritten(mem, new(pagemapScan), func(at int) { found[at/PageSize] = true })
	if err == nil && found != [pages]bool{written: true} {
		err = errors.New("/proc/self/pagemap does not tell which pages were written")
	}
	return err
}

// forEachWritten calls f with the offset of each page that no longer belongs to its file. Uncertain
// pages (swapped, being moved) are included.
func (p *pagemap) forEachWritten(mem []byte, s *pagemapScan, f func(at int)) error {
	if p.hasScanIoctl {
		return s.forEachWritten(p.fd, mem, f)
	}
	const present, swapped, ofFile = 1 << 63, 1 << 62, 1 << 61
	var entries [1024]uint64
	text := unsafe.Slice((*byte)(unsafe.Pointer(&entries)), unsafe.Sizeof(entries))
	first := baseAddress(mem) / PageSize
	for at := 0; at < len(mem); {
		n := min(len(entries), (len(mem)-at)/PageSize)
		got, err := unix.Pread(p.fd, text[:n*8], int64(first+uintptr(at/PageSize))*8)
		if err != nil {
			return err
		}
		if got < 8 {
			return errors.New("/proc/self/pagemap ends early")
		}
		for _, e := range entries[:got/8] {
			if e&(present|swapped) != 0 && e&ofFile == 0 {
				f(at)
			}
			at += PageSize
		}
	}
	return nil
}

// pagemapScan has the argument of a PAGEMAP_SCAN ioctl, and the buffer for its result.
type pagemapScan struct {
	argument struct { // pm_scan_arg of linux/fs.h
		size, flags, start, end, walked, found, length, most uint64
		inverted, all, some, tell                            uint64
	}
	found [64]struct{ start, end, categories uint64 }
}

// forEachWritten reports the pages in memory that belong to no file.
func (s *pagemapScan) forEachWritten(fd int, mem []byte, f func(at int)) error {
	const ofFile, present, swapped = 1 << 2, 1 << 3, 1 << 4
	const request = 0xc0606610 // PAGEMAP_SCAN
	base := uint64(baseAddress(mem))
	a := &s.argument
	a.size, a.start, a.end = uint64(unsafe.Sizeof(*a)), base, base+uint64(len(mem))
	a.length = uint64(len(s.found))
	a.inverted, a.all, a.some = ofFile, ofFile, present|swapped
	for a.start < a.end {
		// The kernel gets the address as a number, and f can make a stack grow, which moves it.
		a.found = uint64(uintptr(unsafe.Pointer(&s.found)))
		n, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(a)))
		if e != 0 {
			return e
		}
		for _, r := range s.found[:n] {
			for page := r.start; page < r.end; page += PageSize {
				f(int(page - base))
			}
		}
		if a.walked <= a.start {
			return errors.New("/proc/self/pagemap does not go on")
		}
		a.start = a.walked
	}
	return nil
}
