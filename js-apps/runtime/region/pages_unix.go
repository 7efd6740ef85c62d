//go:build unix

package region

import (
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// mapLock is held to map and unmap. EGo clears new memory under one lock, for which other threads
// wait by spinning; here they sleep. A kernel takes one lock for these calls too.
var mapLock sync.Mutex

var protections = [...]int{
	noAccess: unix.PROT_NONE, readOnly: unix.PROT_READ, readWrite: unix.PROT_READ | unix.PROT_WRITE,
}

// mapPages returns n zero bytes outside Go's heap, or nil.
func mapPages(n int, a access) []byte {
	mapLock.Lock()
	defer mapLock.Unlock()
	p, err := unix.MmapPtr(-1, 0, nil, uintptr(n), protections[a], unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return nil
	}
	return unsafe.Slice((*byte)(p), n)
}

func unmapPages(pages []byte) {
	mapLock.Lock()
	defer mapLock.Unlock()
	// It fails only for an address that was not mapped.
	_ = unix.MunmapPtr(unsafe.Pointer(&pages[0]), uintptr(len(pages)))
}

func protectPages(pages []byte, a access) bool {
	return unix.Mprotect(pages, protections[a]) == nil
}

// discardPages frees the memory of pages. Their addresses stay reserved, without access.
func discardPages(pages []byte) bool {
	_, err := unix.MmapPtr(-1, 0, unsafe.Pointer(&pages[0]), uintptr(len(pages)), unix.PROT_NONE,
		unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_FIXED)
	return err == nil
}
