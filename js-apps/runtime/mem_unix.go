//go:build unix

package runtime

import (
	"sync"
	"syscall"
	"unsafe"
)

// mapLock is held to map and unmap. EGo clears new memory under one lock, for which other threads
// wait by spinning; here they sleep. A kernel takes one lock for these calls too.
var mapLock sync.Mutex

func mapMemory(n int) (memoryMapping, error) {
	mapLock.Lock()
	defer mapLock.Unlock()
	mem, err := syscall.Mmap(-1, 0, n, syscall.PROT_READ|syscall.PROT_WRITE,
		syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return memoryMapping{}, err
	}
	return memoryMapping{mem: mem, base: uintptr(unsafe.Pointer(&mem[0]))}, nil
}

func (m memoryMapping) unmap() {
	if m.mem != nil {
		mapLock.Lock()
		defer mapLock.Unlock()
		// It fails only for an address that was not mapped.
		_ = syscall.Munmap(m.mem)
	}
}

// denyAccess makes every access to the memory a fault.
func (m memoryMapping) denyAccess() {
	if m.mem != nil {
		// It fails only for an address that was not mapped.
		_ = syscall.Mprotect(m.mem, syscall.PROT_NONE)
	}
}
