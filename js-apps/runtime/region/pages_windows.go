package region

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

var protections = [...]uint32{
	noAccess: windows.PAGE_NOACCESS, readOnly: windows.PAGE_READONLY,
	readWrite: windows.PAGE_READWRITE,
}

// mapPages returns n zero bytes outside Go's heap, or nil.
func mapPages(n int, a access) []byte {
	base, err := windows.VirtualAlloc(0, uintptr(n), windows.MEM_RESERVE|windows.MEM_COMMIT,
		protections[a])
	if err != nil {
		return nil
	}
	return unsafe.Slice((*byte)(unsafe.Add(nil, base)), n)
}

func unmapPages(pages []byte) {
	// It fails only for an address that was not mapped.
	_ = windows.VirtualFree(uintptr(unsafe.Pointer(&pages[0])), 0, windows.MEM_RELEASE)
}

func protectPages(pages []byte, a access) bool {
	var before uint32
	return windows.VirtualProtect(uintptr(unsafe.Pointer(&pages[0])), uintptr(len(pages)),
		protections[a], &before) == nil
}

// discardPages is needed only where the engine is rewritten.
func discardPages([]byte) bool { return false }
