package snapshots

import (
	"os"
	"syscall"
	"unsafe"
)

// releasePages gives the pages of b back to the system. Their content is not needed any more. The
// garbage collector cannot do that, because other parts of the same memory may still be in use.
func releasePages(b []byte) {
	page := os.Getpagesize()
	if skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) & uintptr(page-1)); skip < len(b) {
		b = b[skip:]
		// If this does not work, as in an enclave, the garbage collector frees the memory later.
		_ = syscall.Madvise(b[:len(b)&^(page-1)], syscall.MADV_DONTNEED)
	}
}
